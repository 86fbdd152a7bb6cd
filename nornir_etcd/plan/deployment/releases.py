"""Determines which releases the members run, and whether they may start with the inventory's release."""

from collections import defaultdict
from dataclasses import replace

from nornir_etcd.deployment.files.service import release_of
from nornir_etcd.etcd.versions import Version, parse_version, version_or_none
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState, known_status
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Maybe, Unknown


def expected_release(state: ClusterState) -> Version:
    """Return the release in the inventory."""
    return parse_version(state.members[0].settings.etcd_version)


def running_releases(state: ClusterState) -> dict[str, Maybe[Version]]:
    """Return the version that every member reports, by host name."""
    statuses = {member.name: member.endpoint.status for member in state.members}
    versions = {name: status if isinstance(status, Unknown) else status.version for name, status in statuses.items()}
    return {name: reported_release(name, "version", version) for name, version in versions.items()}


def reported_release(host: str, subject: str, text: Maybe[str]) -> Maybe[Version]:
    """Parse a version that a member has reported. If that fails, return an Unknown that names `subject`."""
    if isinstance(text, Unknown):
        return text
    return version_or_none(text) or Unknown(f"{host}: {subject}: {text[:40]!r} is not a version such as 3.5.16")


def present_version(member: MemberState) -> str:
    """Return the version that a member reports, or else the version in its manifest; empty if it has no data."""
    if member.status is not None:
        return member.status.version
    if not member.has_data:
        return ""
    image = image_of(member.last_definition or "")
    tag = image.rpartition(":")[2]
    return tag if not image or version_or_none(tag) else f"the image {image}"


def with_present_releases(state: ClusterState, *, upgrades: bool) -> Cluster:
    """Return the cluster as the final checks expect it: members that an upgrade has not reached keep their release.

    Args:
        state: the cluster's state.
        upgrades: whether an upgrade has just run. If not, members keep their release only if another tool built the
            cluster and the inventory does not set the release.
    """
    members = []
    for member, present in zip(state.cluster.members, state.members, strict=True):
        settings = member.settings
        (name, _, tag) = image_of(present.active_definition or "").rpartition(":")
        is_open = upgrades or not (state.cluster.managed or "etcd_version" in member.set_variables)
        is_other = version_or_none(tag) not in {None, parse_version(settings.etcd_version)}
        if is_open and is_other and not has_older_binary(present):
            name = settings.etcd_image.rpartition(":")[0] if present.deploy_mode.uses_host_binaries else name
            settings = settings.model_copy(update={"etcd_version": tag, "etcd_image": f"{name}:{tag}"})
        members.append(replace(member, settings=settings))
    return replace(state.cluster, members=tuple(members))


def has_older_binary(member: MemberState) -> bool:
    """Whether another tool has put an older release on a member's disk than the one that still runs."""
    running = version_or_none(member.other_release)
    on_disk = version_or_none(release_of(member.definition or ""))
    return running is not None and (on_disk is None or on_disk < running)


def release_before_replacement(member: MemberState) -> Version | None:
    """Return the newest release that a service may have run before another tool installed an older binary.

    The binaries of that release are still on the host, beside the binaries that the service starts.
    """
    if not (member.paths.foreign and member.deploy_mode.uses_host_binaries) or isinstance(
        images := member.host.images, Unknown
    ):
        return None
    newest = max(filter(None, (version_or_none(image.rpartition(":")[2]) for image in images)), default=None)
    return newest if newest and newest > (version_or_none(release_of(member.definition or "")) or newest) else None


def newest_release(state: ClusterState) -> Version | None:
    """Return the newest release among all members, including those outside the inventory.

    A member with an older release may fail to start: see mustDetectDowngrade in
    server/etcdserver/api/membership/downgrade.go.
    """
    unlisted = filter(None, map(known_status, state.observation.unlisted.values()))
    versions = [*map(present_version, state.hosts), *(status.version for status in unlisted)]
    return max(filter(None, map(version_or_none, versions)), default=None)


def downgrade_refusal(state: ClusterState) -> Refusal | None:
    """Return a refusal if a member already has a newer release than the inventory expects; otherwise None."""
    fault = _downgrade_fault(state)
    return fault.refusal("version.older", state.name) if fault else None


def _downgrade_fault(state: ClusterState) -> Fault | None:
    expected = state.members[0].settings.etcd_version
    newest = newest_release(state)
    if newest is None or newest <= parse_version(expected):
        return None
    remedy = f"set etcd_version to {tag_of(state, newest)} in the inventory"
    if downgrade_has_begun(state):
        remedy = f"run `nornir-etcd upgrade --to {expected}` to finish the downgrade"
    return Fault(f"etcd_version is {expected}, but a member already has the newer {newest}", remedy)


def downgrade_has_begun(state: ClusterState) -> bool:
    """Whether etcd has a downgrade to the inventory's release series enabled."""
    targets = filter(None, map(version_or_none, enabled_downgrades(state)))
    return expected_release(state).series in {target.series for target in targets}


def enabled_downgrades(state: ClusterState) -> list[str]:
    """Return the target versions of enabled downgrades."""
    return sorted({member.status.downgrade for member in state.hosts if member.status is not None} - {""})


def version_refusals(state: ClusterState, *, joining: bool = False) -> list[Refusal]:
    """Refuse a version change on a member with data: that is an upgrade, which needs more than a new manifest.

    Args:
        state: the cluster's state.
        joining: whether only new members are started. They may have the release to which an upgrade has begun.
    """
    if joining and newest_release(state) == expected_release(state):
        return []
    if older := downgrade_refusal(state):
        return [older]
    return [fault.refusal("version.differs", host) for host, fault in _version_faults(state).items()]


def _version_faults(state: ClusterState) -> dict[str, Fault]:
    """Return the version mismatches by host. If the inventory is behind, return one fault under the cluster's name."""
    if older := _downgrade_fault(state):
        return {state.name: older}
    expected = expected_release(state)
    newest = newest_release(state)
    remedy = f"run `nornir-etcd upgrade --to {state.members[0].settings.etcd_version}`"
    if newest and newest < expected and state.phase != "live":
        later = "run `nornir-etcd upgrade` when the members run"
        remedy = f"set etcd_version to {tag_of(state, newest)} in the inventory, and {later}"
    return {
        member.name: Fault(f"etcd_version is {member.settings.etcd_version}, but the member has {present}", remedy)
        for member in state.members
        if (present := present_version(member))
        and version_or_none(present) != parse_version(member.settings.etcd_version)
        and not _may_start_with(expected, newest, member, state)
    }


def _may_start_with(expected: Version, newest: Version | None, member: MemberState, state: ClusterState) -> bool:
    """Whether a member that is down may start with a different release than before.

    It may get the newest release of its peers, because it might not start with an older release. If the whole cluster
    is down, it may also get the release that it had before another tool replaced the binaries.
    """
    if newest == expected:
        return version_or_none(present_version(member)) is not None and member.is_surely_down
    previous = release_before_replacement(member)
    return state.phase == "down" and newest is not None and previous is not None and newest < expected <= previous


def remedy_for(member: MemberState, state: ClusterState) -> str:
    """Return the advice that gets a member its expected manifest: deploy, upgrade, or correct the inventory."""
    faults = _version_faults(state)
    if state.name in faults and not downgrade_has_begun(state):  # The remedy of this fault only corrects the inventory.
        command = "upgrade" if state.phase == "live" else "deploy"
        return f"{faults[state.name].remedy}, and run `nornir-etcd {command}`"
    fault = faults.get(state.name) or faults.get(member.name)
    return fault.remedy if fault else "run `nornir-etcd deploy`"


def tag_of(state: ClusterState, version: Version) -> str:
    """Return the image tag for a release: a tag found on the hosts, or else a tag in the inventory's style."""
    expected = state.members[0].settings.etcd_version
    alike = expected.replace(str(parse_version(expected)), str(version), 1)
    present = tags_by_release(state).get(version, {alike})
    return alike if alike in present else max(present)


def tags_by_release(state: ClusterState) -> dict[Version, set[str]]:
    """Return the releases whose images are on hosts under the expected image's name, with their tags."""
    expected = state.members[0].settings.etcd_image.rpartition(":")[0]
    by_release: dict[Version, set[str]] = defaultdict(set)
    for host in state.observation.hosts.values():
        for image in {} if isinstance(host.images, Unknown) else host.images:
            name, _, tag = image.rpartition(":")
            if name == expected and (version := version_or_none(tag)) is not None:
                by_release[version].add(tag)
    return by_release

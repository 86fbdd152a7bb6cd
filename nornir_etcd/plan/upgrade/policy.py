"""Decides whether a cluster may change to another etcd release.

Every rule has its source. A value that could not be read never counts as good. If a rule needs an unknown value, the
change is refused if it would be dangerous; otherwise there is a warning:

- a member's version: refused, because it may be too old to run beside the new minor version;
- authentication, between 3.4 and 3.5: refused, because they cannot read each other's WAL entries. Only a warning for
  the rollback of an unfinished step, because leaving it unfinished is no safer;
- v2 data, for an upgrade to 3.6, which does not start with it: etcdutl checks every member's store
  (observe/v2store.sh), and the upgrade is refused if it finds any. If the check was impossible: refused if the v2 API
  is on, or the flags are unknown. Only a warning if it is off, because few clusters ever used it, and 3.5 still starts
  after 3.6 has refused to;
- a downgrade that may be enabled: refused for a change to another minor version. The change might then span two minor
  versions, counted from the cluster's protocol. Otherwise a warning: patch releases start with either storage version,
  and etcd itself refuses a second downgrade;
- the cluster's version: a warning, because the members' own versions limit it;
- the storage version, for a rollback: a warning, because a member with the old minor version already proves it;
- whether a release knows a flag: a warning, because the table of flags is incomplete, and the first member will show
  it.

Releases are not looked up online. "Newest" refers to the available releases and those in nornir_etcd.etcd.versions.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from nornir_etcd.etcd import versions
from nornir_etcd.etcd.flag_values import too_new_value_faults
from nornir_etcd.etcd.flags import FlagFault, flag_faults, is_on, unrecognized_flags
from nornir_etcd.etcd.versions import Version
from nornir_etcd.exceptions import argument
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.deployment.extra_flags import flag_refusal
from nornir_etcd.plan.deployment.releases import expected_release
from nornir_etcd.plan.upgrade.facts import Kind, UpgradeFacts, VersionChange, path_text
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown

_CHECK_AUTH_REMEDY = (
    "run `etcdctl --user=nobody:x get x`: its login fails if it is on (`etcdctl auth status` can crash 3.4)"
)
"""The advice on how to check whether authentication is on.

3.4 does not know `etcdctl auth status`. That command permanently crashes every 3.4 member that runs beside a later
release (see nornir_etcd.etcd_client.rpc.auth_enabled).
"""
_INSTALL_ETCDUTL_REMEDY = (
    f"put etcdutl {versions.V2_CHECK} (or a later release of 3.5) into PATH on the host, and run `nornir-etcd upgrade`"
)
"""The advice on how to get the v2 store checked if the container has no etcdutl."""
_SEE_STATUS = "see etcdctl endpoint status -w table"
_NOT_LOOKED_UP = "nornir-etcd does not check online for later ones"


class Advice(str):
    """A warning. It does not prevent the change."""

    __slots__ = ()


class Verdict(NamedTuple):
    """The decision on a version change: its kind, its refusals and warnings, and its path."""

    kind: Kind
    started: bool  # whether some members already run the expected release, but not all
    refusals: tuple[Refusal, ...]
    warnings: tuple[str, ...]
    stages: tuple[Version, ...]  # the path from the current to the expected release; empty if there is none

    @property
    def path(self) -> str:
        """The stages as text, such as `3.4.23 -> 3.5.33 -> 3.6.14`."""
        return path_text(self.stages)


def evaluate_change(
    running: Mapping[str, Maybe[Version]], expected: Version, facts: UpgradeFacts, available: Iterable[Version] = ()
) -> Verdict:
    """Decide whether the members may change to a release, one after the other.

    If the change has already begun, members have different versions. Then only the rest of it is evaluated, starting
    from the release of the members that have not changed yet. etcd members can only run together if their minor
    versions are neighbours. `running` is by member; `available` lists the releases, for example from images on the
    hosts.
    """
    change = VersionChange(
        {name: version for name, version in running.items() if not isinstance(version, Unknown)},
        {name: version for name, version in running.items() if isinstance(version, Unknown)},
        expected,
        facts,
        tuple(available),
    )
    rules = (
        _check_versions_known,
        _check_supported,
        _check_version_skew,
        _check_distance,
        _check_downgrade_support,
        _check_minimum_patch,
        _check_target_release,
        _check_running_releases,
        _check_cluster_version_known,
        _check_auth,
        _check_v2_data,
        _check_enabled_downgrade,
        _check_protocol,
        _check_flags,
    )
    lines = [line for rule in rules for line in rule(change)]
    return Verdict(
        kind=change.kind,
        started=change.origin is not None and expected in change.running.values(),
        refusals=tuple(line for line in lines if not isinstance(line, Advice)),
        warnings=tuple(line for line in lines if isinstance(line, Advice) and change.kind != "unclear"),
        stages=change.stages,
    )


def rollback_refusal(from_: Version, to: Version, *, still_on_old: bool) -> Refusal | None:
    """Return why members cannot simply start the old release `to` again, or None if they can.

    Within a minor version, they always can. Between minor versions, they can only while a member still runs the old
    one, because the cluster then keeps the old protocol and storage version
    (https://etcd.io/docs/v3.6/upgrades/upgrade_3_6/: Rollback).
    """
    is_next = from_.series == (to.major, to.minor + 1)
    if to.series >= from_.series or (still_on_old and is_next):
        return None
    remedy = "restore the snapshot that was taken before"
    if from_.series in versions.DOWNGRADES:
        remedy = "use etcd's own downgrade (validate, then enable), one minor at a time, or restore a snapshot"
    why = f"no member still runs {to.major}.{to.minor}" if is_next else "that is more than one minor version"
    return _refuse("upgrade.no_way_back", f"cannot go back from {from_} to {to}: {why}", remedy)


def release_refusals(state: ClusterState) -> list[Refusal]:
    """Return why a new cluster must not start with its release. `upgrade` handles existing clusters."""
    if state.phase != "new":
        return []
    return [refusal.under(state.name) for refusal in _bad_release(expected_release(state))]


def _bad_release(version: Version) -> Iterator[Refusal]:
    bad = versions.find_bad_release(version)
    if bad is not None and bad.is_refused:
        yield _refuse(
            "version.bad",
            f"etcd {version} has a serious bug: {bad.why} ({bad.source})",
            f"choose {versions.advised_release(version)} or later",
        )


def _check_versions_known(change: VersionChange) -> Iterator[Refusal]:
    for name, unknown in change.unread.items():
        remedy = "make the member answer first"
        yield _refuse("version.unknown", f"its version is not known: {unknown.reason}", remedy).under(name)
    if not change.running and not change.unread:
        yield _refuse(
            "version.unknown", "there is no member to read a version from", "name the members in the inventory"
        )


def _check_supported(change: VersionChange) -> Iterator[Refusal]:
    minors = ", ".join(f"{major}.{minor}" for major, minor in versions.SUPPORTED)
    for version in sorted({*change.running.values(), change.expected}):
        if version.series not in versions.SUPPORTED:
            remedy = "change to or from it by hand, with etcd's upgrade guide"
            yield _refuse("version.unsupported", f"etcd {version} is not supported, only {minors}", remedy)


def _check_version_skew(change: VersionChange) -> Iterator[Refusal]:
    if change.running and change.kind == "unclear":
        actual = "; ".join(f"{version} on {names}" for version, names in change.by_version(change.running).items())
        yield _refuse(
            "upgrade.apart",
            f"the members are more than one minor version apart: {actual}",
            "bring them to neighbouring minor versions by hand",
        )


def _check_distance(change: VersionChange) -> Iterator[Refusal]:
    """Refuse a change of more than one minor version (https://etcd.io/docs/v3.6/upgrades/upgrading-etcd/)."""
    if change.kind != "unclear" and len(change.crossed_series) > 1:
        remedy = "restore a snapshot of that minor version"
        if change.stages:
            remedy = f"go in stages, one run each: {path_text(change.stages)}"
        yield _refuse("upgrade.too_far", f"{change.origin} to {change.expected} is more than one minor version", remedy)


def _check_downgrade_support(change: VersionChange) -> Iterator[Refusal]:
    """Refuse a minor downgrade that the running release does not support (versions.DOWNGRADES)."""
    if change.kind == "downgrade-minor" and change.minors[-1] not in versions.DOWNGRADES:
        yield from filter(None, [rollback_refusal(max(change.running.values()), change.expected, still_on_old=False)])


def _check_minimum_patch(change: VersionChange) -> Iterator[Refusal]:
    """Refuse a patch release that is too old to run beside the next minor version (versions.UPGRADE_FLOORS).

    This also applies to the target of a downgrade, because an older release could not be upgraded again. It does not
    apply to a rollback, in which members return to the release that their peers still run.
    """
    lower: dict[Version, str] = {}
    verb = "upgrade to"
    if change.kind == "minor":
        below = [name for name, version in change.running.items() if version.series < change.expected.series]
        lower = change.by_version(below)
    elif change.kind == "downgrade-minor":
        lower = {change.expected: "etcd_version"}
        verb = "choose"
    for version, names in lower.items():
        if missed := versions.missed_floors(version):
            least = missed[-1].minimum
            reasons = "; ".join(f"{floor.why} ({floor.source})" for floor in missed)
            next_series = f"{version.major}.{version.minor + 1}"
            problem = f"{version} is too old to run beside {next_series}, which needs at least {least}: {reasons}"
            remedy = f"{verb} {versions.advised_release(version)} or later first"
            refusal = _refuse("upgrade.patch_first", problem, remedy)
            yield refusal.under(names) if change.kind == "minor" else refusal.under("", names)


def _check_target_release(change: VersionChange) -> Iterator[Refusal | Advice]:
    """Refuse a target release that loses data or may not start, and warn about an outdated target.

    A rollback to a release that members still run is not refused.
    """
    expected = change.expected
    is_back = change.kind == "rollback" and expected in change.running.values()
    if not is_back and change.kind not in ("none", "unclear"):
        yield from _bad_release(expected)
    if bad := versions.find_bad_release(expected):
        problem = f"etcd advises against {expected}: {bad.why} ({bad.source})"
        yield _advise(problem, f"choose {versions.advised_release(expected)} or later")
    if versions.is_end_of_life(expected):
        remedy = f"continue to {versions.oldest_advised_release()} or later afterwards"
        yield _advise(f"etcd {expected.major}.{expected.minor} no longer gets fixes", remedy)
    if newest := _newer_patch(expected, change.available):
        floor = versions.security_floor(expected)
        hole = ", and is open to a denial of service in the TLS handshake" if floor and expected < floor else ""
        problem = f"{expected} is not the newest patch release{hole}"
        yield _advise(problem, f"choose {newest} or later ({_NOT_LOOKED_UP})")


def _newer_patch(version: Version, available: Iterable[Version]) -> Version | None:
    """Return the newest known patch of the same minor, if it is newer."""
    newer = [patch for patch in (*available, *versions.NEWEST) if patch.series == version.series and patch > version]
    return max((patch for patch in newer if versions.find_bad_release(patch) is None), default=None)


def _check_running_releases(change: VersionChange) -> Iterator[Advice]:
    """Warn if a running release can lose data, or is not the newest patch release before a minor upgrade.

    See https://etcd.io/docs/v3.6/upgrades/upgrading-etcd/.
    """
    for version, names in change.by_version(change.running).items():
        bad = versions.find_bad_release(version)
        if bad and bad.fault == "loses data" and version != change.expected:
            remedy = "before and after the upgrade, compare the members' data with `nornir-etcd verify`"
            yield _advise(f"{names}: with {version}, {bad.why} ({bad.source})", remedy)
        newest = _newer_patch(version, change.available)
        if newest and change.kind == "minor" and version.series < change.expected.series:
            problem = (
                f"{names}: {version} is not the newest patch release, which etcd recommends before a minor upgrade"
            )
            yield _advise(problem, f"upgrade to {newest} or later first ({_NOT_LOOKED_UP})")


def _check_cluster_version_known(change: VersionChange) -> Iterator[Advice]:
    version = change.facts.cluster_version
    if change.kind == "minor" and isinstance(version, Unknown):
        remedy = "see etcdcluster of /version on a member"
        yield _advise(f"the cluster version is not known: {version.reason}", remedy)


def _check_auth(change: VersionChange) -> Iterator[Refusal | Advice]:
    """Refuse a change between 3.4 and 3.5, in either direction, while authentication is on (versions.AUTH_FORMAT)."""
    auth = change.facts.auth
    if versions.AUTH_FORMAT not in change.crossed_series or auth is False:
        return
    rule = "authentication must be off, since 3.4 and 3.5 cannot read each other's WAL entries for it (etcd#11943)"
    if not isinstance(auth, Unknown):
        yield _refuse(
            "upgrade.authentication", f"{rule}, but it is on", "switch it off for the upgrade: etcdctl auth disable"
        )
    elif change.kind != "rollback":
        yield _refuse(
            "upgrade.authentication", f"{rule}, but its state is not known: {auth.reason}", _CHECK_AUTH_REMEDY
        )
    else:
        remedy = f"{_CHECK_AUTH_REMEDY}; 3.4 may then not read what 3.5 has written (etcd#11943)"
        yield _advise(f"it is not known whether authentication is off: {auth.reason}", remedy)


def _check_v2_data(change: VersionChange) -> Iterator[Refusal | Advice]:
    """Refuse an upgrade to 3.6 with custom v2 data (https://etcd.io/docs/v3.6/upgrades/upgrade_3_6/: V2 store).

    The flags do not show whether the v2 API was ever on: kubespray had it on for years, and later off.
    """
    unchecked: dict[str, list[str]] = defaultdict(list)
    for name in change.members_losing_v2:
        clean = change.facts.v2_clean.get(name, NOT_READ)
        flags = change.facts.present_flags.get(name, NOT_READ)
        remedy = _INSTALL_ETCDUTL_REMEDY
        if clean is True:
            continue
        if not isinstance(clean, Unknown):
            actual = "`etcdutl check v2store` found some"
            remedy = "move it to the v3 API first: https://etcd.io/docs/v3.4/op-guide/v2-migration/"
        elif isinstance(flags, Unknown):
            actual = f"neither the v2 store ({clean.reason}) nor the flags ({flags.reason}) could be checked"
        elif _is_v2_enabled(flags):
            actual = f"the v2 API is on, but its store could not be checked ({clean.reason})"
        else:
            unchecked[clean.reason].append(name)
            continue
        yield _refuse("upgrade.v2_data", f"3.6 does not start with data of the v2 API, and {actual}", remedy).under(
            name
        )
    for reason, names in unchecked.items():
        problem = f"{', '.join(names)}: the v2 store could not be checked ({reason})"
        risk = "the v2 API is off now, but if it was ever on, 3.6 may not start"
        yield _advise(problem, f"{risk}: {_INSTALL_ETCDUTL_REMEDY}")


def _is_v2_enabled(flags: Mapping[str, str]) -> bool:
    """Return whether flags enable the v2 API."""
    return is_on(flags, "enable-v2") or bool(flags.get("experimental-enable-v2v3"))


def _check_enabled_downgrade(change: VersionChange) -> Iterator[Refusal | Advice]:
    """Refuse a minor change that conflicts with an enabled downgrade (https://etcd.io/docs/v3.6/downgrades/)."""
    target = change.facts.downgrade
    if not change.reports_downgrade or target is None:
        return
    if isinstance(target, Unknown):
        refuses = change.kind == "minor"
        problem = f"it is not known whether a downgrade is enabled: {target.reason}"
        line = _refuse("upgrade.downgrade_enabled", problem, _SEE_STATUS)
    elif change.kind == "downgrade-minor" and target.series == change.expected.series:
        return
    else:
        refuses = change.kind in ("minor", "downgrade-minor")
        effect = f", which prevents a change to {change.expected}" if refuses else ""
        minor = f"{target.major}.{target.minor}"
        remedy = f"pass a release of {minor} with {argument('to')} to finish it, or cancel it"
        line = _refuse(
            "upgrade.downgrade_enabled",
            f"a downgrade to {minor} is enabled{effect}",
            f"{remedy}: etcdctl downgrade cancel",
        )
    yield line if refuses else Advice(line)


def _check_protocol(change: VersionChange) -> Iterator[Refusal | Advice]:
    """Refuse a rollback once the cluster or storage version has risen, and an upgrade if the cluster version lags."""
    cluster = change.facts.cluster_version
    expected = change.expected
    if change.kind == "rollback":
        reported = [("", "cluster version", cluster)]
        reported += [(name, "storage version", version) for name, version in change.facts.storage.items()]
        for host, subject, version in reported:
            if not isinstance(version, Unknown) and version.series > expected.series:
                remedy = "use etcd's own downgrade if it offers one, or restore the snapshot that was taken before"
                problem = f"cannot go back to {expected.major}.{expected.minor}: the {subject} is already {version}"
                yield _refuse("upgrade.no_way_back", problem, remedy).under(host)
        # A member runs the old minor version, so the storage should be the old one too, but this is not confirmed.
        for name, present in change.running.items():
            storage = change.facts.storage.get(name, NOT_READ)
            if present.series > expected.series and change.reports_downgrade and isinstance(storage, Unknown):
                yield _advise(f"{name}: its storage version is not known: {storage.reason}", _SEE_STATUS)
    elif change.kind == "minor" and not isinstance(cluster, Unknown) and cluster.series < change.minors[0]:
        least = "{}.{}".format(*change.minors[0])
        remedy = "make sure that every member answers, and wait for the leader to raise it"
        yield _refuse(
            "upgrade.cluster_version",
            f"the cluster version is still {cluster}, although every member runs {least} or later",
            remedy,
        )


def _check_flags(change: VersionChange) -> Iterator[Refusal | Advice]:
    """Refuse flags that the expected release rejects: 3.7 has no --experimental-*, and 3.6 has no v2 flags."""
    faults: dict[FlagFault, list[str]] = defaultdict(list)
    unknown: dict[str, list[str]] = defaultdict(list)
    for name, flags in change.facts.expected_flags.items() if change.kind != "none" else ():
        # etcd ignores an empty variable, and the value of another variable is not known here.
        literal = {flag: value for flag, value in flags.items() if value and "$" not in value}
        for fault in (*flag_faults(flags, change.expected), *too_new_value_faults(literal, change.expected)):
            faults[fault].append(name)
        for flag in unrecognized_flags(flags, change.expected):
            unknown[flag].append(name)
    yield from (flag_refusal(fault, names) for fault, names in faults.items())
    for flag, names in unknown.items():
        remedy = f"see etcd --help of {change.expected}: etcd does not start with a flag that it does not know"
        yield _advise(f"{', '.join(names)}: nornir-etcd does not know the flag --{flag}", remedy)


def _refuse(code: str, problem: str, remedy: str) -> Refusal:
    """Return a refusal that concerns the whole cluster."""
    return Refusal(code, "", " ".join(problem.split()), remedy=remedy)


def _advise(problem: str, remedy: str) -> Advice:
    """Return a warning in one line."""
    return Advice(Fault(" ".join(problem.split()), remedy))

"""Rolls back a member that does not start with a new manifest."""

from collections.abc import Collection, Mapping

from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.etcd.urls import normal_url, urls_in
from nornir_etcd.etcd.versions import Version, version_or_none
from nornir_etcd.model.definition import command_flags, definition_diff, image_of, starts_alike, without_ca_fingerprint
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.gate.steps import stop_refusal
from nornir_etcd.plan.quorum import margin_without
from nornir_etcd.plan.start.rules import force_new_cluster_fault
from nornir_etcd.plan.step import Step
from nornir_etcd.plan.upgrade.planner import UPGRADE_WINDOW, is_upgraded
from nornir_etcd.plan.upgrade.policy import rollback_refusal
from nornir_etcd.unknown import Unknown


def undo_definition(state: ClusterState, definitions: Mapping[str, str], host: str) -> Step | str:
    """Return the step that restores a failed member's previous manifest, or why it cannot be restored.

    Args:
        state: the cluster's state from a deep observation after the failure.
        definitions: expected manifests by host name.
        host: the failed member's host.
    """
    member = state.member(host)
    if reason := _why_no_rollback(member, state, definitions[host]):
        return reason
    paths = member.paths
    previous = member.previous_definition or ""
    present = member.definition or ""
    if without_ca_fingerprint(previous) == without_ca_fingerprint(present):
        return f"not rolled back, since only the trusted CAs differ in its {member.deploy_mode.noun}; see its log"
    # A manifest that was replaced more than a day ago belongs to an earlier change.
    recent = member.was_replaced and member.host.clock - member.definition_mtime <= UPGRADE_WINDOW.total_seconds()
    if not recent or not _may_rollback_help(previous, present):
        why = f"{paths.former} holds no usable {member.deploy_mode.noun} that was replaced within the last day"
        return f"not rolled back, since {why}; see etcd's log"
    # In a larger cluster, the member may serve clients without answering the controller. A single member serves nobody.
    refused: str | Refusal | None = _why_outdated(member, state)
    margin = ""
    if len(state.members) > 1:
        margin = str(margin_without(member, state))
        refused = refused or stop_refusal(member, state)
    if refused:
        return f"not rolled back: {refused}"
    to = _release_in(previous)
    from_ = _release_in(present)
    failed = f"{from_} did not come up: back to {to}, from" if to != from_ else "it did not come up: back to"
    diff = definition_diff(present, previous, paths.definition)
    return Step(host, Action.ROLL_BACK_MEMBER, f"{failed} {paths.former}", margin=margin, diff=diff)


def manual_rollback_advice(state: ClusterState, hosts: Collection[str]) -> str:
    """Return how an operator can undo the changes on `hosts` by hand; empty if that is no longer possible."""
    members = [
        member
        for member in state.on(hosts)
        if image_of(member.previous_definition or "")
        and without_ca_fingerprint(member.previous_definition or "") != without_ca_fingerprint(member.definition or "")
    ]
    if not members or any(_why_outdated(member, state) for member in members):
        return ""
    first = members[0]
    turn = f"on {', '.join(member.name for member in members)}, one at a time and each healthy before the next"
    return f"to go back: {turn}: {require_changeable(first.deploy_mode).by_hand(first.previous_definition or '')}"


def _why_no_rollback(member: MemberState, state: ClusterState, expected: str) -> str:
    """Return why there is nothing to roll back, or why that is unknown; otherwise empty."""
    again = "run the same command again"
    if member.host.error is not None:
        return f"not rolled back, since the host does not answer: {member.host.error.reason}; {again}"
    if image_of(member.definition or "") != image_of(expected):
        return f"nothing to roll back: {member.paths.definition} does not have the new release"
    if is_upgraded(member, state):
        if not starts_alike(without_ca_fingerprint(member.definition or ""), without_ca_fingerprint(expected)):
            return "nothing to roll back: its files were not replaced, and it still answers"
        return f"not rolled back, since it now answers as expected; {again}"
    return ""


def _may_rollback_help(previous: str, present: str) -> bool:
    """Whether etcd may start with the previous manifest although it does not start with the current one."""
    image = image_of(previous)
    is_usable = bool(image) and (image == image_of(present) or _release_in(previous) is not None)
    return is_usable and not starts_alike(previous, present)


def _why_outdated(member: MemberState, state: ClusterState) -> str:
    """Return why a member can no longer start with its previous manifest; empty if it can."""
    previous = member.previous_definition or ""
    entry = member.entry
    url = command_flags(previous).get("initial-advertise-peer-urls", "")
    if entry is not None and url and not set(map(normal_url, urls_in(url))) & set(entry.peer_urls):
        return f"the member is now at {', '.join(entry.peer_urls)}, and the former {member.deploy_mode.noun} has {url}"
    if forced := force_new_cluster_fault(member, state, previous):
        return f"with the former {member.deploy_mode.noun}, {forced.reason}"
    if member.has_other_data(previous):
        return f"its data is in {member.paths.data}, and the former {member.deploy_mode.noun} starts etcd on other data"
    from_ = _release_in(member.definition or "")
    to = _release_in(previous)
    if from_ is None or to is None:
        return ""  # Both definitions have the same image: see `_may_rollback_help`.
    refusal = rollback_refusal(from_, to, still_on_old=_keeps_protocol(state, to))
    return str(refusal) if refusal else ""


def _release_in(definition: str) -> Version | None:
    """Return the release of a manifest's image, from its tag."""
    return version_or_none(image_of(definition).rpartition(":")[2])


def _keeps_protocol(state: ClusterState, previous: Version) -> bool:
    """Whether the cluster still uses the protocol of an older release, by its reported version or a running member.

    Once every member runs a later minor version, the leader raises the cluster's version within seconds
    (server/etcdserver/version/monitor.go).
    """
    running = [version_or_none(member.status.version) for member in state.hosts if member.status is not None]
    if len(running) == len(state.hosts) and all(version and version.series > previous.series for version in running):
        return False
    reports = [endpoint.cluster_version for endpoint in state.observation.endpoints.values()]
    versions = [version for text in reports if not isinstance(text, Unknown) and (version := version_or_none(text))]
    if versions:
        return all(version.series <= previous.series for version in versions)
    return any(version is not None and version.series == previous.series for version in running)

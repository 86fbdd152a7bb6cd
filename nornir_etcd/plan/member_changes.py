"""Works out how a plan changes each member, and refuses a plan after which the cluster would not serve."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from nornir_etcd.etcd.numbers import QUOTA, quota_in
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.issue import leaf_request
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.space import has_room, roomy_quota
from nornir_etcd.plan.start.change import MemberChange
from nornir_etcd.plan.start.serving import serving_faults
from nornir_etcd.plan.step import Plan
from nornir_etcd.unknown import Unknown

_PUT_BACK = frozenset({Action.PUT_MANIFEST_BACK, Action.ROLL_BACK_MEMBER, Action.MOVE_BACK})
WRITING_ACTIONS = frozenset(action for action in Action if action.touches == "manifest") - _PUT_BACK
"""The actions that start a member with its expected definition. The others put back one that it has had."""


def member_changes(planned: Plan, desired: DesiredState, state: ClusterState) -> list[MemberChange]:
    """Return the members that a plan starts with a definition or gives a certificate, including in later rounds."""
    is_restore = any(step.action is Action.COMPARE_DATA for step in planned.steps)
    changes = []
    for member in state.members:
        actions = {step.action for step in planned.steps if step.host == member.name}
        change = MemberChange(member, {}, {})
        if Action.START_RESTORED_MEMBER in actions:
            # A restore or recovery judges its plan before it stops the members. A refusal after that would strand them.
            if not any(host.is_stopped for host in state.members):
                change = _start_after_exchange(member, desired, state)._replace(keeps_database=not is_restore)
        elif actions & WRITING_ACTIONS:
            change = change_to(desired.definitions.get(member.name, ""), member, state)
        elif Action.ISSUE_CERTIFICATE in actions:
            flags = _present_flags(member)
            change = MemberChange(member, flags, flags)
        # The certificates of an adopted cluster keep their names and their key type.
        if Action.ISSUE_CERTIFICATE in actions and state.cluster.managed:
            change = change._replace(certificate=leaf_request(member))
        if change.flags:
            changes.append(change)
    return changes


def change_to(definition: str, member: MemberState, state: ClusterState) -> MemberChange:
    """Return the change of a member that starts with a definition. Its `flags` are empty if that hides them."""
    former = next(filter(None, map(_present_flags, (member, *state.serving_hosts, *state.hosts))), {})
    database_bytes = member.database_bytes if member.name in state.healthy else state.database_bytes
    is_rolling = state.phase == "live"
    return MemberChange(member, flags_in(definition), former, definition, database_bytes, is_rolling=is_rolling)


def _start_after_exchange(member: MemberState, desired: DesiredState, state: ClusterState) -> MemberChange:
    """Return how a restore or recovery starts a member. An adopted one keeps its files, whatever the inventory sets."""
    change = change_to(desired.definitions.get(member.name, ""), member, state)
    if member.paths.foreign and (member.has_definition or member.is_stopped):
        change = change._replace(flags=flags_in(member.definition or "") or _present_flags(member), definition="")
    return change._replace(is_rolling=False)


def restored_quota_refusals(name: str, size: int, desired: DesiredState, state: ClusterState) -> Iterator[Refusal]:
    """Yield a refusal if restored data of `size` bytes fills the quota with which a member would start."""
    for member in state.members:
        change = _start_after_exchange(member, desired, state)
        quota = quota_in(change.flags)
        if change.flags and not isinstance(quota, Unknown) and not has_room(size, quota):
            problem = f"{size} bytes fill the members' quota ({quota}), and etcd would refuse all writes"
            advised = roomy_quota(size)
            remedy = f"raise it: {change.how_to_set(QUOTA, advised)}, and defragment after the restore"
            if not change.definition:  # The restore would not write the new quota.
                remedy = f"first, on every host, {change.how_to_set(QUOTA, advised)}"
            if not change.definition and len(state.healthy) == len(state.members) and not member.hidden_by:
                remedy = f"set etcd_quota_backend_bytes to {advised}, and run `nornir-etcd deploy` first"
            yield Refusal("restore.quota", state.name, f"{name}: {problem}", remedy=remedy)
            return


def flags_in(definition: str) -> Mapping[str, str]:
    """Return the flags in a definition; empty if it does not show them."""
    with suppress(ValueError):
        return command_flags(definition) if definition else {}
    return {}


def _present_flags(member: MemberState) -> Mapping[str, str]:
    """Return the flags with which a member runs, or else those in its files; empty if neither is known."""
    running = member.running_flags
    return flags_in(member.active_definition or "") if isinstance(running, Unknown) else running


def serving_refusals(
    changes: Sequence[MemberChange], state: ClusterState, client: bytes | None = None
) -> tuple[Refusal, ...]:
    """Return why these changes would stop the cluster from serving. The hosts with the same remedy share a line."""
    by_remedy: dict[str, dict[str, Fault]] = {}
    for host, fault in serving_faults(changes, state, client):
        by_remedy.setdefault(fault.remedy, {}).setdefault(host, fault)
    return tuple(
        next(iter(faults.values())).refusal("plan.stops_serving", ", ".join(faults)) for faults in by_remedy.values()
    )

"""Finds the steps that would undo what an earlier run has set, and the runs that have set it.

A plan makes the hosts match this copy of the inventory. If a colleague has changed them from a commit that this copy
lacks, the same plan silently takes that change back. The hosts' history shows from which commit each was last changed.

What counts is the last run that wrote the thing that the plan changes, and not the last run of all. For example, Bob
raises the quota, and a nightly job in an old copy then defragments the members. The manifests are still Bob's.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.model.definition import image_of, mask_passwords, starts_alike, without_ca_fingerprint
from nornir_etcd.model.history import PastRun, Record
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.member_changes import WRITING_ACTIONS, flags_in
from nornir_etcd.plan.start.change import MemberChange
from nornir_etcd.plan.start.connections import lost_names
from nornir_etcd.plan.step import Plan

MAX_NAMED_FLAGS = 3

_ROLLBACKS = (Action.ROLL_BACK_MEMBER, Action.MOVE_BACK)
_JOINS = (Action.ADD_LEARNER, Action.START_LEARNER, Action.PROMOTE_MEMBER)
_REMOVALS = (Action.REMOVE_MEMBER, Action.CLEAR_MEMBER)
_OWN_FLAGS = ("name", "data-dir", "wal-dir", "initial-", "advertise-", "listen-")
"""How the names of the flags begin that differ between members, besides those that name a file."""


class Revert(NamedTuple):
    """A change that a plan makes on a host, and that may undo the work of an earlier run.

    Attributes:
        host: the host that the plan changes.
        text: what the plan would do, such as "change --snapshot-count from 5000 to 10000".
        set_by: the actions with which an earlier run may have made the present state.
        set_on: the hosts on which these actions count.
        ended_by: the actions after which that state no longer is the work of an earlier run.
    """

    host: str
    text: str
    set_by: Collection[Action]
    set_on: Collection[str]
    ended_by: Collection[Action] = ()


def possible_reverts(planned: Plan, changes: Sequence[MemberChange], state: ClusterState) -> list[Revert]:
    """Return the changes of definitions, certificates and members in a plan that follow from the inventory."""
    reverts = [revert for change in changes for revert in (*definition_reverts(change, state), *_name_reverts(change))]
    leaving = {host.name for host in state.leaving}
    for step in planned.steps:
        if step.action is Action.ADD_LEARNER:
            reverts.append(Revert(step.host, "add a member that was removed", _REMOVALS, [step.host], _JOINS))
        elif step.action is Action.REMOVE_MEMBER and step.host in leaving:
            reverts.append(Revert(step.host, "remove a member that was added", _JOINS, [step.host], _REMOVALS))
    return reverts


def definition_reverts(change: MemberChange, state: ClusterState) -> Iterator[Revert]:
    """Yield the change of a member's definition, unless only its CAs or the flags for its first start differ."""
    member = change.member
    is_new = member.active_definition is None
    former = change.former if is_new else flags_in(member.active_definition or "")
    if not (change.definition and change.flags and former):
        return
    differences = list(_flag_differences(change._replace(former=former), is_new=is_new))
    if len(differences) > MAX_NAMED_FLAGS:
        differences[MAX_NAMED_FLAGS:] = ["more flags"]
    if not is_new and not differences:
        differences += _other_differences(member, change.definition)
    # A restore or recovery starts the member of an adopted cluster with the files that it had.
    actions = WRITING_ACTIONS - {Action.START_RESTORED_MEMBER} if member.paths.foreign else WRITING_ACTIONS
    hosts = [host.name for host in state.hosts] if is_new else [member.name]
    if differences:
        yield Revert(member.name, f"change {', '.join(differences)}", actions, hosts)


def _flag_differences(change: MemberChange, *, is_new: bool) -> Iterator[str]:
    """Yield a phrase for each flag that changes. A new member is compared with another, apart from its own flags."""
    for flag in filter(change.changes, sorted({*change.former, *change.flags})):
        is_own = flag.startswith(_OWN_FLAGS) or flag.endswith("-file")
        if flag.startswith("initial-cluster") or (is_new and is_own):
            continue
        old, new = (_shown_value(flag, flags.get(flag)) for flags in (change.former, change.flags))
        yield f"--{flag} from {old} to {new}"


def _shown_value(flag: str, value: str | None) -> str:
    if value is None:
        return "its default"
    return mask_passwords(f"{flag}={value or 'true'}").partition("=")[2]


def _other_differences(member: MemberState, definition: str) -> list[str]:
    present = member.active_definition or ""
    if member.is_moving:
        return [f"etcd_deploy_mode to {member.settings.etcd_deploy_mode}"]
    if image_of(present) != image_of(definition):
        return [f"the image from {image_of(present)} to {image_of(definition)}"]
    is_alike = starts_alike(without_ca_fingerprint(present), without_ca_fingerprint(definition))
    return [] if is_alike or not member.has_data else [f"the {member.deploy_mode.noun}"]


def _name_reverts(change: MemberChange) -> Iterator[Revert]:
    if names := lost_names(change):
        host = change.member.name
        actions = (Action.PLACE_FILES, Action.PREPARE_MEMBER)
        yield Revert(host, f"remove {', '.join(names)} from the certificate", actions, [host])


def origin_of(revert: Revert, runs: Sequence[PastRun]) -> Record | None:
    """Return the first record of the run whose work a change would undo; None if the history has no such run.

    Args:
        revert: the change.
        runs: the cluster's runs, the oldest first.
    """
    for run in reversed(runs):
        if _hosts_with(run, revert.ended_by).intersection(revert.set_on):
            return None
        kept = _hosts_with(run, revert.set_by) - _hosts_with(run, _ROLLBACKS)
        if kept.intersection(revert.set_on):
            return run.first
    return None


def _hosts_with(run: PastRun, actions: Iterable[Action]) -> set[str]:
    return {host for action in actions for host in run.changes.get(action, ())}


def describe_reverts(reverts: Iterable[Revert]) -> str:
    """Return what a plan would undo as a phrase, such as "change --a from 1 to 2 on node-1, node-2"."""
    hosts: dict[str, list[str]] = {}
    for revert in reverts:
        hosts.setdefault(revert.text, []).append(revert.host)
    return ", and ".join(f"{text} on {', '.join(names)}" for text, names in hosts.items())

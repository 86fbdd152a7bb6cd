"""Plans the changes that turn the live members into the inventory's, with their order and quorum margin.

The plan contains every step, simulated, but a run carries it out only up to the next membership change. Then it
observes and plans again. So quorum is checked again before each change, and an interrupted run needs no journal.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.own_urls import lost_addresses
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, is_blind, no_quorum_refusal
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan import hashes, live
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.issue import plan_certificates
from nornir_etcd.plan.deployment import images, moves, origin, releases, rolling_restart
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.member_data import data_doubts, data_to_replace, difference, suspects
from nornir_etcd.plan.members import data_directory
from nornir_etcd.plan.members.apiservers import with_endpoint_updates
from nornir_etcd.plan.members.differences import PAIR, Differences, MembershipChange, member_differences
from nornir_etcd.plan.members.order import Stage, in_safe_order, stages, steps_of
from nornir_etcd.plan.mounts import may_be_unmounted
from nornir_etcd.plan.quorum import login_refusal
from nornir_etcd.plan.remedies import quorum_remedy, repair_remedy
from nornir_etcd.plan.step import Consent, Plan, Step, Waves, ordered_waves
from nornir_etcd.unknown import Unknown

LEARNER_FAILED = "the learner did not come up as a voter"


class Removal(NamedTuple):
    """The operator's options for removing members.

    Attributes:
        remove_joining: hexadecimal IDs of members that are not in the inventory and whose join has failed.
        purge: delete the data directories of removed members instead of renaming them.
    """

    remove_joining: Collection[str] = ()
    purge: bool = False


def plan_members(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan the changes that turn the live members into the inventory's, and simulate their effect on the quorum.

    Steps that can fail without affecting the membership come first, for all new hosts: certificates, image, files.

    Args:
        desired: the expected state.
        state: the state from an observation that includes unlisted members.
        store: the CAs and certificates in the controller's folder.
    """
    if state.member_list is None:
        return _plan_at_new_addresses(desired, state, store)
    entries = live.entries_of(state)
    selected = in_scope(state, _find_differences(state, entries, desired.get(Removal).remove_joining), desired.scope)
    order, stuck = in_safe_order(selected.changes)
    # After an interrupted run, a kubelet may still have to act on a member's new manifest.
    settled = [member for member in state.members if member.move_has_begun or not member.is_moving]
    voters = {member.name for member in settled if member.has_data and member.entry in state.voters}
    awaiting = tuple(rolling_restart.await_steps(state, desired.scope & voters - {change.name for change in order}))
    awaited = {step.host for step in awaiting}
    margin = live.margin(entries, [member_id for member_id, host in state.by_id.items() if host.name in awaited])
    sequence = stages(order, margin)
    refusals = [*selected.refusals, *_data_refusals(state, order, desired.scope), *_stage_refusals(state, sequence)]
    if stuck:
        names = ", ".join(change.name for change in stuck)
        refusals.append(
            Refusal(
                "member.taken",
                names,
                "each takes the peer URL of another",
                remedy="give one of them another address first",
            )
        )
    preparing, unprepared = _preparation_waves(desired, state, store, order)
    changed = {change.name for change in order if change.kind != "remove" or change.clears}
    refusals += [*unprepared, *filter(None, (login_refusal(host) for host in state.hosts if host.name in changed))]
    refusals += origin.unclaimed_data_refusals(state, {change.name for change in order if change.purpose == "start"})
    # A member that starts with a new definition would run beside itself in its other deploy mode.
    refusals += moves.pending_move_refusals(state, {change.name for change in order if change.purpose == "re-address"})
    notes = [f"{state.name}: {note}" for note in (*selected.notes, *live.unknown_health_notes(entries, state))]
    if refusals:
        return Plan(refusals=tuple(dict.fromkeys(refusals)), notes=tuple(notes))
    narrow = ", ".join(f"{stage.action} on {stage.change.name}" for stage in _narrow_stages(state, sequence))
    if narrow:
        notes.append(f"{state.name}: needs confirmation: one more failure would stop the cluster during {narrow}")
    leader = _answering_leader(state, entries)
    handing_over = _hand_over_steps(state, order, leader)
    first = [wave for wave in (_disarm_steps(state), awaiting, handing_over) if wave]
    leader = 0 if handing_over else leader
    staged = [tuple((step,) for step in steps_of(stage, leader)) for stage in sequence]
    marks, blocks = with_endpoint_updates(desired, state, sequence, staged)
    preparing += marks
    return Plan(
        waves=(*first, *preparing, *(wave for block in blocks for wave in block)),
        notes=tuple(notes),
        again=bool(first or blocks),
        # A membership change must directly follow an observation.
        horizon=len(first) + len(preparing) or (len(blocks[0]) if blocks else None),
        consents=tuple(_consents(state, order, narrow)),
    )


def _joins(changes: Sequence[MembershipChange]) -> bool:
    return any(change.kind in {"add", "resume"} for change in changes)


def _data_refusals(state: ClusterState, changes: Sequence[MembershipChange], scope: Collection[str]) -> list[Refusal]:
    """Refuse to copy data that may be wrong, and explain why a selected member with other data is not replaced."""
    verdicts = suspects(state)
    kept = state.cluster.kept
    if kept in verdicts:
        problem = f"its data cannot be kept: {verdicts[kept].evidence}"
        return [Refusal("data.divergent", kept, problem, remedy=repair_remedy(state))]
    if kept and verdicts and kept not in state.healthy:
        rebuild = (
            f"stop etcd on the others, and run `nornir-etcd recover --keep {kept}`, which loses their later writes"
        )
        return [Refusal("data.divergent", kept, "its data cannot be copied, because it does not serve", remedy=rebuild)]
    if any(verdict.is_disputed for verdict in verdicts.values()) and (_joins(changes) or not changes):
        return [Refusal("data.divergent", state.name, difference(verdicts), remedy=repair_remedy(state))]
    unproven = [] if changes else state.on(verdicts.keys() & set(scope))
    problem = "not replaced, because no majority answers to prove again that"
    return [
        Refusal(
            "data.divergent", member.name, f"{problem} {verdicts[member.name].evidence}", remedy=repair_remedy(state)
        )
        for member in unproven
    ]


def _stage_refusals(state: ClusterState, sequence: Sequence[Stage]) -> Iterator[Refusal]:
    """Yield the refusals of stages that would lose the quorum. A repair may only have to include more members."""
    for stage in sequence:
        if refusal := stage.refusal:
            is_repair = stage.change.purpose == "repair" and refusal.code == "quorum.lost"
            yield replace(refusal, remedy=repair_remedy(state, stage.change.name)) if is_repair else refusal
            return


def _hand_over_steps(state: ClusterState, changes: Sequence[MembershipChange], leader: int) -> tuple[Step, ...]:
    """Return the step that takes the leadership from a divergent member, if a member is to get the leader's data."""
    host = next((host for host in state.hosts if host.entry and host.entry.id == leader), None)
    if host is None or host.name not in suspects(state) or not _joins(changes):
        return ()
    reason = "a new member gets the leader's data: a member with the right data takes over"
    return (Step(host.name, Action.MOVE_LEADER, reason, member_id=leader),)


def _narrow_stages(state: ClusterState, sequence: Sequence[Stage]) -> Iterator[Stage]:
    """Yield the stages that the operator must confirm, because one more failure would then stop the cluster.

    Besides those that give up a serving voter, that is growth to two members in all: either can then stop the cluster.
    """
    for stage in sequence:
        is_pair = stage.action is Action.PROMOTE_MEMBER and stage.after.voters == len(state.members) == PAIR
        if stage.needs_acknowledgement or (is_pair and not _was_member(state, stage.change.name)):
            yield stage


def _was_member(state: ClusterState, host: str) -> bool:
    data = state.member(host).data
    is_obsolete = bool(data_directory.obsolete_data(state.member(host), state.cluster_id))
    return is_obsolete or (not isinstance(data, Unknown) and bool(data.former))


def _answering_leader(state: ClusterState, entries: Sequence[live.LiveMember]) -> int:
    """Return the leader's member ID if it answers the controller, and otherwise 0.

    Only the leader accepts the request to transfer the leadership. Its peers may still reach it when the controller
    does not.
    """
    leader = live.leader_of(state)
    return leader if any(entry.id == leader and entry.runs for entry in entries) else 0


def _plan_at_new_addresses(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan to regain a quorum by starting members whose hosts have new addresses. Peer URLs are updated later.

    A starting member connects to its peers itself, and they answer over these connections (rafthttp in etcd's server).
    Two members that have both moved cannot find each other. So only as many moved members start as the quorum needs,
    which ensures that the leader is connected to all of them.
    """
    moving = [member for member in state.members if member.has_data and lost_addresses(member)]
    staying = [member for member in state.members if member not in moving]
    if not moving or any(member.host.error is not None or is_blind(member.endpoint) for member in staying):
        return Plan(refusals=(no_quorum_refusal(state, quorum_remedy(state)),))
    if not staying and len(moving) > 1:
        (previous, *_) = lost_addresses(moving[0])
        first = moving[0].name
        command = f"`ip address add {previous} dev INTERFACE`, also in the inventory"
        fault = "all hosts have other addresses, so no member finds another"
        return Plan(
            refusals=(
                Refusal("member.moved", state.name, fault, remedy=f"give {first} its former address back ({command})"),
            )
        )
    running = sum(not member.is_surely_down for member in staying)
    moving = moving[: max(state.cluster.quorum - running, 1)]
    names = frozenset(member.name for member in moving)
    refusals = [
        Refusal("selection.partial", name, "has another address, and is not selected", remedy="select it too")
        for name in names - desired.scope
    ]
    if not desired.accept_downtime:
        why = "is running, and must be restarted because its host has another address"
        remedy = f"pass {argument('accept_downtime', '=True')} to confirm"
        refusals += [
            Refusal("confirm.downtime", member.name, why, remedy=remedy)
            for member in moving
            if not member.is_surely_down
        ]
    certificates = plan_certificates(desired._replace(scope=names), state, store, moving=names)
    if refusals := [*refusals, *certificates.refusals]:
        return Plan(refusals=tuple(refusals))
    why = "its host has another address; the member list follows when a quorum answers"
    ids = {member.name: member.data.node_id for member in moving if not isinstance(member.data, Unknown)}
    start = [Step(name, Action.READDRESS_MEMBER, why, disruptive=True, member_id=ids[name]) for name in ids]
    return Plan(ordered_waves(certificates.issue, [tuple(start)]), again=True)


def hosts_to_join(state: ClusterState, scope: frozenset[str] | None = None) -> frozenset[str]:
    """Return the hosts that are new to a live cluster; none if there are other membership differences in the scope."""
    if state.member_list is None:
        return frozenset()
    differences = _find_differences(state, live.entries_of(state))
    if scope is not None:
        differences = in_scope(state, differences, scope)
    # A member that is not running is started in the same way as a member whose manifest differs.
    changes = [change for change in differences.changes if change.purpose != "start"]
    # If a learner has lost its data, the rollback of its failed join was interrupted.
    withdrawn = {change.name for change in changes if change.removes_learner and change.purpose == "repair"}
    unrelated = [change for change in changes if change.purpose != "add" and change.name not in withdrawn]
    return frozenset() if differences.refusals or unrelated else frozenset(change.name for change in changes)


def _find_differences(
    state: ClusterState, entries: Sequence[live.LiveMember], given_up: Collection[str] = ()
) -> Differences:
    """Return the differences between the inventory's members and the live ones, which are in `entries`."""
    differences = member_differences(state.hosts, entries, state.cluster_id, data_to_replace(state), given_up)
    differences.notes += data_doubts(state)
    return differences


def in_scope(state: ClusterState, differences: Differences, scope: frozenset[str]) -> Differences:
    """Return the differences without the changes for hosts that are not selected."""
    silent = {host.name for host in state.hosts if host.host.error is not None} - scope
    refusals = [refusal for refusal in differences.refusals if refusal.host not in silent]
    chosen = [change for change in differences.changes if change.name in scope or change.purpose == "failed join"]
    notes = differences.notes
    if skipped := [change for change in differences.changes if change not in chosen]:
        refusals += _unselected_dependencies(chosen, skipped)
        names = dict.fromkeys(change.name for change in skipped)
        notes = [*notes, f"left out by the selection: {', '.join(names)}"]
    return Differences(chosen, refusals, notes)


def _unselected_dependencies(
    chosen: Sequence[MembershipChange], skipped: Sequence[MembershipChange]
) -> Iterator[Refusal]:
    """Yield a refusal for each selected change that depends on a change that is not selected."""
    learner = next((change for change in skipped if change.kind == "resume" or change.removes_learner), None)
    for change in chosen:
        frees = next((other for other in skipped if change.takes & other.frees), None)
        if frees is not None:
            why = f"takes the name or the peer URL of {frees.name}, which is not selected"
            yield Refusal("selection.partial", change.name, why, remedy="select both")
        elif change.kind == "add" and learner is not None:
            why = f"{learner.name}, which is not selected, is a learner: etcd allows only one learner at a time"
            yield Refusal("selection.partial", change.name, f"not added while {why}", remedy="select both")


def _disarm_steps(state: ClusterState) -> tuple[Step, ...]:
    """Return the step that disarms the alarms of removed members. Until then, etcd refuses writes.

    A CORRUPT alarm without a member (ID 0) is disarmed if all voters certainly have the same data.
    """
    answers = [endpoint.alarms for endpoint in live.endpoints_of(state).values()]
    alarms = {alarm for answer in answers if not isinstance(answer, Unknown) for alarm in answer}
    listed = {info.id for info in state.listed}
    stray = [alarm for alarm in alarms if alarm.member_id not in listed]
    if not hashes.hashes_agree(state):
        stray = [alarm for alarm in stray if alarm != (0, "CORRUPT")]
    if not stray:
        return ()
    member_id, kind = min(stray)
    reason = (
        f"is for member {hexadecimal(member_id)}, which was removed"
        if member_id
        else "names no member, and all hashes match"
    )
    return (Step(state.members[0].name, Action.DISARM_ALARM, f"the alarm {kind} {reason}", member_id=member_id),)


def _preparation_waves(
    desired: DesiredState, state: ClusterState, store: StoreContent, changes: Sequence[MembershipChange]
) -> tuple[Waves, list[Refusal]]:
    """Return the waves that prepare hosts before the first membership change, and any refusals that prevent them."""
    moving = frozenset(change.name for change in changes if change.kind in {"update", "settle"})
    joining = frozenset(change.name for change in changes if change.kind in {"add", "resume"} and not change.runs)
    if not joining | moving:
        return (), []
    certificates = plan_certificates(desired._replace(scope=joining | moving), state, store, moving=moving)
    # A member that moves gets its new files when its peers connect to its new address.
    placing = tuple(step for step in certificates.place if step.host not in moving)
    refusals = [*certificates.refusals, *releases.version_refusals(state, joining=True)]
    waves = ordered_waves(certificates.issue, [images.pull_steps(state, joining), placing, certificates.clients])
    return waves, refusals


def _consents(state: ClusterState, changes: Sequence[MembershipChange], narrow: str) -> Iterator[Consent]:
    """Yield what the operator must confirm. `narrow` has the steps during which one more failure stops the cluster."""
    if narrow:
        yield Consent("no-margin", state.name, f"one more failure would stop the cluster during {narrow}")
    for change in changes:
        if change.kind == "remove" and change.purpose == "repair" and change.votes:
            why = f"is replaced ({change.damage})" if change.damage else "is lost"
            if not change.damage and may_be_unmounted(state.member(change.name)):
                why = "is lost, unless it is on a disk that is not mounted (check that first)"
            text = (
                f"the data of member {hexadecimal(change.id)} {why}: the member is removed and joins again as a learner"
            )
            yield Consent("repair", change.name, text)
        elif change.kind == "clear" and change.purpose == "repair" and not change.damage:
            lost = data_directory.obsolete_data(state.member(change.name), state.cluster_id)
            yield Consent("repair", change.name, f"{lost}: the data is renamed, and the host joins as a learner")


def member_lines(state: ClusterState) -> Iterator[str]:
    """Yield lines with the live members, the expected members, the margin and the differences."""
    if state.member_list is None:
        yield str(no_quorum_refusal(state, quorum_remedy(state)))
        return
    entries = live.entries_of(state)
    for entry in entries:
        role = "learner" if entry.is_learner else "voter"
        health = {True: "healthy", False: "not healthy", None: "health not known"}[entry.healthy]
        host = next((f"host {host.name}" for host in state.cluster.hosts if host.peer_url in entry.peer_urls), "")
        details = f"{role}, {health}, {', '.join(entry.peer_urls)}: {host or 'no host of the inventory'}"
        yield f"live: {entry.label} ({hexadecimal(entry.id)}), {details}"
    for member in state.members:
        if member.entry is None:
            yield f"expected: {member.name}, {member.peer_url}: not in the live list"
    yield f"margin: {live.margin(entries)}"
    differences = _find_differences(state, entries)
    lines = (*differences.refusals, *differences.notes, *live.unknown_health_notes(entries, state))
    yield from (f"{state.name}: {line}" for line in lines)
    order, stuck = in_safe_order(differences.changes)
    changes = dict.fromkeys(f"{change.purpose} {change.name}" for change in (*order, *stuck))
    yield f"differs: {', '.join(changes) or 'nothing'}"


def undo_join(state: ClusterState, failed: Step) -> tuple[Step, ...] | str:
    """Return the steps that remove a learner that did not start, or why they are not possible.

    A learner has no vote (https://etcd.io/docs/v3.5/learning/design-learner/), so its removal does not affect the
    quorum. Its data is renamed first, as in a repair.

    Args:
        state: the cluster's state from a new observation.
        failed: the step that failed: the learner's start, or its promotion.
    """
    again = "run the same command again to continue"
    if state.member_list is None:
        return f"the learner was not removed: no quorum answers; {again}"
    member = state.member(failed.host)
    entry = member.entry
    if entry is not None and not entry.is_learner:
        return f"it was promoted after all; {again}"
    steps = []
    if member.host.error is None:
        steps.append(Step(member.name, Action.SET_DATA_ASIDE, f"{LEARNER_FAILED}: its host is cleared"))
    if entry is not None:
        steps.append(
            Step(member.name, Action.REMOVE_MEMBER, LEARNER_FAILED, member_id=entry.id, peer_url=member.peer_url)
        )
    return tuple(steps)

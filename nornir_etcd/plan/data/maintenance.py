"""Plans maintenance: compacting, defragmenting, and disarming the NOSPACE alarm.

The steps are those of https://etcd.io/docs/v3.5/op-guide/maintenance/.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.exceptions import argument
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.rows import ScriptRows
from nornir_etcd.model.state import ClusterState, is_blind, list_disagreement, no_quorum_refusal
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan import space
from nornir_etcd.plan.actions import DEFRAGMENTS, Action
from nornir_etcd.plan.alarms import corrupt_alarms
from nornir_etcd.plan.apiserver.reliance import apiservers_failing_without, is_used, single_member_apiservers
from nornir_etcd.plan.data.backup import snapshot_sender, with_backup_first
from nornir_etcd.plan.data.compaction import compacted_revision, decide_compaction
from nornir_etcd.plan.data.leftovers import disk_space_fault
from nornir_etcd.plan.data.offline import gets_tool, tool_obstacle
from nornir_etcd.plan.data.sizes import mib
from nornir_etcd.plan.deployment.origin import data_elsewhere
from nornir_etcd.plan.deployment.rolling_restart import move_leader_first
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.gate.apiservers import last_apiserver
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.voters import lost_quorum
from nornir_etcd.plan.member_data import difference, suspects
from nornir_etcd.plan.members.leaders import leader_steps
from nornir_etcd.plan.quorum import HEALTHY_FIRST, margin_without
from nornir_etcd.plan.start.verdict import BrokenTrial, TrialResult, start_fault
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.plan.unlisted import is_joining
from nornir_etcd.unknown import Maybe, Unknown

MAX_UNDIVERTED_BYTES = 32 * 2**20
"""The bytes in use up to which clients are not diverted during a defragmentation.

The pause then lasts some tenths of a second, which does less harm than cutting the connections.
"""
SEE_VERIFY = "`nornir-etcd verify` shows the cause, and what to do"
COMPACTION_EFFECTS = "current keys stay, older revisions are dropped, and watchers must list again"
Statuses = dict[str, MemberStatus]


class Maintenance(NamedTuple):
    """The inputs of the maintenance planner: the operator's permission and additional readings.

    Attributes:
        accept_restart: whether members with older releases may be stopped to defragment, even if there is room.
        is_compacted_by_clients: whether Kubernetes API servers compact the cluster. It is only read if it matters.
        tools: each host's tools for offline defragmentation. They are only read for members that would be stopped.
        trials: the results of the trial starts that these members need, by host.
    """

    accept_restart: bool = False
    is_compacted_by_clients: bool = False
    tools: Mapping[str, Maybe[ScriptRows]] = {}
    trials: Mapping[str, Maybe[TrialResult]] = {}


def plan_maintenance(desired: DesiredState, state: ClusterState, _store: StoreContent) -> Plan:
    """Plan the maintenance that is due, from a deep observation. An unhealthy cluster is not changed."""
    return _plan(desired, state)


def _plan(desired: DesiredState, state: ClusterState) -> Plan:
    if state.member_list is None:
        return Plan(refusals=(no_quorum_refusal(state, HEALTHY_FIRST),), final=True)
    statuses = {member.name: member.status for member in state.members if member.status}
    planned = (_plan_full if space.nospace_alarms(state) else _plan_due)(desired, state, statuses)
    if (planned.steps or planned.refusals) and (problem := health_problem(state)):
        return Plan(
            refusals=(Refusal("cluster.unwell", state.name, f"not maintained: {problem}", remedy=SEE_VERIFY),),
            final=True,
        )
    return planned


def hosts_to_stop(desired: DesiredState, state: ClusterState) -> set[str]:
    """Return the hosts that would be stopped to defragment, unless further readings show an obstacle."""
    planned = _plan(desired, state)
    return {step.host for step in planned.steps if step.action is Action.DEFRAGMENT_OFFLINE}


def _plan_due(desired: DesiredState, state: ClusterState, statuses: Statuses) -> Plan:
    """Plan maintenance for a cluster that accepts writes. A member that must not be defragmented is skipped."""
    compaction = decide_compaction(state, desired.scope, by_clients=desired.get(Maintenance).is_compacted_by_clients)
    revision = compaction.revision
    reasons = {
        member.name: "releases what the compaction has freed" if revision else _free_space_text(status)
        for member in state.members
        if (status := statuses.get(member.name)) and (revision or space.is_fragmented(member, status))
    }
    obstacles = {name: str(why) for name in reasons if (why := _obstacle(state.member(name), state, desired))}
    obstacles |= {name: "it is not selected" for name in reasons if name not in desired.scope}
    steps = _compaction_steps(state, revision, compaction.reason)
    steps += _defragmentation_steps(
        state, {name: why for name, why in reasons.items() if name not in obstacles}, revision
    )
    notes = [f"{name}: not defragmented; {why}" for name, why in obstacles.items()]
    if compaction.reason and not revision:
        notes.append(f"{state.name}: the database is near its quota, and is not compacted: {compaction.reason}")
    return _complete_plan(steps, notes, desired, state)


def _plan_full(desired: DesiredState, state: ClusterState, statuses: Statuses) -> Plan:
    """Plan maintenance under a NOSPACE alarm. If the databases have room again, only the alarm is disarmed."""
    if unselected := sorted({member.name for member in state.members} - desired.scope):
        fault = f"the alarm NOSPACE concerns all members, the selection leaves out {', '.join(unselected)}"
        return Plan(
            refusals=(Refusal("selection.partial", state.name, fault, remedy="select all its hosts"),), final=True
        )
    if unknown := _unknown_quota_refusal(state):
        return Plan(refusals=(unknown,))
    below = f"every database is below {space.FULL_PERCENT} % of its quota"
    if not (full := space.full_members(state)):
        disarm = Step(_request_host(state), Action.DISARM_NOSPACE, f"{below}: writes can work again")
        return Plan(((disarm,),), notes=("other maintenance is planned after that",), again=True)
    revision = max(status.revision for status in statuses.values())
    revision = revision if revision > compacted_revision(state) else 0
    members = state.members if revision else full  # An interrupted run may have defragmented the other members.
    if refusals := tuple(_full_refusals(members, state, desired)):
        return Plan(refusals=refusals, final=True)
    steps = _compaction_steps(state, revision, "the database is full: keeps only the current revision")
    steps += _defragmentation_steps(state, {member.name: "the database is full" for member in members}, revision)
    steps.append(Step(_request_host(state), Action.DISARM_NOSPACE, f"allows writes again, once {below}"))
    return _complete_plan(steps, [], desired, state)


def _unknown_quota_refusal(state: ClusterState) -> Refusal | None:
    """Return a refusal if a member's quota is unknown, because nothing then shows whether its database has room."""
    for member in space.members_with_unknown_quota(state):
        problem = "the alarm NOSPACE stays, because neither the member's metrics nor its host show its quota"
        remedy = f"make its /metrics readable; {SEE_VERIFY}"
        return Refusal("database.unknown_quota", member.name, problem, remedy=remedy)
    return None


def _full_refusals(members: Sequence[MemberState], state: ClusterState, desired: DesiredState) -> Iterator[Refusal]:
    """Yield why a full database cannot be defragmented. Compaction alone does not shrink the file."""
    if unsafe := next(
        filter(None, (space.unsafe_release_reason(member.status) for member in members if member.status)), ""
    ):
        remedy = f"{space.raise_quota_remedy(state)}, then this command again"
        yield Refusal(
            "defragment.release", state.name, "the database is full", remedy=f"{remedy}; to shrink it, {unsafe}"
        )
        return
    for member in members:
        if why := _obstacle(member, state, desired):
            yield why.within("the database is full, and is not defragmented").refusal("defragment.unsafe", member.name)


def _must_stop(member: MemberState) -> bool:
    return member.status is not None and space.must_stop(member.status)


def _free_space_text(status: MemberStatus) -> str:
    free = status.db_size - status.db_size_in_use
    return f"{mib(free)} of {mib(status.db_size)} are free ({100 * free / status.db_size:.0f} %)"


def _obstacle(member: MemberState, state: ClusterState, desired: DesiredState) -> Fault | None:
    """Return why a member must not be defragmented, even in a healthy cluster; None if it may be."""
    if member.status is None:
        return Fault("it does not answer")
    if unsafe := space.unsafe_release_reason(member.status):
        return Fault(unsafe)
    stops = space.must_stop(member.status)
    if stops and not desired.get(Maintenance).accept_restart and not space.justifies_restart(member, state):
        remedy = f"pass {argument('accept_restart', '=True')}"
        return Fault(f"{member.status.version} is only defragmented safely while it is stopped", remedy)
    is_unconfirmed = space.needs_every_member(state) and not desired.accept_downtime
    question = Question("offline" if stops else "pause", state, member.name, accept_downtime=desired.accept_downtime)
    if downtime := (lost_quorum(question) if is_unconfirmed else None) or last_apiserver(question):
        return downtime
    if (no_room := _space_obstacle(member, member.status)) or not stops:
        return no_room
    return _stop_obstacle(member, state, desired.get(Maintenance))


def _stop_obstacle(member: MemberState, state: ClusterState, maintenance: Maintenance) -> Fault | None:
    """Return why a member must not be stopped for an offline defragmentation; None if it may be.

    The gate would refuse the whole plan. Checking here lets the other members be defragmented anyway.
    """
    fault = start_fault(member, state, "offline", trial=maintenance.trials.get(member.name))
    if isinstance(fault, BrokenTrial):
        fault = Fault(fault.reason, "correct that on the host")
    if isinstance(fault, Fault):
        return fault.within("it is not stopped, since it may not start again")
    return tool_obstacle(member, maintenance.tools.get(member.name), may_get_tool=True)


def _space_obstacle(member: MemberState, status: MemberStatus) -> Fault | None:
    """Return why the member's disk may lack space for the defragmented copy; None if it has enough."""
    volumes = member.host_details.volumes
    if elsewhere := data_elsewhere(member):
        return elsewhere
    if isinstance(volumes, Unknown):
        return Fault(f"the free space of {member.paths.data} is not known: {volumes.reason}")
    return disk_space_fault(member, status)


def _request_host(state: ClusterState) -> str:
    """Return the host that receives cluster-wide requests: the leader, or else the first member."""
    return state.leader or state.members[0].name


def _compaction_steps(state: ClusterState, revision: int, reason: str) -> list[Step]:
    """Return the steps that back up and then compact; none if `revision` is 0.

    A new backup is needed because an earlier backup may lack the revisions that are dropped.
    """
    if not revision:
        return []
    host = snapshot_sender(state, state.healthy) or _request_host(state)
    return [
        Step(host, Action.SAVE_BACKUP, "saves the older revisions before the compaction drops them"),
        Step(_request_host(state), Action.COMPACT, f"{reason}; {COMPACTION_EFFECTS}", revision=revision),
    ]


def _defragmentation_steps(state: ClusterState, reasons: dict[str, str], revision: int) -> list[Step]:
    """Return the steps that defragment one member at a time. The leader comes last, after a leadership transfer.

    A leader that defragments cannot renew leases, not even for clients of the other members.
    """
    steps = []
    for member in sorted(state.on(reasons), key=lambda member: member.name == state.leader):
        is_leader = member.name == state.leader
        healthy_peers = state.healthy - {member.name}
        action = Action.DEFRAGMENT_OFFLINE if _must_stop(member) else Action.DEFRAGMENT
        if is_leader and healthy_peers:
            steps.append(move_leader_first(member.name, healthy_peers, action))
        reason = f"{reasons[member.name]} ({'the leader, last' if is_leader else 'a follower'})"
        margin = str(margin_without(member, state))
        compacted = revision or compacted_revision(state)
        step = Step(member.name, action, reason, disruptive=True, margin=margin, revision=compacted)
        if action is Action.DEFRAGMENT_OFFLINE:
            step = replace(
                step,
                reason=f"{reason}; it is stopped meanwhile, since its release could damage data",
            )
        elif healthy_peers and _diverts(member, state):
            step = replace(step, reason=f"{reason}, with its clients sent to the others", diverts=True)
        steps.append(step)
    return steps


def _diverts(member: MemberState, state: ClusterState) -> bool:
    """Whether a member turns its clients away while it defragments.

    By default it only does so for a long pause, and if the API servers that use it have other endpoints.
    """
    if (choice := member.settings.etcd_divert_clients) != "auto":
        return choice == "always"
    is_long = member.status is not None and member.status.db_size_in_use > MAX_UNDIVERTED_BYTES
    return is_long and is_used(state, member.name) and not apiservers_failing_without(state, {member.name})


def _complete_plan(steps: list[Step], notes: list[str], desired: DesiredState, state: ClusterState) -> Plan:
    """Return the whole plan around the maintenance steps, ending with any move to the preferred leader.

    A backup comes first if a member is stopped, or if another tool has built the cluster.
    """
    paused = {step.host for step in steps if step.action in DEFRAGMENTS}
    steps = _steps_before_stops(steps, desired, state) + steps
    if waiting := [host for host, name in single_member_apiservers(state).items() if name in paused]:
        remedy = "give them all members with `nornir-etcd apiservers`"
        notes.append(f"{', '.join(waiting)}: the API server has only one member, and waits while that pauses; {remedy}")
    steps += leader_steps(desired, state, is_moved=any(step.action is Action.MOVE_LEADER for step in steps))
    planned = Plan(tuple((step,) for step in steps), notes=tuple(notes))
    return with_backup_first(planned, desired, state) if paused else planned


def _steps_before_stops(steps: list[Step], desired: DesiredState, state: ClusterState) -> list[Step]:
    """Return the steps that must precede an offline defragmentation: installing etcd's tool, and a backup."""
    stopped = state.on({step.host for step in steps if step.action is Action.DEFRAGMENT_OFFLINE})
    first = [
        Step(
            member.name, Action.PULL_IMAGE, "the host lacks etcd's tool for defragmenting: it comes from etcd_programs"
        )
        for member in stopped
        if gets_tool(member, desired.get(Maintenance).tools.get(member.name))
    ]
    if stopped and all(step.action is not Action.SAVE_BACKUP for step in steps):
        host = snapshot_sender(state, state.healthy) or _request_host(state)
        first.append(Step(host, Action.SAVE_BACKUP, "the databases of stopped members are rewritten next"))
    return first


def step_refusal(step: Step, state: ClusterState, desired: DesiredState) -> Refusal | None:
    """Return why a maintenance step must not run, according to a new deep observation; None if it may."""
    if problem := health_problem(state):
        return Refusal("cluster.unwell", step.host, f"{step.action} was not started: {problem}", remedy=SEE_VERIFY)
    if step.action in DEFRAGMENTS and (why := _obstacle(state.member(step.host), state, desired)):
        return why.within("not defragmented").refusal("defragment.unsafe", step.host)
    if step.action is Action.DEFRAGMENT and _must_stop(state.member(step.host)):
        return Refusal(
            "plan.outdated",
            step.host,
            "not defragmented: it runs another release than when the plan was made",
            remedy="run the same command again",
        )
    if step.action is Action.DISARM_NOSPACE and (unknown := _unknown_quota_refusal(state)):
        return unknown
    for member in space.full_members(state) if step.action is Action.DISARM_NOSPACE else ():
        size = mib(member.status.db_size if member.status else 0)
        remedy = f"delete keys, or {space.raise_quota_remedy(state)}; then run this command again"
        return Refusal(
            "database.full",
            member.name,
            "the alarm NOSPACE stays, since the database is still too large",
            expected=f"less than {mib(space.full_limit(member))}",
            found=size,
            remedy=remedy,
        )
    return None


def health_problem(state: ClusterState) -> str:
    """Return the first problem of the members or their data in a deep observation; empty if there is none.

    This is stricter than a quorum: every member must be healthy. The alarm NOSPACE does not count.
    """
    return next(_health_problems(state), "")


def _health_problems(state: ClusterState) -> Iterator[str]:
    if state.member_list is None:
        yield "no quorum answers"
    if unclear := list_disagreement(state):
        yield unclear.reason
    yield from (f"{info.label} has not joined as a voter" for info in state.listed if is_joining(info))
    yield from (f"{info.label} is not in the inventory" for info in state.listed if info.id not in state.by_id)
    for member in state.members:
        if member.name not in state.healthy:
            yield f"{member.name} {'cannot be asked from here' if is_blind(member.endpoint) else 'is not healthy'}"
        if member.host.error is not None:
            yield f"{member.name} cannot be read over SSH"
        if member.name in state.restarting:
            yield f"{member.name} is about to restart"
    endpoints = state.observation.endpoints.values()
    if all(isinstance(endpoint.alarms, Unknown) for endpoint in endpoints):
        yield "no member returns its alarms"
    if corrupt_alarms(endpoints):
        yield "etcd has raised a CORRUPT alarm"
    if differing := difference(suspects(state)):
        yield differing

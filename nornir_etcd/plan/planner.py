"""Turns the expected and the observed state into a plan, with the functions that a command names."""

from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.rotation import rotation_phase
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.model.unfinished import SHORT_STOPS, Unfinished, Work
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.certificates.installed import outdated_refusal
from nornir_etcd.plan.data.offline import plan_interrupted_defragmentation
from nornir_etcd.plan.deployment.edits import join_refusals
from nornir_etcd.plan.deployment.restart_method import put_back_steps
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.gate.apiservers import api_refusal
from nornir_etcd.plan.gate.steps import gate_plan
from nornir_etcd.plan.guards import UNCLEAR_CLUSTER, other_data
from nornir_etcd.plan.members.data_directory import ownership_refusals
from nornir_etcd.plan.quorum import login_refusal
from nornir_etcd.plan.step import Plan, rewritten_hosts
from nornir_etcd.plan.unfinished import unfinished_work

MANY_ROUNDS = 100
"""A limit on rounds that even seven members do not reach: a join takes four rounds, and clearing a host takes two."""


class Planner(NamedTuple):
    """The functions and rules with which a command plans. `plan` adds the gate's checks for every command.

    Attributes:
        decides: the function that plans the steps.
        needs: the facts that this function, the guards, the preflight checks and the steps need.
        continues: the unfinished work that the command finishes. Whatever must be finished later does not matter then.
        independent_of: the unfinished work beside which the command is safe. Any other work refuses it.
        repairs: the unfinished work that does not refuse the command while a member is unhealthy, because that work may
            need the repair first.
        refuses: the guards, from `plan.guards`. If any guard returns a refusal, nothing is planned.
        completes: functions that add steps and notes to a plan that is not refused. They may also refuse it.
        needs_hosts: whether a selected host that cannot be read is a reason to refuse.
        for_some_hosts: the command line to suggest if only some hosts can be read, with {} for their names; empty if
            the command cannot work on a part of a cluster.
        covers_cluster: whether all members may change, whatever is selected.
        changes_cluster: whether the command is refused if this copy's CAs are outdated.
        rounds: maximum number of plans in one run. Another plan follows if the first one only restores the
            controller's access to the cluster, or if it was one of several phases.
    """

    decides: Callable[[DesiredState, ClusterState, StoreContent], Plan]
    needs: Fact = Fact.HOST
    continues: Collection[Work] = ()
    independent_of: Collection[Work] = ()
    repairs: Collection[Work] = ()
    refuses: tuple[Callable[[DesiredState, ClusterState], Iterable[Refusal]], ...] = (other_data, *UNCLEAR_CLUSTER)
    completes: tuple[Callable[[Plan, DesiredState, ClusterState], Plan], ...] = ()
    needs_hosts: bool = True
    for_some_hosts: str = ""
    covers_cluster: bool = False
    changes_cluster: bool = True
    rounds: int = 3


def plan(planner: Planner, desired: DesiredState, observation: ClusterObservation, store: StoreContent) -> Plan:
    """Ask what is unfinished, then run a command's guards, its planner and the gate. A refused plan has no steps."""
    state = cluster_state(desired.cluster, observation)
    if planner.changes_cluster and (refusal := outdated_refusal(store, state.name, state.members[0].settings)):
        return Plan(refusals=(refusal,), final=True)
    desired = _with_scope(planner, desired)
    unfinished = unfinished_work(state, rotation_phase(desired.cluster, store, observation))
    resumes = any(found.work in SHORT_STOPS and found.work in planner.continues for found in unfinished)
    if resumes and (resumed := _plan_missing_starts(state, desired.scope)):
        return resumed
    if refusals := guard_refusals(planner, desired, state):
        return Plan(refusals=refusals, final=True)
    if waiting := _work_in_the_way(planner, unfinished, state):
        return Plan(refusals=(waiting.refusal(state.name),), final=True)
    if planner.needs_hosts and (unreadable := _unreadable_refusals(desired, state)):
        return Plan(refusals=(*unreadable, *_suggest_readable_hosts(planner, desired, state, store)))
    planned = _explain_lost_quorum(planner.decides(desired, state, store), planner, unfinished)
    return _gate_and_complete(planned, planner, desired, state)


def guard_refusals(planner: Planner, desired: DesiredState, state: ClusterState) -> tuple[Refusal, ...]:
    """Return the refusals of a command's guards. They need none of its inputs, such as the backup to restore."""
    desired = _with_scope(planner, desired)
    return tuple(refusal for guard in planner.refuses for refusal in guard(desired, state))


def _with_scope(planner: Planner, desired: DesiredState) -> DesiredState:
    if planner.covers_cluster:
        return desired._replace(scope=frozenset(member.name for member in desired.cluster.members))
    return desired


def _gate_and_complete(planned: Plan, planner: Planner, desired: DesiredState, state: ClusterState) -> Plan:
    planned = gate_plan(planned, state, desired.definitions, accept_downtime=desired.accept_downtime)
    if refusal := api_refusal(planned, desired, state):
        return Plan(refusals=(refusal,), notes=planned.notes)
    planned = _refuse_if_unable_to_start(planned, desired, state)
    for complete in planner.completes:
        if not planned.refusals:
            planned = complete(planned, desired, state)
    return planned


def _plan_missing_starts(state: ClusterState, scope: Collection[str]) -> Plan | None:
    """Plan to start the members that a defragmentation or a restart has left stopped; None if none is selected."""
    if defragmentation := plan_interrupted_defragmentation(state, scope):
        return defragmentation
    steps = put_back_steps(state, scope)
    return Plan((steps,), notes=("the next steps are planned after that",), again=True) if steps else None


def _work_in_the_way(planner: Planner, unfinished: Iterable[Unfinished], state: ClusterState) -> Unfinished | None:
    """Return the work that must be finished before a command may run; None if there is none."""
    is_degraded = len(state.healthy) < len(state.members)
    for found in unfinished:
        if found.work in planner.continues:
            return None
        if found.work not in planner.independent_of and not (is_degraded and found.work in planner.repairs):
            return found
    return None


def _explain_lost_quorum(planned: Plan, planner: Planner, unfinished: Iterable[Unfinished]) -> Plan:
    """If other work has stopped members, advise to finish it. To start them in another way could lose writes."""
    cause = next((found for found in unfinished if found.stopped and found.work not in planner.continues), None)
    if cause is None:
        return planned
    refusals = (
        replace(refusal, problem=f"{refusal.problem}: {cause.problem}", remedy=cause.fault.remedy)
        if refusal.code == "quorum.none"
        else refusal
        for refusal in planned.refusals
    )
    return planned._replace(refusals=tuple(refusals))


def _unreadable_refusals(desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Return refusals for the selected hosts that could not be read. Without a quorum, all hosts must be readable."""
    members = state.on(desired.scope) if state.phase == "live" else state.members
    errors = [member.host.unreadable for member in members if member.host.error is not None]
    return [*errors, *filter(None, map(login_refusal, state.members))]


def _suggest_readable_hosts(
    planner: Planner, desired: DesiredState, state: ClusterState, store: StoreContent
) -> list[Refusal]:
    """Return a refusal that suggests selecting only the readable hosts, if a plan for these would have steps."""
    selected = state.on(desired.scope)
    readable = sorted(member.name for member in selected if member.host.error is None)
    lost = sorted(member.name for member in selected if member.host.error is not None)
    if not readable or not lost or not planner.for_some_hosts:
        return []
    if not plan(planner, desired._replace(scope=frozenset(readable)), state.observation, store).steps:
        return []
    command = planner.for_some_hosts.format(",".join(readable))
    problem = f"{', '.join(readable)} can be changed without this host"
    return [Refusal("selection.possible", lost[0], problem, remedy=f"run `nornir-etcd {command}`")]


def _refuse_if_unable_to_start(planned: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Refuse a plan whose members could not start again, or could not read their data."""
    if refusals := tuple(join_refusals(planned, desired, state)):
        return Plan(refusals=refusals, final=True)
    definitions = {host: desired.definitions[host] for host in rewritten_hosts(planned)}
    if refusals := tuple(ownership_refusals(state, definitions)):
        return Plan(refusals=refusals, notes=planned.notes)
    return planned

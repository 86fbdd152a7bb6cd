"""Turns the expected and the observed state into a plan, with the functions that a command names."""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.deployment.edits import join_refusals
from nornir_etcd.plan.desired import Desired
from nornir_etcd.plan.gate.steps import gated
from nornir_etcd.plan.guards import UNCLEAR_CLUSTER, other_data
from nornir_etcd.plan.members.data_directory import ownership_refusals
from nornir_etcd.plan.quorum import login_refusal
from nornir_etcd.plan.step import Plan, rewritten_hosts

MANY_ROUNDS = 100
"""More plans than a cluster with seven members can need: a join takes four, clearing a host takes two."""


class Planner(NamedTuple):
    """How a command plans. The gate is always asked.

    Attributes:
        decides: returns the steps.
        resumes: returns the steps that finish what an interrupted run has left, or None. They come before all else.
        refuses: the guards, from `plan.guards`. If one has a reason, nothing is planned.
        completes: each gets a plan that may run, and returns it with further steps and notes, or refuses it.
        needs_hosts: whether a selected host that cannot be read is a reason to refuse.
        for_some_hosts: the command line for only those that can, with {} for their names; empty if it has none.
        covers_cluster: whether all members may change, whatever is selected.
        rounds: maximum number of plans in one run. Another plan follows if the first one only restores the
            controller's access to the cluster, or if it was one of several phases.
    """

    decides: Callable[[Desired, ClusterState, StoreContent], Plan]
    resumes: Callable[[Desired, ClusterState], Plan | None] | None = None
    refuses: tuple[Callable[[Desired, ClusterState], Iterable[Refusal]], ...] = (other_data, *UNCLEAR_CLUSTER)
    completes: tuple[Callable[[Plan, Desired, ClusterState], Plan], ...] = ()
    needs_hosts: bool = True
    for_some_hosts: str = ""
    covers_cluster: bool = False
    rounds: int = 3


def plan(planner: Planner, desired: Desired, observation: ClusterObservation, store: StoreContent) -> Plan:
    """Return the plan. If there are refusals, it has all reasons and no steps."""
    state = cluster_state(desired.cluster, observation)
    if planner.covers_cluster:
        desired = desired._replace(scope=frozenset(member.name for member in state.members))
    if planner.resumes and (resumed := planner.resumes(desired, state)):
        return resumed
    if refusals := tuple(refusal for guard in planner.refuses for refusal in guard(desired, state)):
        return Plan(refusals=refusals, final=True)
    if planner.needs_hosts and (unreadable := _unreadable(desired, state)):
        return Plan(refusals=(*unreadable, *_for_the_others(planner, desired, state, store)))
    planned = planner.decides(desired, state, store)
    planned = gated(planned, state, desired.definitions, accept_downtime=desired.accept_downtime)
    planned = _able_to_start(planned, desired, state)
    for complete in planner.completes:
        if not planned.refusals:
            planned = complete(planned, desired, state)
    return planned


def _unreadable(desired: Desired, state: ClusterState) -> list[Refusal]:
    """Refuse to change a host that could not be read. Without a quorum, all hosts must be readable."""
    members = state.on(desired.scope) if state.life == "live" else state.members
    errors = [member.host.unreadable for member in members if member.host.error is not None]
    return [*errors, *filter(None, map(login_refusal, state.members))]


def _for_the_others(planner: Planner, desired: Desired, state: ClusterState, store: StoreContent) -> list[Refusal]:
    """Return the command for the hosts that were read, if it works on them alone and there is something to do."""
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


def _able_to_start(planned: Plan, desired: Desired, state: ClusterState) -> Plan:
    """Refuse a plan whose members could not start again, or could not read their data."""
    if refusals := tuple(join_refusals(planned, desired, state)):
        return Plan(refusals=refusals, final=True)
    definitions = {host: desired.definitions[host] for host in rewritten_hosts(planned)}
    if refusals := tuple(ownership_refusals(state, definitions)):
        return Plan(refusals=refusals, notes=planned.notes)
    return planned

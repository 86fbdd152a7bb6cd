"""Describes to the engine what `members apply` does with a cluster whose members are all absent."""

from dataclasses import replace

from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.unfinished import ALL_WORK
from nornir_etcd.observe.apiserver import observe_leased_apiservers
from nornir_etcd.observe.clients import observe_clients
from nornir_etcd.observe.disks import observe_raft_logs
from nornir_etcd.plan import guards
from nornir_etcd.plan.members.absence import is_retired
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.retirement import LeasedApiServers, plan_retirement, silent_hosts
from nornir_etcd.report.model import ClusterReport


def retirement_command(removal: Removal) -> Command:
    """Return the `Command` that retires a cluster."""
    return Command(
        inputs=(removal,),
        hosts="with former",
        reads=(read_users, read_stored_members),
        plans=Planner(plan_retirement, independent_of=ALL_WORK, refuses=(guards.differing_lists,), needs_hosts=False),
        preflight=Preflight(without_tls=None, checks=()),
        locks=Locks(etcd=None),  # The lock in etcd would end with the members.
        adds_to_report=with_retirement,
    )


def read_users(situation: Situation) -> Situation:
    """Add the API servers and other clients that use the cluster to the inputs, if it serves."""
    state = situation.state
    if state.phase != "live":
        return situation.with_inputs(LeasedApiServers())
    leased = LeasedApiServers(observe_leased_apiservers(situation.nr, state))
    return situation.with_inputs(leased, observe_clients(situation.nr, situation.cluster))


def read_stored_members(situation: Situation) -> Situation:
    """Read the disks if no quorum answers and a member is silent. They show whether it can have a quorum at all."""
    if situation.state.phase == "live" or not silent_hosts(situation.state):
        return situation
    disks = observe_raft_logs(situation.nr, situation.cluster, situation.observation)
    return replace(situation, observation=replace(situation.observation, disks=disks))


def with_retirement(report: ClusterReport, situation: Situation) -> ClusterReport:
    """Mark the report of a cluster of which nothing is left. It has no members whose health could be reported."""
    if report.stopped or not is_retired(situation.state):
        return report
    return report.model_copy(
        update={"is_retired": True, "members": [], "certificates": [], "authority": None, "mesh": []}
    )

"""Describes to the engine what `members apply` does with a cluster whose members are all absent."""

import time
from dataclasses import replace

from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.comparison import compare_before_change
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd_client.route import disconnect
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.unfinished import ALL_WORK
from nornir_etcd.observe.apiserver import observe_leased_apiservers
from nornir_etcd.observe.clients import observe_clients
from nornir_etcd.observe.disks import observe_raft_logs
from nornir_etcd.plan import guards
from nornir_etcd.plan.clients import OtherClients, other_clients
from nornir_etcd.plan.members.absence import is_retired
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.retirement import LeasedApiServers, can_restart, plan_retirement, silent_hosts
from nornir_etcd.report.model import ClusterReport

PROBE_SECONDS = 2.0
"""Seconds after which a client must still be connected. A health check, such as a Pod's probe, has ended by then."""


def retirement_command(removal: Removal) -> Command:
    """Return the `Command` that retires a cluster."""
    return Command(
        inputs=(removal,),
        hosts="with former",
        keeps_modes=True,  # If the backup fails, each member starts again in the deploy mode that it had.
        reads=(compare_data, read_apiservers, read_clients, read_stored_members),
        plans=Planner(
            plan_retirement,
            needs=Fact.HOST | Fact.DEEP,
            independent_of=ALL_WORK,
            refuses=(guards.differing_lists,),
            needs_hosts=False,
        ),
        preflight=Preflight(without_tls=None, checks=()),
        locks=Locks(etcd=None),  # The lock in etcd would end with the members.
        adds_to_report=with_retirement,
    )


def compare_data(situation: Situation) -> Situation:
    """Compare the members' data, so that the last backup does not come from a member that differs from the others."""
    state = situation.state
    return compare_before_change(situation, is_needed=len(state.healthy) > 1) if state.phase == "live" else situation


def read_apiservers(situation: Situation) -> Situation:
    """Add the API servers that hold a lease in the cluster to the inputs, if it serves."""
    state = situation.state
    addresses = observe_leased_apiservers(situation.nr, state) if state.phase == "live" else ()
    return situation.with_inputs(LeasedApiServers(addresses))


def read_clients(situation: Situation) -> Situation:
    """Add the other clients that are connected to the members to the inputs.

    This command closes its own connections first. Their address would not identify them: another client may run on the
    same machine, or come through the same NAT or SSH server.
    """
    state = situation.state
    if all(member.is_surely_down for member in state.members):
        return situation.with_inputs(OtherClients())
    for host in situation.nr.inventory.hosts.values():
        disconnect(host)
    clients = other_clients(observe_clients(situation.nr, state), state)
    if clients.names:
        time.sleep(PROBE_SECONDS)
        later = other_clients(observe_clients(situation.nr, state), state)
        clients = later._replace(names=clients.names & later.names)
    return situation.with_inputs(clients)


def read_stored_members(situation: Situation) -> Situation:
    """Read the disks if no quorum answers, and a member is silent or stopped. They show whether there can be one."""
    state = situation.state
    if state.phase == "live" or not (silent_hosts(state) or can_restart(state)):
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

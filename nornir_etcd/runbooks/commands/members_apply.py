"""Describes `members apply` to the engine."""

from dataclasses import replace
from typing import NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.checks import SUBJECTS
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.comparison import compare_before_change, may_join
from nornir_etcd.engine.inventory import clusters_in, one_host, whole_inventory
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.unfinished import ROLLOUTS, SHORT_STOPS
from nornir_etcd.plan import guards
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions, apiserver_lines
from nornir_etcd.plan.apiserver.planner import KubeadmConfig, with_kubeadm_servers
from nornir_etcd.plan.certificates.existing import kubespray_inventory_notes
from nornir_etcd.plan.data.backup import with_backup_first
from nornir_etcd.plan.instructions.members import membership_instructions
from nornir_etcd.plan.members.apiservers import with_marks_removed
from nornir_etcd.plan.members.planner import Removal, plan_members
from nornir_etcd.plan.planner import MANY_ROUNDS, Planner
from nornir_etcd.runbooks.commands.other_tools import read_backups_if_unmanaged, read_kubeadm_if_needed
from nornir_etcd.runbooks.commands.retirement import retirement_command


class ChosenData(NamedTuple):
    """The host whose data the operator has chosen; empty if none."""

    host: str = ""


def members_apply_command(
    removal: Removal, endpoints: EndpointOptions, nr: Nornir, keep: str | Host | None, hosts: object
) -> Command:
    """Return the `Command` that describes `members apply` with these arguments."""
    kept = one_host(nr, keep, "keep")
    return Command(
        implies={"hosts": _hosts_beside(nr, kept)} if kept and hosts is None else {},
        inputs=(ChosenData(kept), removal, endpoints._replace(follows_members=True), KubeadmConfig()),
        hosts="with former",
        reads=(with_chosen_data, compare_before_repair, read_backups_if_unmanaged, read_kubeadm_if_needed),
        plans=Planner(
            needs=Fact.HOST | Fact.DEEP,
            continues={*SHORT_STOPS, "membership"},
            independent_of=ROLLOUTS,  # A member may have to be replaced before any other work can go on.
            refuses=(guards.unknown_start, *guards.UNCLEAR_CLUSTER),
            decides=plan_members,
            completes=(guards.with_other_tool_notes, with_kubeadm_servers, with_marks_removed, with_backup_first),
            needs_hosts=False,  # An unreadable host may be the host to replace.
            rounds=MANY_ROUNDS,
        ),
        locks=Locks(),
        checks=SUBJECTS,
        notes=(apiserver_lines, kubespray_inventory_notes),
        instead=membership_instructions,
        retires=retirement_command(removal),
    )


def _hosts_beside(nr: Nornir, kept: str) -> tuple[str, ...]:
    """Return the hosts of the kept host's cluster, so that a choice for one cluster repairs no other."""
    clusters, _ = clusters_in(whole_inventory(nr))
    names = (tuple(host.name for host in cluster.hosts) for cluster in clusters)
    return next(hosts for hosts in names if kept in hosts)


def with_chosen_data(situation: Situation) -> Situation:
    """Return the situation with the operator's choice in its cluster, where the planner and the gate both see it."""
    kept = situation.desired.get(ChosenData).host
    if situation.cluster.kept or kept not in {member.name for member in situation.cluster.members}:
        return situation
    return situation.expecting(replace(situation.given, kept=kept))


def compare_before_repair(situation: Situation) -> Situation:
    """Compare the members' present data before a host joins, or if the operator names hosts or allows a repair."""
    state = situation.state
    options = situation.run.options
    is_complete = len(state.healthy) == len(state.members) == len(state.voters) == len(state.listed)
    is_meant = not {member.name for member in state.members} <= situation.run.scope or options.confirmations.repair
    is_asked = is_complete and (is_meant or bool(situation.cluster.kept)) and not situation.cluster.leaving
    return compare_before_change(situation, is_needed=is_asked or may_join(situation))

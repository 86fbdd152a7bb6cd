"""Describes `members apply` to the engine."""

from nornir_etcd.checks import SUBJECTS
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.model.unfinished import ROLLOUTS, SHORT_STOPS
from nornir_etcd.plan import guards
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions, apiserver_lines
from nornir_etcd.plan.apiserver.planner import KubeadmConfig, with_kubeadm_servers
from nornir_etcd.plan.certificates.existing import kubespray_inventory_notes
from nornir_etcd.plan.data.backup import with_backup_first
from nornir_etcd.plan.instructions.members import membership_instructions
from nornir_etcd.plan.members.planner import Removal, plan_members
from nornir_etcd.plan.planner import MANY_ROUNDS, Planner
from nornir_etcd.runbooks.commands.other_tools import read_backups_if_unmanaged, read_kubeadm_servers


def members_apply_command(removal: Removal, endpoints: EndpointOptions) -> Command:
    """Return the `Command` that describes `members apply` with these arguments."""
    return Command(
        inputs=(removal, endpoints, KubeadmConfig()),
        hosts="with former",
        deep="always",
        reads=(read_backups_if_unmanaged, read_kubeadm_servers),
        plans=Planner(
            continues={*SHORT_STOPS, "membership"},
            independent_of=ROLLOUTS,  # A member may have to be replaced before any other work can go on.
            refuses=(guards.unknown_start, *guards.UNCLEAR_CLUSTER),
            decides=plan_members,
            completes=(guards.with_other_tool_notes, with_kubeadm_servers, with_backup_first),
            needs_hosts=False,  # An unreadable host may be the host to replace.
            rounds=MANY_ROUNDS,
        ),
        locks=Locks(),
        checks=SUBJECTS,
        notes=(apiserver_lines, kubespray_inventory_notes),
        instead=membership_instructions,
    )

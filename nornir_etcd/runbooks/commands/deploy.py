"""Describes `deploy` to the engine."""

from nornir_etcd.checks import SUBJECTS
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.comparison import compare_before_join
from nornir_etcd.engine.preflight import Preflight, check_ready_to_start
from nornir_etcd.model.unfinished import SHORT_STOPS
from nornir_etcd.plan import guards
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions, apiserver_lines
from nornir_etcd.plan.apiserver.planner import KubeadmConfig, with_kubeadm_servers
from nornir_etcd.plan.certificates.sharing import with_export
from nornir_etcd.plan.data.backup import with_backup_first
from nornir_etcd.plan.deploy import plan_deploy
from nornir_etcd.plan.deployment.metrics import with_kubeadm_metrics
from nornir_etcd.plan.instructions.deployment import flag_instructions
from nornir_etcd.plan.members.apiservers import with_marks_removed
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.planner import MANY_ROUNDS, Planner
from nornir_etcd.runbooks.commands.apiservers import offer_all_members
from nornir_etcd.runbooks.commands.other_tools import read_backups_if_unmanaged, read_kubeadm_if_needed
from nornir_etcd.runbooks.commands.shared_cas import read_shared_cas


def deploy_command(*, update_kubeadm_config: bool, update_apiserver: bool | None) -> Command:
    """Return the `Command` that describes `deploy` with these arguments."""
    endpoints = EndpointOptions(update_apiserver, follows_members=True)
    return Command(
        inputs=(KubeadmConfig(gets_metrics=update_kubeadm_config), endpoints, Removal()),
        reads=(compare_before_join, read_backups_if_unmanaged, read_kubeadm_if_needed, read_shared_cas),
        plans=Planner(
            continues={*SHORT_STOPS, "membership", "move"},
            independent_of={"rotation", "apiservers"},
            repairs={"upgrade"},
            refuses=(guards.uneditable_settings, *guards.UNCLEAR_CLUSTER),
            decides=plan_deploy,
            completes=(
                guards.with_other_tool_notes,
                with_kubeadm_servers,
                with_kubeadm_metrics,
                with_marks_removed,
                with_backup_first,
                with_export,
            ),
            for_some_hosts="deploy --hosts {}",
            rounds=MANY_ROUNDS,
        ),
        preflight=Preflight(checks=(check_ready_to_start,)),
        asks=(offer_all_members,),
        locks=Locks(),
        checks=SUBJECTS,
        notes=(apiserver_lines,),
        instead=flag_instructions,
    )

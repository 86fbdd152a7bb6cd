"""The readings that several commands need in clusters that another tool, such as kubeadm, has built."""

from nornir_etcd.apply.kubeadm_config import observe_kubeadm_config
from nornir_etcd.engine.lineage import read_backup_times
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.plan.apiserver.endpoints import hosts_to_update
from nornir_etcd.plan.apiserver.planner import KubeadmConfig, config_host
from nornir_etcd.plan.apiserver.reliance import apiserver_on
from nornir_etcd.plan.data.backup_reason import OwnBackups
from nornir_etcd.plan.deployment.metrics import changes_metrics


def read_backups_if_unmanaged(situation: Situation) -> Situation:
    """Read the times of the backups if another tool built the cluster, because a change then needs a recent backup.

    Raises:
        BackupError: the backup store cannot be read.
    """
    if situation.cluster.managed or not situation.cluster.declared:
        return situation
    return situation.with_inputs(OwnBackups(read_backup_times(situation.state, situation.run.stores)))


def read_kubeadm_if_needed(situation: Situation) -> Situation:
    """Read kubeadm's configuration if the API servers' endpoints or the metrics' address in it may have to change."""
    desired = situation.desired
    state = situation.state
    config = desired.get(KubeadmConfig)
    is_kubeadms = state.members[0].settings.etcd_preset == "kubeadm"
    # kubeadm may also have built the API servers alone, with this cluster as an external etcd.
    has_apiserver = any(isinstance(apiserver_on(host), ApiServer) for host in state.apiserver_hosts)
    differs = {member.entry for member in state.members} != set(state.voters)
    follows = state.member_list is not None and hosts_to_update(desired, state, changes_members=differs)
    for_servers = (config.gets_servers or follows) and (is_kubeadms or has_apiserver)
    for_metrics = is_kubeadms and (config.gets_metrics or changes_metrics(desired, state))
    return read_kubeadm_config(situation) if (for_servers or for_metrics) and situation.cluster.declared else situation


def read_kubeadm_config(situation: Situation) -> Situation:
    """Read the ConfigMap kubeadm-config, and return the situation with its text in the input `KubeadmConfig`."""
    text = observe_kubeadm_config(situation.nr, situation.cluster, config_host(situation.state))
    return situation.with_inputs(situation.desired.get(KubeadmConfig)._replace(text=text))

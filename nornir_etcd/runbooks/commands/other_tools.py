"""The readings that several commands need in clusters that another tool, such as kubeadm, has built."""

from nornir_etcd.apply.kubeadm_config import observe_kubeadm_config
from nornir_etcd.engine.lineage import read_backup_times
from nornir_etcd.engine.situation import Situation
from nornir_etcd.plan.apiserver.endpoints import hosts_to_update
from nornir_etcd.plan.apiserver.planner import KubeadmConfig, config_host
from nornir_etcd.plan.data.backup_reason import OwnBackups


def read_backups_if_unmanaged(situation: Situation) -> Situation:
    """Read the times of the backups if another tool built the cluster, because a change then needs a recent backup.

    Raises:
        BackupError: the backup store cannot be read.
    """
    if situation.cluster.managed or not situation.cluster.declared:
        return situation
    return situation.with_inputs(OwnBackups(read_backup_times(situation.state, situation.run.stores)))


def read_kubeadm_servers(situation: Situation) -> Situation:
    """Read kubeadm's configuration if the API servers' etcd endpoints in it may have to be updated."""
    cluster = situation.cluster
    is_kubeadms = cluster.members[0].settings.etcd_preset == "kubeadm"
    is_requested = situation.desired.get(KubeadmConfig).gets_servers
    may_change = is_requested or (is_kubeadms and hosts_to_update(situation.desired, situation.state))
    return read_kubeadm_config(situation) if may_change and cluster.declared and not cluster.managed else situation


def read_kubeadm_metrics(situation: Situation) -> Situation:
    """Read kubeadm's configuration if the address of the metrics is to be written into it."""
    is_kubeadms = situation.cluster.members[0].settings.etcd_preset == "kubeadm"
    is_requested = situation.desired.get(KubeadmConfig).gets_metrics
    return read_kubeadm_config(situation) if is_requested and is_kubeadms and situation.cluster.declared else situation


def read_kubeadm_config(situation: Situation) -> Situation:
    """Read the ConfigMap kubeadm-config, and return the situation with its text in the input `KubeadmConfig`."""
    text = observe_kubeadm_config(situation.nr, situation.cluster, config_host(situation.state))
    return situation.with_inputs(situation.desired.get(KubeadmConfig)._replace(text=text))

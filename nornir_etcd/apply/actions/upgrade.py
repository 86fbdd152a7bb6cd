"""The actions for upgrades."""

from functools import partial

from nornir.core.task import Result, Task

from nornir_etcd.apply.actions.work import StepWork, carries_out
from nornir_etcd.apply.deployment.write import roll_back_member
from nornir_etcd.apply.kubeadm_config import update_kubeadm_config, update_kubeadm_metrics
from nornir_etcd.apply.upgrade.member import await_version, enable_downgrade, upgrade_member
from nornir_etcd.apply.upgrade.rehearsal import rehearse_upgrade
from nornir_etcd.plan.actions import Action

_rehearses = partial(
    carries_out,
    needs="the member answers, and its host has the image and space for a copy of its data",
    proof="the new release runs on the copy, without a network, and has applied all committed entries",
    undo="none needed: the data itself is only read, and the copy is removed",
)


@_rehearses(Action.REHEARSE_UPGRADE)
def _rehearse_upgrade(task: Task, work: StepWork) -> Result:
    """Start the new release on a copy of the member's data, without a network. The member keeps running."""
    return rehearse_upgrade(task, work.cluster, work.observation, planned=work.definition)


@_rehearses(Action.REHEARSE_AGAIN)
def _rehearse_again(task: Task, work: StepWork) -> Result:
    """Repeat the upgrade rehearsal just before the member restarts."""
    return _rehearse_upgrade(task, work)


@carries_out(
    Action.UPGRADE_MEMBER,
    needs="a new check shows that the other voters are a quorum",
    proof="etcd runs the expected image, and the member answers a linearizable read as that release",
    undo="write the former manifest or unit again; the diff shows its text",
)
def _upgrade_member(task: Task, work: StepWork) -> Result:
    """Restart the member with another release."""
    return upgrade_member(task, work.cluster, work.observation, planned=work.definition)


@carries_out(
    Action.FINISH_UPGRADE,
    needs="the manifest or unit is the expected one",
    proof="etcd runs the expected image, and the member answers a linearizable read as that release",
    undo="write the former manifest or unit again, which is kept beside it",
)
def _finish_upgrade(task: Task, work: StepWork) -> Result:
    """Wait until a member whose definition was already changed runs the new release and answers a linearizable read."""
    return await_version(task, work.cluster, work.observation)


@carries_out(
    Action.ROLL_BACK_MEMBER,
    needs="the cluster still speaks the former release's protocol, and has the member where it was",
    proof="etcd runs with the former manifest or unit, and the member answers a linearizable read",
    undo="run the same command again",
)
def _roll_back_member(task: Task, work: StepWork) -> Result:
    """Restart the member with its previous manifest or unit."""
    return roll_back_member(task, work.cluster, work.observation)


@carries_out(
    Action.ENABLE_DOWNGRADE,
    needs="etcd validates it",
    proof="the member reports a storage version that the expected release can read",
    undo="cancel it, as long as no member has gone back: etcdctl downgrade cancel",
)
def _enable_downgrade(task: Task, work: StepWork) -> Result:
    """Prepare the cluster for an older minor version."""
    return enable_downgrade(task, work.cluster)


@carries_out(
    Action.UPDATE_KUBEADM_CONFIG,
    needs="every member runs the new version",
    proof="the API server has accepted the ConfigMap",
    undo="set etcd.local.imageTag in the ConfigMap kubeadm-config to its former value, or remove it",
)
def _update_kubeadm_config(task: Task, work: StepWork) -> Result:
    """Write the new image tag into the ConfigMap kubeadm-config."""
    return update_kubeadm_config(task, work.cluster)


@carries_out(
    Action.UPDATE_KUBEADM_METRICS,
    needs="etcd_metrics_address is the same on all members, and is no address of a single host",
    proof="the API server has accepted the ConfigMap",
    undo="remove listen-metrics-urls from etcd.local.extraArgs in the ConfigMap kubeadm-config",
)
def _update_kubeadm_metrics(task: Task, work: StepWork) -> Result:
    """Write the address of the metrics into the ConfigMap kubeadm-config."""
    return update_kubeadm_metrics(task, work.cluster)

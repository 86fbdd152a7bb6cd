"""The actions for API servers."""

from functools import partial

from nornir.core.task import Result, Task

from nornir_etcd.apply.actions.work import StepWork, carries_out
from nornir_etcd.apply.apiserver.configure import place_apiserver_files, replace_etcd_servers, write_apiserver_manifest
from nornir_etcd.apply.kubeadm_config import update_kubeadm_servers
from nornir_etcd.apply.task_host import write_to_host
from nornir_etcd.model.paths import MANIFEST_MODE
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.ssh.push import RunScript, WriteFile
from nornir_etcd.util.shell_scripts import shell_call


@carries_out(
    Action.PLACE_APISERVER_FILES,
    needs="the host runs an API server",
    proof="the files are read again and are those of the controller's folder",
    undo="place the former files again; an API server reads its certificate at every connection",
)
def _place_apiserver_files(task: Task, work: StepWork) -> Result:
    """Copy the API server's client certificate to the host."""
    return place_apiserver_files(task, work.cluster, work.observation)


_restarts_apiserver = partial(
    carries_out,
    needs="what its new flags name is there: files that are mounted, and members that are live voters",
    proof="a new container runs, and reports that it is ready, if it can be asked",
    undo="write the former manifest again, which is kept in the folder above",
)


@_restarts_apiserver(Action.REPLACE_APISERVER)
def _replace_apiserver(task: Task, work: StepWork) -> Result:
    """Restart the API server with other certificate files in its manifest."""
    return write_apiserver_manifest(task, work.cluster)


@_restarts_apiserver(Action.REPLACE_ETCD_SERVERS)
def _replace_etcd_servers(task: Task, work: StepWork) -> Result:
    """Restart the API server with other etcd endpoints in its manifest."""
    all_members = work.desired.get(EndpointOptions).all_members
    members = work.step.members or None
    return replace_etcd_servers(task, work.cluster, work.observation, all_members=all_members, members=members)


@carries_out(
    Action.MARK_APISERVER,
    needs="the members change next",
    proof="the file was written",
    undo="remove the file; nothing but nornir-etcd reads it",
)
def _mark_apiserver(task: Task, work: StepWork) -> Result:
    """Create the empty file which shows that the API server's endpoints have yet to follow the members."""
    write_to_host(task, [WriteFile(work.member.paths.apiserver_mark, b"", MANIFEST_MODE)])
    return Result(task.host, changed=True)


@carries_out(
    Action.UNMARK_APISERVER,
    needs="the API server's endpoints are updated, or are to stay as they are",
    proof="the file was removed",
    undo="none needed: `nornir-etcd members apply --update-apiserver` updates endpoints without it",
)
def _unmark_apiserver(task: Task, work: StepWork) -> Result:
    """Remove the file that `mark-apiserver` has created."""
    write_to_host(task, [RunScript(shell_call("rm", "-f", work.member.paths.apiserver_mark))])
    return Result(task.host, changed=True)


@carries_out(
    Action.UPDATE_KUBEADM_SERVERS,
    needs="the members in the inventory are live voters",
    proof="the API server has accepted the ConfigMap",
    undo="revert the step's diff in the ConfigMap kubeadm-config",
)
def _update_kubeadm_servers(task: Task, work: StepWork) -> Result:
    """Write the members into the ConfigMap kubeadm-config, as the endpoints of API servers."""
    return update_kubeadm_servers(task, work.cluster)

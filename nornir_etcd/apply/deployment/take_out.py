"""Restarts a static Pod by moving its manifest out of the kubelet's folder until the Pod has stopped.

`plan.deployment.restart_method` decides when this method is used.
"""

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.await_member import await_container, await_member
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS
from nornir_etcd.deployment.modes import deploy_mode_of
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import Layout, layout
from nornir_etcd.model.state import quorum_member_list
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import PLACING, load_scripts

STOP_SECONDS = 60
"""Time for a Pod to stop: a kubelet reads its folder at least every 20 s, and the Pod's grace period is 30 s."""


def next_manifest_path(paths: Layout) -> str:
    """Return the path at which `restart_taken_out` expects the new manifest."""
    return f"{paths.staging}/etcd.yaml.next"


def restart_taken_out(task: Task, member: Member) -> None:
    """Move the member's manifest away, wait until its Pod has stopped, and then install the new manifest.

    One script does it all, and needs the controller only to start: see ssh/finally.sh. If the host loses its power
    meanwhile, the next run puts the manifest back.

    Raises:
        RemoteError: the host could not be changed.
    """
    settings = member.settings
    files = _manifest_paths(member)
    seconds = min(STOP_SECONDS, settings.etcd_start_timeout)
    pause = settings.etcd_restart_pause_ms / 1000
    scripts = {"await_stop": deploy_mode_of(settings).runtime.await_stop(seconds), "put_back": _put_back_script(member)}
    parts = (*PLACING, "ssh/finally.sh", "plan/stop_start/end_watches.sh", "apply/deployment/take_out.sh")
    script = load_scripts(*parts, work="restart", pause=f"{pause:g}", port=member.client_port, **files, **scripts)
    deadline = seconds + pause + PUSH_DEADLINE_SECONDS
    run_script(task.host, task.nornir.config, script, deadline=deadline, purpose="restart etcd")


def put_manifest_back(task: Task, cluster: Cluster, observation: ClusterObservation) -> Result:
    """Bring back a manifest that an interrupted restart has moved away, and wait until the member answers.

    Without a quorum the member cannot answer, so this only waits for its container.
    """
    member = cluster.member(task.host.name)
    run_script(
        task.host, task.nornir.config, _put_back_script(member), deadline=PUSH_DEADLINE_SECONDS, purpose="restart etcd"
    )
    if quorum_member_list(observation):
        task.run(task=await_member, cluster=cluster)
    else:
        await_container(task, member, ())
    return Result(task.host, changed=True, diff="- {out}\n+ {manifest}\n".format_map(_manifest_paths(member)))


def _manifest_paths(member: Member) -> dict[str, str]:
    paths = layout(member.settings)
    return {"manifest": paths.definition, "next": next_manifest_path(paths), "out": paths.taken_out}


def _put_back_script(member: Member) -> str:
    return load_scripts("plan/stop_start/put_back.sh", **_manifest_paths(member))

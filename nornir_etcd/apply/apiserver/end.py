"""Ends an API server without waiting for its watches.

After SIGTERM, an API server closes its port and answers the requests in flight. Then it waits up to 60 s for watches,
which never end. That wait serves no client, so it is killed once its port is closed.

A restore or recovery does this to every API server. A restart of a member does it if the API server uses no other
member: `plan.deployment.restart_method` decides that.
"""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from nornir.core.task import Task

from nornir_etcd.apply.apiserver.pod import ApiServerPod, await_ready, read_pod
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.identity import STATIC_PODS
from nornir_etcd.exceptions import CommandFailed, CommandMissing, NornirEtcdError, StepFailed
from nornir_etcd.model.apiserver import CONTAINER, parse_apiserver
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.deployment.restart_method import restart_method
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

logger = logging.getLogger(__name__)

DRAIN_SECONDS = 120
"""Time for an API server to close its port. With --shutdown-delay-duration, it keeps serving for up to about 70 s."""
GRACE_SECONDS = 30
"""A Pod's default terminationGracePeriodSeconds. After that time, the kubelet kills the API server itself."""
NOTICE_SECONDS = 2
"""Time for the kubelet to notice that a manifest is gone. It watches the folder, so it needs only a moment."""
CONTROLLERS = ("kube-controller-manager", "kube-scheduler")
"""The static Pods that act on a cache of the API server's objects. They exit by themselves after 10 s without it, but a
restore can be quicker. They would then act on the restored objects with a cache of the replaced ones."""


@contextmanager
def prepare_restart(task: Task, cluster: Cluster, observation: ClusterObservation | None) -> Iterator[bool]:
    """Prepare the restart of the host's member, and yield whether to stop its Pod by moving the manifest away.

    The caller's block writes the manifest and waits for the member. If the host's API server uses no other member, the
    API server is stopped before the block. After the block, this waits until the API server is ready again.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: a new observation of the whole cluster. If None, nothing is prepared.

    Raises:
        StepFailed: the API server did not start again.
        RemoteError: the host could not be read or changed.
    """
    if observation is None:
        yield False
        return
    name = task.host.name
    state = cluster_state(cluster, observation)
    method = restart_method(state.member(name), state)
    pod = None
    if method == "end-apiserver" and name in observation.possible_apiservers:
        with suppress(StepFailed):  # If the API server's manifest is unreadable, the restart only takes longer.
            pod = read_pod(task, cluster)
    if pod is None or not pod.containers or not _terminate_apiserver(pod):
        yield method == "take-out"
        return
    try:
        yield False
    finally:
        # The kubelet starts the successor as soon as this container has ended. If it were killed earlier, the successor
        # would open its port without etcd, and the kubelet's call would hang again.
        with suppress(NornirEtcdError):
            _kill(task, pod.member, [pod.containers[0].id])
    await_ready(pod, parse_apiserver(pod.text), pod.containers, "the restarted member")


def _terminate_apiserver(pod: ApiServerPod) -> bool:
    """Send SIGTERM to the API server, and wait for its requests in flight. Return whether the signal was sent."""
    task = pod.task
    port = parse_apiserver(pod.text).port
    terminate = runtime(pod.member.settings.container_runtime).kill(pod.containers[0].id, "SIGTERM")
    script = f"{_drain_function(port, DRAIN_SECONDS)}\n{terminate} || exit\ndrain || :"
    try:
        deadline = DRAIN_SECONDS + PUSH_DEADLINE_SECONDS
        run_script(task.host, task.nornir.config, script, deadline=deadline, purpose="stop the API server")
    except (CommandFailed, CommandMissing) as error:  # The member's restart still works, but takes longer.
        logger.warning("%s", error)
        return False
    return True


def kill_stopping_apiserver(task: Task, member: Member, port: int, *, has_etcd: bool) -> None:
    """Kill the API server whose manifest was just moved away, once it serves nobody, and the host's `CONTROLLERS`.

    A closed port shows that the kubelet is stopping the Pod, and so will not restart its container. If the port stays
    open, for example because the kubelet is down, the API server is left alone: nothing might start it again.

    The kubelet restarts the controllers. Nothing is proven here: the caller must still wait until the Pod has stopped.

    Args:
        task: the Nornir task.
        member: the host's member.
        port: the API server's port on the host.
        has_etcd: whether it has a member that serves. If not, it is killed even with an open port: it serves nobody,
            and would first wait for etcd, to remove its own lease.

    Raises:
        RemoteError: the host could not be reached.
    """
    seconds = min(GRACE_SECONDS, member.settings.etcd_start_timeout) if has_etcd else NOTICE_SECONDS
    # The containers are listed last, because the kubelet may have replaced one since the host was observed.
    lines = (
        load_scripts(STATIC_PODS, runtime(member.settings.container_runtime).functions),
        _drain_function(port, seconds),
        "drain || exit 0" if has_etcd else "drain",
        *(shell_call("ids", name) for name in (CONTAINER, *CONTROLLERS)),
    )
    deadline = seconds + PUSH_DEADLINE_SECONDS
    listed = run_script(
        task.host, task.nornir.config, "\n".join(lines), deadline=deadline, check=False, purpose="stop the API server"
    )
    if containers := listed.stdout.decode(errors="replace").split():
        _kill(task, member, containers)


def _drain_function(port: int, seconds: int) -> str:
    return load_scripts("ssh/uptime.sh", "apply/apiserver/end.sh", port=f"{port:04X}", seconds=seconds)


def _kill(task: Task, member: Member, containers: Sequence[str]) -> None:
    """Send SIGKILL to these containers. It is no error if one has already exited."""
    script = "\n".join(map(runtime(member.settings.container_runtime).kill, containers))
    config = task.nornir.config
    run_script(task.host, config, script, deadline=PUSH_DEADLINE_SECONDS, check=False, purpose="stop the API server")

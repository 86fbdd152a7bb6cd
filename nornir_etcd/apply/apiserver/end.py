"""Stops an API server before the only etcd member that it uses is restarted.

`plan.deployment.restart_method` decides when that is needed.
"""

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from nornir.core.task import Task

from nornir_etcd.apply.apiserver.pod import ApiServerPod, await_ready, read_pod
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.exceptions import CommandFailed, CommandMissing, NornirEtcdError, StepFailed
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.deployment.restart_method import restart_method
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts

logger = logging.getLogger(__name__)

DRAIN_SECONDS = 120
"""Time for an API server to close its port. With --shutdown-delay-duration, it keeps serving for up to about 70 s."""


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
        # After SIGTERM, the API server waits up to 60 s for open watches, and the kubelet starts its successor only
        # after that. If it were killed earlier, the successor would open its port without etcd, and the kubelet's call
        # would hang again. Moving the API server's manifest away is no quicker: it then takes 30 s to stop.
        with suppress(NornirEtcdError):
            kill = runtime(pod.member.settings.container_runtime).kill(pod.containers[0].id)
            run_script(
                task.host, task.nornir.config, kill, deadline=PUSH_DEADLINE_SECONDS, purpose="stop the API server"
            )
    await_ready(pod, parse_apiserver(pod.text), pod.containers, "the restarted member")


def _terminate_apiserver(pod: ApiServerPod) -> bool:
    """Send SIGTERM to the API server, and wait for its requests in flight. Return whether the signal was sent."""
    task = pod.task
    port = parse_apiserver(pod.text).port
    terminate = runtime(pod.member.settings.container_runtime).kill(pod.containers[0].id, "SIGTERM")
    script = load_scripts(
        "ssh/uptime.sh", "apply/apiserver/end.sh", terminate=terminate, port=f"{port:04X}", seconds=DRAIN_SECONDS
    )
    try:
        deadline = DRAIN_SECONDS + PUSH_DEADLINE_SECONDS
        run_script(task.host, task.nornir.config, script, deadline=deadline, purpose="stop the API server")
    except (CommandFailed, CommandMissing) as error:  # The member's restart still works, but takes longer.
        logger.warning("%s", error)
        return False
    return True

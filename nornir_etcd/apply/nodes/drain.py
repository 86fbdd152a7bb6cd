"""Cordons a node, evicts its Pods, and uncordons it. Each function reads the node first, so it is safe to repeat."""

import math
import time
from collections.abc import Callable

from nornir_etcd.apply.nodes.client import NodeClient
from nornir_etcd.apply.nodes.marker import write_marker
from nornir_etcd.apply.task_host import poll_until_ok
from nornir_etcd.exceptions import RemoteError, StepFailed
from nornir_etcd.model.node import KubernetesNode, NodePod
from nornir_etcd.plan.drain import DrainOptions, why_not_back, why_not_drained

RETRY_SECONDS = 30.0
"""How long a failed request is repeated. A load balancer may still send requests to an API server that is down."""
_EVICT_SECONDS = 15
"""The time limit of one `kubectl drain`. It is short, so that evictions end soon after Ctrl-C or a killed run."""
_PAUSE_SECONDS = 2.0


def retry[Result](request: Callable[[], Result], seconds: float = RETRY_SECONDS) -> Result:
    """Call a function until it raises no `RemoteError`, for at most `seconds`."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return request()
        except RemoteError:
            if time.monotonic() >= deadline:
                raise
        time.sleep(_PAUSE_SECONDS)


def read_node_and_pods(client: NodeClient) -> tuple[KubernetesNode, list[NodePod]]:
    """Return the node, and the Pods that must leave it."""
    return retry(lambda: (client.read(), client.pods()))


def cordon(client: NodeClient, runbook: str) -> None:
    """Cordon the node in the name of a runbook, unless it is cordoned already."""
    node = client.read()
    if not node.is_cordoned:
        write_marker(client.nr, client.host, runbook)
        client.patch(node, is_cordoned=True, annotation=runbook)


def uncordon(client: NodeClient, runbook: str) -> None:
    """Remove a runbook's annotation from the node, and the cordon too if that runbook has set it."""
    node = client.read()
    if node.annotated_by == runbook:
        client.patch(node, is_cordoned=node.is_cordoned and not node.is_cordoned_by(runbook), annotation=None)


def evict_pods(client: NodeClient, options: DrainOptions, must_stop: Callable[[], bool]) -> list[NodePod] | None:
    """Evict the Pods of a cordoned node, and return them when they are gone; None if `must_stop` has ended the wait.

    It does not wait for their replacements on the same node, because a Pod that tolerates the cordon always returns.

    Raises:
        StepFailed: a Pod is still there after the timeout, or somebody has uncordoned the node.
    """
    deadline = time.monotonic() + options.timeout
    node, pods = read_node_and_pods(client)
    uids = {pod.uid for pod in pods}
    remaining = pods
    while remaining and node.is_cordoned:
        if must_stop():
            return None
        seconds = max(1, math.ceil(min(_EVICT_SECONDS, deadline - time.monotonic())))
        error = client.evict(options, seconds)
        if error:
            time.sleep(_PAUSE_SECONDS)
        node, present = read_node_and_pods(client)
        remaining = [pod for pod in present if pod.uid in uids]
        if remaining and time.monotonic() >= deadline:
            reason, remedy = why_not_drained(remaining, retry(client.budgets), error)
            problem = f"node {node.name} was not drained within {options.timeout:g} s"
            raise StepFailed(problem, host=client.host, found=reason, remedy=remedy)
    if not node.is_cordoned:
        problem = f"somebody has uncordoned node {node.name} during the drain"
        raise StepFailed(problem, host=client.host, remedy="find out who else works on it")
    return pods


def await_node(client: NodeClient, seconds: float) -> None:
    """Wait until the node can take Pods.

    Raises:
        StepFailed: it cannot after `seconds`.
    """
    boot_id = client.identity.boot_id
    if problem := poll_until_ok(lambda: why_not_back(retry(client.read), boot_id), seconds, _PAUSE_SECONDS):
        remedy = "check `journalctl -u kubelet` on the host"
        raise StepFailed(f"not back in service after {seconds:g} s", host=client.host, found=problem, remedy=remedy)

"""Decides which Kubernetes node a host is, which Pods must leave it, what keeps them there, and when it is back."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.node import DisruptionBudget, KubernetesNode, MachineIdentity, NodePod
from nornir_etcd.model.refusal import Refusal

_MIN_SHARED_FACTS = 2
_MAX_LISTED = 3


class DrainOptions(NamedTuple):
    """The arguments of `Member.drain`."""

    timeout: float
    delete_emptydir_data: bool = False
    delete_bare_pods: bool = False


def matching_nodes(host: MachineIdentity, nodes: Mapping[str, MachineIdentity]) -> list[str]:
    """Return the names of the nodes that share the most facts with a host, and at least two.

    A node may have any name, and no single fact is proof: cloned machines share a machine ID, containers share a boot
    ID, and a virtual address moves between hosts.
    """
    shared = {name: _count_shared_facts(host, node) for name, node in nodes.items()}
    most = max([_MIN_SHARED_FACTS, *shared.values()])
    return sorted(name for name, count in shared.items() if count == most)


def _count_shared_facts(host: MachineIdentity, node: MachineIdentity) -> int:
    has_machine_id = bool(host.machine_id) and host.machine_id == node.machine_id
    has_boot_id = bool(host.boot_id) and host.boot_id == node.boot_id
    has_address = not host.addresses.isdisjoint(node.addresses)
    return sum((has_machine_id, has_boot_id, has_address))


def pods_to_evict(pods: Sequence[NodePod]) -> list[NodePod]:
    """Return the Pods that a drain waits for. Static Pods and those of DaemonSets belong to their node, and stay."""
    return [pod for pod in pods if not (pod.is_static or pod.is_finished or pod.controller == "DaemonSet")]


def loss_refusals(host: str, pods: Sequence[NodePod], options: DrainOptions) -> Iterator[Refusal]:
    """Yield a refusal for each kind of loss that evicting these Pods would cause, unless the options accept it."""
    running = [pod for pod in pods if not pod.is_terminating]
    bare = [str(pod) for pod in running if not pod.controller]
    if bare and not options.delete_bare_pods:
        problem = f"not drained: no controller would replace {_first_few(bare, ', ')}"
        remedy = f"pass {argument('delete_bare_pods', '=True')} to delete such Pods"
        yield Refusal("drain.bare_pod", host, problem, remedy=remedy)
    with_data = [str(pod) for pod in running if pod.has_empty_dir]
    if with_data and not options.delete_emptydir_data:
        problem = f"not drained: {_first_few(with_data, ', ')} would lose the data in an emptyDir volume"
        remedy = f"pass {argument('delete_emptydir_data', '=True')} to confirm"
        yield Refusal("drain.empty_dir", host, problem, remedy=remedy)


def budget_obstacles(pods: Sequence[NodePod], budgets: Sequence[DisruptionBudget]) -> str:
    """Return which budgets now forbid evicting which of these Pods; empty if none does."""
    obstacles = (_budget_obstacle(pod, budgets) for pod in pods if not pod.is_terminating)
    return _first_few(list(filter(None, obstacles)), "; ")


def _budget_obstacle(pod: NodePod, budgets: Sequence[DisruptionBudget]) -> str:
    covering = [budget for budget in budgets if budget.covers(pod)]
    if len(covering) > 1:
        names = ", ".join(budget.name for budget in covering)
        return f"Kubernetes cannot evict Pod {pod}, because it has several disruption budgets ({names})"
    if not covering or covering[0].allowed > 0:
        return ""
    (budget,) = covering
    return f"the disruption budget {budget.name} protects Pod {pod} ({budget.healthy} healthy, {budget.needed} needed)"


def why_not_drained(pods: Sequence[NodePod], budgets: Sequence[DisruptionBudget], error: str) -> tuple[str, str]:
    """Return why these Pods are still on their node, and the remedy. `error` is kubectl's last error."""
    if obstacles := budget_obstacles(pods, budgets):
        return obstacles, "add healthy replicas or change the budget"
    if running := [str(pod) for pod in pods if not pod.is_terminating]:
        return f"failed to evict {_first_few(running, ', ')}: {error}", "remove the cause"
    names = _first_few([str(pod) for pod in pods], ", ")
    return f"still terminating: {names}", "check finalizers and the kubelet, or raise the drain's timeout"


def why_not_back(node: KubernetesNode, boot_id: str) -> str:
    """Return why a node cannot take Pods yet; empty if it can. `boot_id` is the present one of its host.

    After a quick reboot, a node still has the Ready condition that its kubelet reported before it.
    """
    if node.boot_id != boot_id:
        return f"the kubelet of node {node.name} has not reported since the reboot"
    return "" if node.is_ready else f"node {node.name} is not Ready"


def _first_few(texts: Sequence[str], separator: str) -> str:
    listed = separator.join(texts[:_MAX_LISTED])
    omitted = len(texts) - _MAX_LISTED
    return f"{listed}{separator}and {omitted} more" if omitted > 0 else listed

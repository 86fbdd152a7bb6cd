"""A Kubernetes node, its Pods and their disruption budgets, as far as a drain needs them.

The parsers take objects of the Kubernetes API. They keep nothing of a Pod's containers, whose variables may be secret.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

CORDON_ANNOTATION = "nornir-etcd/cordoned-by"
"""The annotation that names the runbook which has cordoned a node. One request writes it and the cordon."""
FIELD_MANAGER = "nornir-etcd-drain"
"""The name under which the API server records our cordon in the node's managedFields."""
_MIRROR_ANNOTATION = "kubernetes.io/config.mirror"


class MachineIdentity(NamedTuple):
    """The facts that both a host and its kubelet report about their machine."""

    machine_id: str
    boot_id: str
    addresses: frozenset[str]


class KubernetesNode(NamedTuple):
    """The state of a node."""

    name: str
    resource_version: str
    boot_id: str
    is_ready: bool
    is_cordoned: bool
    annotated_by: str  # the runbook in `CORDON_ANNOTATION`; empty if the node has none
    cordon_managers: frozenset[str]  # the field managers of spec.unschedulable

    def is_cordoned_by(self, runbook: str) -> bool:
        """Whether the present cordon is this runbook's.

        The annotation alone is no proof: it outlasts `kubectl uncordon`, and somebody's later `kubectl cordon`.
        """
        return self.is_cordoned and self.annotated_by == runbook and self.cordon_managers <= {FIELD_MANAGER}


class NodePod(NamedTuple):
    """A Pod on a node."""

    namespace: str
    name: str
    uid: str
    labels: Mapping[str, str]
    controller: str  # the kind of its controller, after its API version unless that is apps/v1; empty for a bare Pod
    is_static: bool = False
    is_finished: bool = False
    is_terminating: bool = False
    has_empty_dir: bool = False

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


class LabelRequirement(NamedTuple):
    """One condition of a label selector."""

    key: str
    operator: str
    values: tuple[str, ...]

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Whether these labels meet the condition."""
        if self.operator in {"Exists", "DoesNotExist"}:
            return (self.key in labels) == (self.operator == "Exists")
        return (labels.get(self.key) in self.values) == (self.operator == "In")


class DisruptionBudget(NamedTuple):
    """A PodDisruptionBudget."""

    namespace: str
    name: str
    selector: tuple[LabelRequirement, ...] | None  # None selects no Pod, and an empty selector all of the namespace
    allowed: int
    healthy: int
    needed: int

    def covers(self, pod: NodePod) -> bool:
        """Whether the budget applies to a Pod."""
        if self.selector is None or pod.namespace != self.namespace:
            return False
        return all(requirement.matches(pod.labels) for requirement in self.selector)


def parse_answer[Parsed](text: str, parse: Callable[[Any], Parsed]) -> Parsed:
    """Read JSON with one of this module's parsers.

    Raises:
        ValueError: the text is not such an object.
    """
    try:
        return parse(json.loads(text))
    except (LookupError, TypeError, AttributeError, OverflowError, RecursionError) as error:
        raise ValueError("a field is missing or has another type") from error


def parse_node(body: Any) -> KubernetesNode:
    """Parse a Node."""
    metadata = body["metadata"]
    status = body["status"]
    conditions = {condition["type"]: condition["status"] for condition in status.get("conditions", ())}
    managers = (
        entry.get("manager", "")
        for entry in metadata.get("managedFields", ())
        if "f:unschedulable" in entry.get("fieldsV1", {}).get("f:spec", {})
    )
    return KubernetesNode(
        name=metadata["name"],
        resource_version=metadata["resourceVersion"],
        boot_id=status["nodeInfo"]["bootID"],
        is_ready=conditions.get("Ready") == "True",
        is_cordoned=bool(body["spec"].get("unschedulable")),
        annotated_by=metadata.get("annotations", {}).get(CORDON_ANNOTATION, ""),
        cordon_managers=frozenset(managers),
    )


def parse_pods(body: Any) -> list[NodePod]:
    """Parse a PodList."""
    return [_parse_pod(item) for item in body["items"]]


def parse_budgets(body: Any) -> list[DisruptionBudget]:
    """Parse a PodDisruptionBudgetList."""
    return [_parse_budget(item) for item in body["items"]]


def _kind_of(owner: Any) -> str:
    """Return an owner's kind. Another API may have a DaemonSet too, whose Pods kubectl evicts from 1.34."""
    return str(owner["kind"] if owner.get("apiVersion") == "apps/v1" else f"{owner.get('apiVersion')} {owner['kind']}")


def _parse_pod(body: Any) -> NodePod:
    metadata = body["metadata"]
    controllers = (_kind_of(owner) for owner in metadata.get("ownerReferences", ()) if owner.get("controller"))
    return NodePod(
        namespace=metadata["namespace"],
        name=metadata["name"],
        uid=str(metadata["uid"]),
        labels=dict(metadata.get("labels", {})),
        controller=next(controllers, ""),
        is_static=_MIRROR_ANNOTATION in metadata.get("annotations", {}),
        is_finished=body["status"].get("phase") in {"Succeeded", "Failed"},
        is_terminating="deletionTimestamp" in metadata,
        has_empty_dir=any("emptyDir" in volume for volume in body["spec"].get("volumes", ())),
    )


def _parse_budget(body: Any) -> DisruptionBudget:
    status = body["status"]
    return DisruptionBudget(
        namespace=body["metadata"]["namespace"],
        name=str(body["metadata"]["name"]),
        selector=_parse_selector(body["spec"].get("selector")),
        allowed=int(status["disruptionsAllowed"]),
        healthy=int(status["currentHealthy"]),
        needed=int(status["desiredHealthy"]),
    )


def _parse_selector(body: Any) -> tuple[LabelRequirement, ...] | None:
    if body is None:
        return None
    labels = [LabelRequirement(key, "In", (value,)) for key, value in body.get("matchLabels", {}).items()]
    expressions = [
        LabelRequirement(str(expression["key"]), str(expression["operator"]), tuple(expression.get("values", ())))
        for expression in body.get("matchExpressions", ())
    ]
    return (*labels, *expressions)

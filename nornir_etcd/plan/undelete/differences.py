"""Finds the fields in which two objects of the same name differ."""

from collections.abc import Iterator

from nornir_etcd.model.objects import DEFINITIONS, Body, ObjectId, Stored, metadata
from nornir_etcd.plan.undelete.bodies import TOKEN, as_new
from nornir_etcd.plan.undelete.item import API_SERVICES, WEBHOOKS, field_at
from nornir_etcd.plan.undelete.managers import managers_at

_BOOKKEEPING = (
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "endpoints.kubernetes.io/",
    "control-plane.alpha.kubernetes.io/leader",
    "kubectl.kubernetes.io/last-applied-configuration",
    "kubernetes.io/legacy-token-",
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
    "volume.beta.kubernetes.io/storage-provisioner",
    "cni.projectcalico.org/",
    "k8s.v1.cni.cncf.io/network-status",
)
"""How the labels and annotations begin that Kubernetes and its network plugins keep for themselves."""
_COMPUTED = {
    "controllerrevisions": ("revision",),
    "serviceaccounts": ("secrets",),
    "pods": ("spec.nodeName",),
    "services": ("spec.clusterIPs",),
}
_TOKEN_VOLUME = "kube-api-access-"  # noqa: S105 - the name of a volume, before its random end


def differences(name: ObjectId, former: Body, present: Body) -> tuple[str, ...]:
    """Return the paths of those fields, without their values. What servers and controllers set does not count."""
    computed = _computed(name, former) | _computed(name, present)
    addresses = {field_at(body, "spec", "clusterIP") for body in (former, present) if name.resource == "services"}
    if addresses and "None" not in addresses and not managers_at(former, "spec", "clusterIP"):
        computed.add("spec.clusterIP")
    paths = _paths("", _content(name, former), _content(name, present))
    has_injected_ca = name.resource in {*WEBHOOKS, API_SERVICES, DEFINITIONS}
    return tuple(
        path
        for path in paths
        if path.partition("[")[0] not in computed and not (has_injected_ca and path.endswith(".caBundle"))
    )


def _computed(name: ObjectId, body: Body) -> set[str]:
    paths = set(_COMPUTED.get(name.resource, ()))
    if name.resource == "clusterroles" and body.get("aggregationRule"):
        paths.add("rules")
    if name.resource == "secrets" and body.get("type") == TOKEN:
        paths |= {"data", "data.ca.crt", "data.namespace"}
    if any(entry.get("manager") == "kube-controller-manager" for entry in managers_at(body, "spec", "replicas")):
        paths.add("spec.replicas")  # An autoscaler has set it.
    return paths


def _content(name: ObjectId, body: Body) -> Body:
    body = as_new(Stored(name, "", body))
    marks = {
        kind: {
            key: value for key, value in (metadata(body).get(kind) or {}).items() if not key.startswith(_BOOKKEEPING)
        }
        for kind in ("labels", "annotations")
    }
    return {**body, "metadata": marks, "apiVersion": None, "kind": None, "status": None}


def _paths(path: str, first: object, second: object) -> Iterator[str]:
    if first == second:
        return
    if isinstance(first, dict) and isinstance(second, dict):
        for key in sorted({*first, *second}):
            yield from _paths(f"{path}.{key}" if path else key, first.get(key), second.get(key))
    elif isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        for index, pair in enumerate(zip(first, second, strict=True)):
            yield from _paths(f"{path}[{index}]", *pair)
    elif not all(str(value).startswith(_TOKEN_VOLUME) for value in (first, second)):
        yield path

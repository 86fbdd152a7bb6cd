"""Finds the fields in which two objects of the same name differ."""

from collections.abc import Iterator

from nornir_etcd.model.objects import DEFINITIONS, Body, ObjectId, StoredObject, metadata
from nornir_etcd.plan.undelete.bodies import TOKEN_SECRET_TYPE, creation_body
from nornir_etcd.plan.undelete.item import API_SERVICES, WEBHOOKS, field_at
from nornir_etcd.plan.undelete.managers import managers_at

_BOOKKEEPING_PREFIXES = (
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
"""The prefixes of the labels and annotations that Kubernetes and its network plugins use for bookkeeping."""
_COMPUTED = {
    "controllerrevisions": ("revision",),
    "serviceaccounts": ("secrets",),
    "pods": ("spec.nodeName",),
    "services": ("spec.clusterIPs",),
}
_TOKEN_VOLUME = "kube-api-access-"  # noqa: S105 - the name of a volume, before its random end


def differences(name: ObjectId, previous: Body, present: Body) -> tuple[str, ...]:
    """Return the paths of the fields in which two objects differ, except fields that servers and controllers set."""
    computed = _computed_paths(name, previous) | _computed_paths(name, present)
    addresses = {field_at(body, "spec", "clusterIP") for body in (previous, present) if name.resource == "services"}
    if addresses and "None" not in addresses and not managers_at(previous, "spec", "clusterIP"):
        computed.add("spec.clusterIP")
    paths = _differing_paths("", _comparable_body(name, previous), _comparable_body(name, present))
    has_injected_ca = name.resource in {*WEBHOOKS, API_SERVICES, DEFINITIONS}
    return tuple(
        path
        for path in paths
        if path.partition("[")[0] not in computed and not (has_injected_ca and path.endswith(".caBundle"))
    )


def _computed_paths(name: ObjectId, body: Body) -> set[str]:
    paths = set(_COMPUTED.get(name.resource, ()))
    if name.resource == "clusterroles" and body.get("aggregationRule"):
        paths.add("rules")
    if name.resource == "secrets" and body.get("type") == TOKEN_SECRET_TYPE:
        paths |= {"data", "data.ca.crt", "data.namespace"}
    if any(entry.get("manager") == "kube-controller-manager" for entry in managers_at(body, "spec", "replicas")):
        paths.add("spec.replicas")  # An autoscaler has set it.
    return paths


def _comparable_body(name: ObjectId, body: Body) -> Body:
    body = creation_body(StoredObject(name, "", body))
    marks = {
        kind: {
            key: value
            for key, value in (metadata(body).get(kind) or {}).items()
            if not key.startswith(_BOOKKEEPING_PREFIXES)
        }
        for kind in ("labels", "annotations")
    }
    return {**body, "metadata": marks, "apiVersion": None, "kind": None, "status": None}


def _differing_paths(path: str, first: object, second: object) -> Iterator[str]:
    if first == second:
        return
    if isinstance(first, dict) and isinstance(second, dict):
        for key in sorted({*first, *second}):
            yield from _differing_paths(f"{path}.{key}" if path else key, first.get(key), second.get(key))
    elif isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        for index, pair in enumerate(zip(first, second, strict=True)):
            yield from _differing_paths(f"{path}[{index}]", *pair)
    elif not all(str(value).startswith(_TOKEN_VOLUME) for value in (first, second)):
        yield path

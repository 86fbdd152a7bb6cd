"""These helpers build the Kubernetes objects of a backup, and ask which of them `undelete` brings back."""

from __future__ import annotations

from typing import Any

from nornir_etcd.model.objects import DEFINITIONS, Catalogue, ObjectId, Resource, StoredObject
from nornir_etcd.plan.undelete.choice import choose
from nornir_etcd.plan.undelete.item import VOLUMES, LiveObjects, UndeleteItem

CATALOGUE = Catalogue(
    (
        Resource("", "v1", "namespaces", "Namespace", is_namespaced=False, aliases=("ns",)),
        Resource("", "v1", "services", "Service", is_namespaced=True, aliases=("svc",)),
        Resource("", "v1", "pods", "Pod", is_namespaced=True),
        Resource("apps", "v1", "deployments", "Deployment", is_namespaced=True, aliases=("deploy",)),
        Resource("batch", "v1", "jobs", "Job", is_namespaced=True),
        Resource("networking.k8s.io", "v1", "ingresses", "Ingress", is_namespaced=True),
        Resource("example.com", "v1", "widgets", "Widget", is_namespaced=True),
        Resource("serving.knative.dev", "v1", "services", "Service", is_namespaced=True, aliases=("ksvc",)),
    )
)
WIDGETS = "widgets.example.com"
VERSIONS = {"Widget": "example.com/v1", "Job": "batch/v1", "Pod": "v1"}


def stored(resource: str, name: str = "a", owners: tuple[str, ...] = (), **fields: Any) -> StoredObject:
    references = [
        {"apiVersion": VERSIONS.get(kind, "apps/v1"), "kind": kind, "name": owner, "uid": "old", "controller": True}
        for kind, _, owner in (text.partition("/") for text in owners)
    ]
    metadata = {"name": name, "uid": "old", "ownerReferences": references, **fields.pop("metadata", {})}
    namespace = "" if resource in {VOLUMES, DEFINITIONS, "namespaces"} else "shop"
    return StoredObject(ObjectId(resource, namespace, name), "backup", {"metadata": metadata, **fields})


def chosen(*objects: StoredObject, creates: bool = True, **present: Any) -> dict[str, UndeleteItem]:
    return {str(item.id): item for item in choose(objects, LiveObjects(CATALOGUE, **present), creates=creates)}


def volume(policy: str = "Retain", **reference: str) -> dict[str, Any]:
    claim = {"namespace": "shop", "name": "a", "uid": "old", **reference}
    return {"metadata": {"name": "disk"}, "spec": {"persistentVolumeReclaimPolicy": policy, "claimRef": claim}}

"""Decides which deleted objects are skipped, such as finished Jobs and objects that a controller recreates."""

from collections.abc import Mapping

from nornir_etcd.model.objects import Body, ObjectId, StoredObject, metadata, owner_references
from nornir_etcd.plan.undelete.finished import has_finished
from nornir_etcd.plan.undelete.item import API_SERVICES, REVISIONS, field_at

EPHEMERAL_RESOURCES = frozenset(
    """csinodes csistoragecapacities events ipaddresses leasecandidates leases masterleases peerserverleases ranges
    resourceslices volumeattachments""".split()  # noqa: SIM905 - a long list
)
"""The resources that only describe what runs now. They are neither read nor listed."""
REMADE = "a controller makes it again"
CONTROLLED = "its controller decides whether it is needed"
FINISHED = "it had finished, and does not run again"
UNFINISHED = "it had not finished, and its CronJob does not repeat that run"
SNAPSHOT_ALREADY_TAKEN = "it would take a new snapshot of its claim, and not have the former data"
_SNAPSHOTS = "volumesnapshots.snapshot.storage.k8s.io"
_SLICE_CONTROLLERS = ("endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io")


def skip_reason(stored: StoredObject, objects: Mapping[ObjectId, StoredObject]) -> str:
    """Return why a readable object is normally skipped; empty if it is not. A rollout may still need the object."""
    if has_finished(stored):
        return FINISHED
    if stored.id.resource == "jobs" and controller_of(stored.body).get("kind") == "CronJob" and not stored.is_named:
        return UNFINISHED
    if snapshot_content(stored):
        return SNAPSHOT_ALREADY_TAKEN
    if _is_recreated_by_controller(stored, objects):
        # Endpoints and APIServices are only recreated if their Service or CRD is restored.
        return CONTROLLED if stored.id.resource in {"endpoints", API_SERVICES} else REMADE
    return CONTROLLED if is_controlled(stored) else ""


def snapshot_content(stored: StoredObject) -> str:
    """Return the VolumeSnapshotContent of a snapshot that was taken of a claim; empty for any other object."""
    if stored.id.resource != _SNAPSHOTS or not field_at(stored.body, "spec", "source", "persistentVolumeClaimName"):
        return ""
    return str(field_at(stored.body, "status", "boundVolumeSnapshotContentName") or "")


def controller_of(body: Body) -> Body:
    """Return the reference to the controller of an object; empty if it has none."""
    return next((owner for owner in owner_references(body) if owner.get("controller")), {})


def is_controlled(stored: StoredObject) -> bool:
    """Whether an object is a Pod, ReplicaSet or ControllerRevision that belongs to a controller."""
    return stored.id.resource in {"pods", *REVISIONS} and bool(controller_of(stored.body))


def _is_recreated_by_controller(stored: StoredObject, objects: Mapping[ObjectId, StoredObject]) -> bool:
    resource = stored.id.resource
    labels = metadata(stored.body).get("labels") or {}
    if resource == "endpoints":
        return _follows_selector(stored, objects.get(stored.id._replace(resource="services")))
    if resource == "endpointslices":
        return labels.get("endpointslice.kubernetes.io/managed-by") in _SLICE_CONTROLLERS
    if resource == API_SERVICES:
        return labels.get("kube-aggregator.kubernetes.io/automanaged") == "true"
    return (resource, stored.id.name) == ("configmaps", "kube-root-ca.crt")


def _follows_selector(endpoints: StoredObject, service: StoredObject | None) -> bool:
    """Whether the controller manager maintains an Endpoints object. It labels such objects from Kubernetes 1.33 on."""
    if service and service.body:
        return bool(service.body.get("spec", {}).get("selector"))
    managers = {entry.get("manager") for entry in metadata(endpoints.body).get("managedFields") or ()}
    labels = metadata(endpoints.body).get("labels") or {}
    return "kube-controller-manager" in managers or "endpoints.kubernetes.io/managed-by" in labels

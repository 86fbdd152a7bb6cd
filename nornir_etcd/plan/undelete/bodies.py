"""Turns a stored object into the body of a create request, by removing the fields that the server has set."""

from collections.abc import Callable, Iterable
from copy import deepcopy

from nornir_etcd.model.objects import Body, StoredObject, metadata
from nornir_etcd.plan.undelete.finished import has_finished, runs_once
from nornir_etcd.plan.undelete.item import field_at
from nornir_etcd.plan.undelete.managers import managers_at, managers_of

PENDING_OWNERS = "nornir-etcd/owners"
"""The annotation that lists the owners of an object created before them, so that an interrupted run can continue."""
TOKEN_SECRET_TYPE = "kubernetes.io/service-account-token"  # noqa: S105 - the type of a Secret
_SET_BY_SERVER = (
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
    "selfLink",
    "ownerReferences",
)
_JOB_LABELS = ("controller-uid", "batch.kubernetes.io/controller-uid")
_BINDING_ANNOTATIONS = ("pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller")
_PROVISIONING_ANNOTATIONS = (
    "volume.kubernetes.io/selected-node",
    "volume.kubernetes.io/storage-provisioner",
    "volume.beta.kubernetes.io/storage-provisioner",
)


def creation_body(stored: StoredObject) -> Body:
    """Return the body that creates an object again, without its owners."""
    body = deepcopy(stored.body)
    _remove(metadata(body), _SET_BY_SERVER)
    # A custom resource without the status subresource keeps ordinary content in its status.
    if not stored.id.is_custom:
        body.pop("status", None)
    _remove(metadata(body).get("annotations"), (PENDING_OWNERS,))
    if edit := _EDITS.get(stored.id.resource):
        edit(body, stored.body)
    return body


def side_effect(stored: StoredObject) -> tuple[str, str]:
    """Return the side effect of creating an object again, such as a new token, and the remedy. Both may be empty."""
    resource = stored.id.resource
    body = stored.body
    if resource == "secrets" and body.get("type") == TOKEN_SECRET_TYPE:
        return "it gets a new token", "give the new token to those who used the former one"
    if resource == "persistentvolumes" and field_at(body, "spec", "persistentVolumeReclaimPolicy") != "Retain":
        return "its reclaim policy was not Retain", "check that its storage still exists"
    if resource == "services" and field_at(body, "status", "loadBalancer", "ingress"):
        return "its load balancer may get another address", "check the address, and the DNS names that point to it"
    return _effect_on_runs(stored)


def _effect_on_runs(stored: StoredObject) -> tuple[str, str]:
    """Return what a controller does again, or skips, because an object comes back without its status."""
    resource = stored.id.resource
    body = stored.body
    is_active = not field_at(body, "spec", "suspend")
    if has_finished(stored):
        return "it had finished", "create it only if it may run again"
    if resource == "cronjobs" and is_active:
        # Without a status, its controller counts from the new creationTimestamp. So no run is repeated either.
        return "it skips the runs that were due while it was deleted", ""
    has_status = any(entry.get("subresource") == "status" for entry in managers_of(body))
    if is_active and (resource == "jobs" or (stored.id.is_custom and has_status and runs_once(stored))):
        return "it had not finished, and runs from its beginning", ""
    # The previous status would report as ready what does not run yet, and refer to an old generation and old UIDs.
    return "its status is left to its operator" if stored.id.is_custom and has_status else "", ""


def without_volume(claim: Body) -> Body:
    """Return a copy of a PersistentVolumeClaim without its volume name and its provisioning annotations."""
    claim = deepcopy(claim)
    claim["spec"].pop("volumeName", None)
    _remove(metadata(claim).get("annotations"), _PROVISIONING_ANNOTATIONS)
    return claim


def without_cluster_ip(service: Body) -> Body:
    """Return a copy of a Service without its cluster IPs, so that the API server allocates new ones."""
    service = deepcopy(service)
    _remove(service["spec"], ("clusterIP", "clusterIPs"))
    return service


def _remove(fields: Body | None, names: Iterable[str]) -> None:
    if fields:
        for name in names:
            fields.pop(name, None)


def _clean_job(body: Body, _previous: Body) -> None:
    spec = body["spec"]
    if not spec.get("manualSelector"):  # The server derives the selector and the labels from the UID.
        spec.pop("selector", None)
        _remove(metadata(body).get("labels"), _JOB_LABELS)
        _remove(metadata(spec["template"]).get("labels"), _JOB_LABELS)


def _clean_pod(body: Body, previous: Body) -> None:
    # nodeName is kept only if it has a field manager. Otherwise the scheduler chose the node, which may be full by now.
    is_pinned = managers_at(previous, "spec", "nodeName")
    _remove(body["spec"], ("ephemeralContainers", *(() if is_pinned else ("nodeName",))))


def _clean_claim(body: Body, _previous: Body) -> None:
    # With these annotations, the controller would consider the claim bound already, and mark it as Lost.
    _remove(metadata(body).get("annotations"), _BINDING_ANNOTATIONS)


def _clean_volume(body: Body, _previous: Body) -> None:
    spec = body["spec"]
    _remove(spec.get("claimRef"), ("uid", "resourceVersion"))


def _clean_secret(body: Body, _previous: Body) -> None:
    if body.get("type") != TOKEN_SECRET_TYPE:
        return
    # The token controller removes a Secret that names the previous UID of its account.
    _remove(metadata(body).get("annotations"), ("kubernetes.io/service-account.uid",))
    _remove(body.get("data"), ("token",))


_EDITS: dict[str, Callable[[Body, Body], None]] = {
    "jobs": _clean_job,
    "pods": _clean_pod,
    "persistentvolumeclaims": _clean_claim,
    "persistentvolumes": _clean_volume,
    "secrets": _clean_secret,
}

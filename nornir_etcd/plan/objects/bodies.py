"""Turns a stored object into one that the API creates: without what the server has set. Pure: no I/O."""

from collections.abc import Callable, Iterable
from copy import deepcopy

from nornir_etcd.model.objects import Body, Stored, metadata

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
_MARKS = ("labels", "annotations")
_JOB_LABELS = ("controller-uid", "batch.kubernetes.io/controller-uid")
_BINDING = ("pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller")
_PROVISIONING = (
    "volume.kubernetes.io/selected-node",
    "volume.kubernetes.io/storage-provisioner",
    "volume.beta.kubernetes.io/storage-provisioner",
)


def as_new(stored: Stored) -> tuple[Body, str]:
    """Return the body that creates an object again, without its owners, and in what it will differ."""
    body = deepcopy(stored.body)
    _remove(metadata(body), _SET_BY_SERVER)
    if not stored.id.is_custom:  # without the subresource, its status is content
        body.pop("status", None)
    edit = _EDITS.get(stored.id.resource)
    return body, edit(body, stored.body) if edit else ""


def without_volume(claim: Body) -> Body:
    """Return a claim that asks for any volume."""
    claim = deepcopy(claim)
    claim["spec"].pop("volumeName", None)
    _remove(metadata(claim).get("annotations"), _PROVISIONING)
    return claim


def without_cluster_ip(service: Body) -> Body:
    """Return a Service that asks for any address."""
    service = deepcopy(service)
    _remove(service["spec"], ("clusterIP", "clusterIPs"))
    return service


def _remove(fields: Body | None, names: Iterable[str]) -> None:
    if fields:
        for name in names:
            fields.pop(name, None)


def _job(body: Body, _former: Body) -> str:
    spec = body["spec"]
    if not spec.get("manualSelector"):  # the server makes selector and labels from the UID
        spec.pop("selector", None)
        _remove(metadata(body).get("labels"), _JOB_LABELS)
        _remove(metadata(spec["template"]).get("labels"), _JOB_LABELS)
    return "" if spec.get("suspend") else "it had not finished, and runs from its beginning"


def _pod(body: Body, former: Body) -> str:
    # The scheduler's binding is not in managedFields. Its node may be full by now.
    entries = metadata(former).get("managedFields") or ()
    is_pinned = any("f:nodeName" in entry.get("fieldsV1", {}).get("f:spec", {}) for entry in entries)
    _remove(body["spec"], ("ephemeralContainers", *(() if is_pinned else ("nodeName",))))
    return ""


def _claim(body: Body, _former: Body) -> str:
    # With these, the controller would take the claim for bound already, and mark it as Lost.
    _remove(metadata(body).get("annotations"), _BINDING)
    return ""


def _volume(body: Body, _former: Body) -> str:
    spec = body["spec"]
    _remove(spec.get("claimRef"), ("uid", "resourceVersion"))
    is_retained = spec.get("persistentVolumeReclaimPolicy") == "Retain"
    return "" if is_retained else "its reclaim policy was not Retain, so its storage may be gone"


def _secret(body: Body, _former: Body) -> str:
    if body.get("type") != "kubernetes.io/service-account-token":
        return ""
    # The token controller removes a Secret that names the former UID of its account.
    _remove(metadata(body).get("annotations"), ("kubernetes.io/service-account.uid",))
    _remove(body.get("data"), ("token",))
    return "it gets a new token: the former one ends with its ServiceAccount"


def _account(body: Body, _former: Body) -> str:
    has_settings = body.keys() - {"apiVersion", "kind", "metadata", "secrets"} or metadata(body).get("annotations")
    is_default = metadata(body).get("name") == "default"
    return "Kubernetes may create it first, without its settings" if is_default and has_settings else ""


def is_like(body: Body, existing: Body) -> bool:
    """Whether an object that exists has all that a body would have given it."""
    marks = (metadata(body).get(name, {}).items() <= metadata(existing).get(name, {}).items() for name in _MARKS)
    return all(marks) and all(existing.get(name) == part for name, part in body.items() if name != "metadata")


_EDITS: dict[str, Callable[[Body, Body], str]] = {
    "jobs": _job,
    "pods": _pod,
    "persistentvolumeclaims": _claim,
    "persistentvolumes": _volume,
    "secrets": _secret,
    "serviceaccounts": _account,
}

"""Which objects must not be created again. Pure: no I/O."""

from collections.abc import Mapping

from nornir_etcd.model.objects import Body, ObjectId, Stored, metadata, owner_references

NEVER = frozenset(
    """csinodes csistoragecapacities events ipaddresses leasecandidates leases masterleases peerserverleases ranges
    resourceslices volumeattachments""".split()  # noqa: SIM905 - a long list
)
"""The resources that only describe what runs now. They are neither read nor listed."""
MOSTLY_REMADE = frozenset(("pods", "replicasets", "controllerrevisions", "endpoints", "endpointslices"))
"""Every rollout deletes some of these. Whether a controller has made one shows only in its content."""
REMADE = "a controller makes it again"
_SLICE_CONTROLLERS = ("endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io")


def why_left_out(stored: Stored, others: Mapping[ObjectId, Stored]) -> str:
    """Return why a readable object does not come back; empty if it does."""
    resource = stored.id.resource
    body = stored.body
    status = body.get("status") or {}
    if _is_remade(stored, others):
        return REMADE
    if resource == "jobs" and any(map(_is_end, status.get("conditions") or ())):
        return "it had finished, and does not run again"
    if resource == "pods" and status.get("phase") in {"Succeeded", "Failed"}:
        return "it had finished, and does not run again"
    return ""


def _is_end(condition: Body) -> bool:
    ends = {"Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"}
    return condition.get("type") in ends and condition.get("status") == "True"


def _is_remade(stored: Stored, others: Mapping[ObjectId, Stored]) -> bool:
    resource = stored.id.resource
    labels = metadata(stored.body).get("labels") or {}
    controllers = {owner.get("kind") for owner in owner_references(stored.body) if owner.get("controller")}
    if resource == "endpoints":
        return _follows_selector(stored, others.get(stored.id._replace(resource="services")))
    if resource == "endpointslices":
        return labels.get("endpointslice.kubernetes.io/managed-by") in _SLICE_CONTROLLERS
    if resource == "jobs":
        return "CronJob" in controllers
    if resource == "configmaps":
        return stored.id.name == "kube-root-ca.crt"
    return resource in MOSTLY_REMADE and bool(controllers)


def _follows_selector(endpoints: Stored, service: Stored | None) -> bool:
    """Whether the controller manager fills an Endpoints object. It labels its own from Kubernetes 1.33 on."""
    if service and service.body:
        return bool(service.body.get("spec", {}).get("selector"))
    managers = {entry.get("manager") for entry in metadata(endpoints.body).get("managedFields") or ()}
    labels = metadata(endpoints.body).get("labels") or {}
    return "kube-controller-manager" in managers or "endpoints.kubernetes.io/managed-by" in labels

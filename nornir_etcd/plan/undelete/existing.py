"""Explains objects whose name is taken, because they were recreated or are still being deleted."""

from collections.abc import Mapping, Sequence

from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Body, ObjectId, StoredObject, metadata, owner_references
from nornir_etcd.plan.undelete.bodies import PENDING_OWNERS
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.differences import differences
from nornir_etcd.plan.undelete.item import (
    CLAIMS,
    FOLDER,
    TO_FOLDER,
    VOLUMES,
    LiveObjects,
    UndeleteItem,
    field_at,
    file_name,
    kubectl,
)
from nornir_etcd.plan.undelete.managers import has_own_manager
from nornir_etcd.plan.undelete.rollouts import PENDING_ROLLOUT, has_lost_revision
from nornir_etcd.plan.undelete.skipping import skip_reason
from nornir_etcd.plan.undelete.versions import definition_of, has_conversion
from nornir_etcd.plan.undelete.volumes import explain_recreated_claim, is_retained, retain_command, volume_of

_OWNERS = "metadata.ownerReferences"
_REVISION = "status.currentRevision"
_IMMUTABLE = {
    "secrets": ("type",),
    "services": ("spec.clusterIP", "spec.healthCheckNodePort", "spec.loadBalancerClass"),
    "rolebindings": ("roleRef",),
    "clusterrolebindings": ("roleRef",),
    "deployments": ("spec.selector",),
    "daemonsets": ("spec.selector",),
    "replicasets": ("spec.selector",),
    "statefulsets": ("spec.selector", "spec.serviceName", "spec.volumeClaimTemplates", "spec.podManagementPolicy"),
    "jobs": ("spec",),
    "pods": ("spec",),
    "storageclasses": ("parameters", "provisioner", "reclaimPolicy", "volumeBindingMode"),
    "priorityclasses": ("value", "preemptionPolicy"),
    "ingressclasses": ("spec.controller",),
    "runtimeclasses": ("handler",),
}
"""The prefixes of the field paths that the API server refuses to update, by resource."""
_BUILT_IN_FINALIZERS = ("foregroundDeletion", "orphan", "kubernetes.io/pvc-protection", "kubernetes.io/pv-protection")
_MAX_NAMES = 3


def is_incomplete(body: Body) -> bool:
    """Whether `undelete` has created an object, but has not yet restored its owners, rollout or field managers."""
    annotations = metadata(body).get("annotations") or {}
    return has_own_manager(body) or PENDING_OWNERS in annotations or PENDING_ROLLOUT in annotations


def is_default_account(name: ObjectId) -> bool:
    """Whether an object is the ServiceAccount that Kubernetes makes in each namespace."""
    return (name.resource, name.name) == ("serviceaccounts", "default")


def is_blank_account(name: ObjectId, body: Body) -> bool:
    """Whether an object is a namespace's default ServiceAccount, and has no settings."""
    return is_default_account(name) and not differences(name, {"metadata": {}}, body)


def changed_fields(
    stored: StoredObject, objects: Mapping[ObjectId, StoredObject], present: LiveObjects
) -> tuple[str, ...]:
    """Return the paths of the fields in which an existing object differs as the result of a deletion.

    The object was then recreated, or has lost an owner. Ordinary edits of the same object do not count.
    """
    previous = stored.body
    body = present.objects[stored.id]
    if not previous or skip_reason(stored, objects):
        return ()
    paths: tuple[str, ...] = ()
    if metadata(previous).get("uid") != metadata(body).get("uid"):
        paths = differences(stored.id, previous, body)
    definition = present.objects.get(definition_of(stored.id), {})
    if previous.get("apiVersion") != body.get("apiVersion") and has_conversion(definition):
        paths = tuple(path for path in paths if path.startswith("metadata."))
    if stored.id.resource == CLAIMS and not volume_of(stored.id, previous):
        paths = tuple(path for path in paths if path != "spec.volumeName")
    if stored.id.resource == "statefulsets" and not paths and has_lost_revision(previous, body):
        paths = (_REVISION,)
    before, now = (
        {present.catalogue.owner(reference, stored.id.namespace) for reference in owner_references(state)}
        for state in (previous, body)
    )
    for owner in filter(None, before - now):
        other = objects.get(owner)
        if owner in present.uids or (other and other.body and not other.skipped and not skip_reason(other, objects)):
            return (*paths, _OWNERS)
    return paths


def with_remedy(
    item: UndeleteItem, previous: Body, items: Mapping[ObjectId, UndeleteItem], present: LiveObjects
) -> UndeleteItem:
    """Return the item of an existing object that differs, with advice on how to get its previous state back."""
    paths = item.differences
    volume = volume_of(item.id, previous)
    if volume and "spec.volumeName" in paths:
        return item.with_note(*explain_recreated_claim(item.id, volume, items, present))
    if _REVISION in paths:
        remedy = f"check that their data suits it; {kubectl('rollout history', item.id)} shows the revisions"
        return item.with_note("it was made again, and the Pods below its partition have another revision", remedy)
    reason = "it has lost its owner" if paths == (_OWNERS,) else "it was made again, and differs"
    return item.with_note(
        reason, f"to get the former one, {TO_FOLDER}, then {_replace_advice(item, present.objects[item.id])}"
    )


def _replace_advice(item: UndeleteItem, body: Body) -> str:
    file = f"{FOLDER}/{file_name(item.id)}"
    content = [path for path in item.differences if not path.startswith("metadata.")]
    # Replacing these objects would unbind a volume, drop a stored version, or change a generated selector.
    if item.id.resource in {CLAIMS, VOLUMES, DEFINITIONS} or (item.id.resource in {"jobs", "pods"} and not content):
        return f"copy the fields from {file} with {kubectl('edit', item.id)}"
    if any(body.get("immutable") is True or path.startswith(_IMMUTABLE.get(item.id.resource, ())) for path in content):
        keeping_claims = " --cascade=orphan" if item.id.resource == "statefulsets" else ""
        return f"`kubectl replace --force{keeping_claims} -f {file}`"
    return f"`kubectl replace -f {file}`"


def explain_terminating(name: ObjectId, present: LiveObjects) -> tuple[str, str]:
    """Return why an object is still terminating, and the remedy. A deletion that has begun cannot be cancelled."""
    body = present.objects[name]
    blocker, remedy = _deletion_blocker(name, body, present.users.get(name, ()))
    volume = name if name.resource == VOLUMES else volume_of(name, body)
    if volume and volume in present.objects and not is_retained(present.objects[volume]):
        remedy = f"first keep its data with {retain_command(volume)}; {remedy}"
    # The remedy may delete other objects. The same command would then undo those deletions instead, as the last ones.
    remedy = f"{remedy}, then run {undelete_command([name])}"
    return ": ".join(filter(None, ("it is still being deleted", blocker))), remedy


def _deletion_blocker(name: ObjectId, body: Body, users: Sequence[str]) -> tuple[str, str]:
    finalizers = [entry for entry in metadata(body).get("finalizers") or () if entry not in _BUILT_IN_FINALIZERS]
    if users:
        return f"it is used by Pod {', '.join(users[:_MAX_NAMES])}", "stop the Pods that use it"
    if name.resource == VOLUMES and field_at(body, "status", "phase") == "Bound":
        claim = body["spec"]["claimRef"]
        blocker = f"the claim {claim.get('namespace')}/{claim.get('name')} holds it, and keeps working"
        return blocker, "when its Pods may stop, delete that claim and name it too"
    if name.resource == DEFINITIONS and "customresourcecleanup.apiextensions.k8s.io" in finalizers:
        return "it waits for its objects", f"clear the finalizers of what `kubectl get {name.name} -A` lists"
    if finalizers and name.resource != NAMESPACES:
        clear = kubectl("patch", name, "--type=merge", "-p", '{"metadata":{"finalizers":null}}')
        return (
            f"the finalizer {', '.join(finalizers)} holds it",
            f"let its controller finish, or skip that with {clear}",
        )
    if "foregroundDeletion" in (metadata(body).get("finalizers") or ()):
        return "it waits for the objects that it owns", "let their deletion finish"
    return "", "wait until it is gone"

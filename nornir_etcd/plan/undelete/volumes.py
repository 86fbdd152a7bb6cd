"""Decides whether a restored PersistentVolumeClaim can be bound to its previous volume."""

from collections.abc import Mapping
from dataclasses import replace

from nornir_etcd.model.objects import Body, ObjectId, metadata
from nornir_etcd.plan.undelete.bodies import without_volume
from nornir_etcd.plan.undelete.item import (
    CLAIMS,
    FOLDER,
    RUN_AGAIN,
    TO_FOLDER,
    VOLUMES,
    LiveObjects,
    UndeleteItem,
    field_at,
    file_name,
    kubectl,
)

_NO_DATA = "its data does not come back, and it asks for a new volume"
_FROM_BACKUP = "restore its data from a backup of the volume"


def volume_of(name: ObjectId, body: Body) -> ObjectId | None:
    """Return the ID of a claim's PersistentVolume; None for an unbound claim or any other object."""
    volume = field_at(body, "spec", "volumeName") if name.resource == CLAIMS else None
    return ObjectId(VOLUMES, "", volume) if volume else None


def is_retained(volume: Body) -> bool:
    """Whether the storage of a volume outlives its claim."""
    return bool(volume["spec"].get("persistentVolumeReclaimPolicy") == "Retain")


def retain_command(volume: ObjectId) -> str:
    """Return the kubectl command that sets a volume's reclaim policy to Retain."""
    return kubectl("patch", volume, "-p", '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}')


def with_volume(
    item: UndeleteItem, items: Mapping[ObjectId, UndeleteItem], present: LiveObjects, *, creates: bool
) -> UndeleteItem:
    """Return a claim's item, set up to get its previous volume if possible, or a new one. Other items are unchanged."""
    name = volume_of(item.id, item.body)
    if name is None or (name not in present.objects and _is_planned(name, items)):
        return item
    volume = present.objects.get(name, {})
    claim_uid = field_at(volume, "spec", "claimRef", "uid")
    if claim_uid and claim_uid == field_at(present.objects.get(item.id), "metadata", "uid"):
        return item
    if obstacle := _binding_obstacle(item.id, name, volume):
        return replace(item, body=without_volume(item.body)).with_note(f"{obstacle[0]}: {_NO_DATA}", obstacle[1])
    if not claim_uid:
        return item.with_note(f"it gets its volume {name.name} again")
    if creates:
        return replace(item, volume=volume).with_note(
            f"it gets its volume {name.name} again, whose claimRef is changed"
        )
    return item.with_note(f"its volume {name.name} is reserved for the former claim", f"run {_release_command(name)}")


def explain_recreated_claim(
    claim: ObjectId, name: ObjectId, items: Mapping[ObjectId, UndeleteItem], present: LiveObjects
) -> tuple[str, str]:
    """Return the reason and remedy for a claim that was recreated without its previous volume, `name`."""
    if not _is_planned(name, items) and (obstacle := _binding_obstacle(claim, name, present.objects.get(name, {}))):
        return f"it was made again without its data: {obstacle[0]}", obstacle[1]
    steps = [TO_FOLDER, "stop its Pods"]
    new = volume_of(claim, present.objects[claim])
    if new and new in present.objects and not is_retained(present.objects[new]):
        steps.append(f"keep its new data with {retain_command(new)}")
    steps.append(f"then run `kubectl replace --force -f {FOLDER}/{file_name(claim)}` and {_release_command(name)}")
    return f"it was made again: its former data is on the volume {name.name}", ", ".join(steps)


def _is_planned(volume: ObjectId, items: Mapping[ObjectId, UndeleteItem]) -> bool:
    return volume in items and items[volume].state == "planned"


def _release_command(volume: ObjectId) -> str:
    return kubectl("patch", volume, "-p", '{"spec":{"claimRef":{"uid":null,"resourceVersion":null}}}')


def _binding_obstacle(claim: ObjectId, name: ObjectId, volume: Body) -> tuple[str, str] | None:
    """Return why a claim cannot have its previous volume, and the remedy; None if it can.

    It cannot if the volume is gone, belongs to another claim, or is being deleted.
    """
    subject = f"its volume {name.name}"
    if not volume:
        return f"{subject} is gone", _FROM_BACKUP
    reference = volume["spec"].get("claimRef") or {}
    if reference and (reference.get("namespace"), reference.get("name")) != (claim.namespace, claim.name):
        holder = f"{reference.get('namespace')}/{reference.get('name')}"
        return f"{subject} belongs to another claim now", f"look for its data in the claim {holder}"
    if reference.get("uid") and not is_retained(volume):
        remedy = f"run {retain_command(name)} at once; if its storage is still there, {RUN_AGAIN}"
        return f"{subject} is being deleted by its reclaim policy", remedy
    if metadata(volume).get("deletionTimestamp"):
        return f"{subject} is being deleted", f"when it is gone, {RUN_AGAIN}"
    return None

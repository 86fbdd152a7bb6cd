"""Decides for each stored object whether it comes back, in which form and when. Pure: no I/O."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from nornir_etcd.model.objects import (
    DEFINITIONS,
    NAMESPACES,
    Body,
    Catalogue,
    ObjectId,
    Stored,
    metadata,
    owner_references,
)
from nornir_etcd.plan.objects.bodies import as_new, without_volume
from nornir_etcd.plan.objects.fate import ObjectState
from nornir_etcd.plan.objects.left_out import why_left_out

CLAIMS = "persistentvolumeclaims"
VOLUMES = "persistentvolumes"
BEFORE_OWNERS = ("secrets", "configmaps", CLAIMS)
"""These are created before their owners, which would otherwise make new ones: with another password, or empty."""
PENDING_OWNERS = "nornir-etcd/owners"
"""The annotation with the owners of such an object, until they exist. So an interrupted run can be continued."""
_STAGES = (
    (DEFINITIONS, NAMESPACES, "storageclasses", "priorityclasses", "runtimeclasses", "ingressclasses"),
    ("serviceaccounts", "roles", "clusterroles", VOLUMES),
    (*BEFORE_OWNERS, "rolebindings", "clusterrolebindings", "networkpolicies", "services"),
    ("limitranges",),  # its limits would refuse claims that are older, but Pods need its defaults
    (),  # all others
    ("resourcequotas",),  # until its status is computed, it refuses everything that it counts
    # They call Services whose Pods do not run yet.
    ("validatingwebhookconfigurations", "mutatingwebhookconfigurations", "apiservices.apiregistration.k8s.io"),
)
_NO_DATA = "its data does not come back, and it asks for a new volume"


class Present(NamedTuple):
    """What the cluster has of the objects that the deleted ones refer to.

    Attributes:
        catalogue: its resources, and those whose definitions come back.
        uids: of the owners that exist.
        volumes: the PersistentVolumes of the claims that exist, by name.
    """

    catalogue: Catalogue
    uids: Mapping[ObjectId, str] = {}
    volumes: Mapping[str, Body] = {}


@dataclass(frozen=True)
class Item:
    """An object, and what becomes of it.

    Attributes:
        id: its name.
        source: the history or the backup that has it.
        state: as in the report.
        reason: as in the report.
        body: what creates it, without its owners. A planned item without one exists, and only needs its owners.
        owners: the references to those that exist or come back. They get their present UIDs later.
        volume: the released volume whose claimRef is changed first, as it was read.
        stage: objects of a lower one are created before it.
        remedy: as in the report.
        differences: as in the report.
    """

    id: ObjectId
    source: str
    state: ObjectState
    reason: str = ""
    body: Body = field(default_factory=dict, repr=False)
    owners: Mapping[ObjectId, Body] = field(default_factory=dict, repr=False)
    volume: Body = field(default_factory=dict, repr=False)
    stage: tuple[int, int] = (0, 0)
    remedy: str = ""
    differences: tuple[str, ...] = ()

    def noting(self, reason: str) -> "Item":
        """Return it with a further reason."""
        return replace(self, reason="; ".join(filter(None, (self.reason, reason))))


def owners_of(body: Body, namespace: str, catalogue: Catalogue) -> list[tuple[ObjectId | None, Body]]:
    """Return each owner of an object with its reference, also those that an interrupted run has only noted."""
    try:
        noted = json.loads((metadata(body).get("annotations") or {}).get(PENDING_OWNERS, "[]"))
    except ValueError:
        noted = []
    references = [*owner_references(body), *(noted if isinstance(noted, list) else ())]
    return [(catalogue.owner(entry, namespace), entry) for entry in references if isinstance(entry, dict)]


def choose(objects: Iterable[Stored], present: Present, *, creates: bool = True) -> list[Item]:
    """Return what becomes of each object, in the order in which they are created.

    Args:
        objects: those that were found. One that exists has a body if it is wanted anyway, or still lacks its owners.
        present: what the cluster has.
        creates: whether they are created, and not written to files. A file cannot name an owner that is not there yet.
    """
    by_id = {stored.id: stored for stored in objects}
    items = {name: _alone(stored, by_id, creates=creates) for name, stored in by_id.items()}
    owners = {name: owners_of(stored.body, name.namespace, present.catalogue) for name, stored in by_id.items()}
    decided: dict[ObjectId, Item] = {}

    def decide(name: ObjectId, dependents: tuple[ObjectId, ...]) -> Item:
        if name not in decided:
            ancestors = [owner for owner, _ in owners[name] if owner in items and owner not in (*dependents, name)]
            fates = {owner: decide(owner, (*dependents, name)) for owner in ancestors}
            decided[name] = _with_owners(items[name], owners[name], fates, present, creates=creates)
        return decided[name]

    chosen = [_with_volume(decide(name, ()), items, present, creates=creates) for name in items]
    return sorted(chosen, key=lambda item: (item.stage, item.id))


def _alone(stored: Stored, others: Mapping[ObjectId, Stored], *, creates: bool) -> Item:
    """Return what becomes of an object, whatever becomes of its owners."""
    name = stored.id
    stage = next((number for number, stage in enumerate(_STAGES) if name.resource in stage), _STAGES.index(()))
    item = Item(name, stored.source, "planned", stage=(stage, 0))
    if stored.skipped:
        return replace(item, state="left-out", reason=stored.skipped)
    if stored.problem:
        return replace(item, state="unreadable", reason=stored.problem)
    if stored.exists and not stored.body:
        return replace(item, state="exists")
    if stored.exists and creates and PENDING_OWNERS not in (metadata(stored.body).get("annotations") or {}):
        return replace(item, state="exists")
    if stored.exists and creates:
        return replace(item, reason="an earlier run has created it, and it now gets its owners")
    if reason := why_left_out(stored, others):
        return replace(item, state="left-out", reason=reason)
    body, difference = as_new(stored)
    (metadata(body).get("annotations") or {}).pop(PENDING_OWNERS, None)
    return replace(item, body=body, reason=difference)


def _with_owners(
    item: Item,
    references: Sequence[tuple[ObjectId | None, Body]],
    fates: Mapping[ObjectId, Item],
    present: Present,
    *,
    creates: bool,
) -> Item:
    """Return an item with the owners that it will have. With one that does not exist, it would be deleted at once."""
    if item.state != "planned":
        return item
    kept = {}
    stage = item.stage
    for owner, reference in references:
        fate = fates.get(owner) if owner else None
        name = f"{reference.get('kind')} {reference.get('name')}"
        if owner and owner in present.uids:
            kept[owner] = reference
        elif owner and fate and fate.state == "planned" and creates:
            kept[owner] = reference
            if item.id.resource not in BEFORE_OWNERS:
                stage = max(stage, (fate.stage[0], fate.stage[1] + 1))
        elif fate and fate.state == "left-out" and len(references) == 1:
            return replace(item, state="left-out", reason=f"its owner, {name}, is left out", body={})
        elif fate and fate.state == "unreadable" and creates:
            return replace(item, state="unreadable", reason=f"its owner, {name}, is unreadable", body={})
        else:
            item = item.noting(f"without its owner, {name}, which does not exist")
    return replace(item, owners=kept, stage=stage)


def _with_volume(item: Item, items: Mapping[ObjectId, Item], present: Present, *, creates: bool) -> Item:
    """Return a claim with what becomes of its volume. Other items stay as they are."""
    name = item.body.get("spec", {}).get("volumeName") if item.id.resource == CLAIMS else None
    if not name:
        return item
    volume = present.volumes.get(name)
    if volume is None:
        coming = items.get(ObjectId(VOLUMES, "", name))
        if coming and coming.state == "planned":
            return item
        return replace(item, body=without_volume(item.body)).noting(f"its volume {name} is gone: {_NO_DATA}")
    if obstacle := _obstacle(item.id, volume):
        return replace(item, body=without_volume(item.body)).noting(f"its volume {name} {obstacle}: {_NO_DATA}")
    if not volume["spec"].get("claimRef", {}).get("uid"):
        return item.noting(f"it gets its volume {name} again")
    changed = replace(item, volume=volume).noting(f"it gets its volume {name} again, whose claimRef is changed")
    return changed if creates else item.noting(f"to get its volume {name} again, remove uid from that one's claimRef")


def _obstacle(claim: ObjectId, volume: Body) -> str:
    """Return why a claim cannot have its former volume; empty if it can."""
    reference = volume["spec"].get("claimRef")
    if reference and (reference.get("namespace"), reference.get("name")) != (claim.namespace, claim.name):
        return "belongs to another claim now"
    is_released = bool(reference and reference.get("uid"))
    is_retained = volume["spec"].get("persistentVolumeReclaimPolicy") == "Retain"
    return "is being deleted" if metadata(volume).get("deletionTimestamp") or (is_released and not is_retained) else ""

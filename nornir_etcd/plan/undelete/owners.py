"""Adjusts the decision for an object to whether its owners exist, are restored, or stay deleted."""

import json
from collections.abc import Mapping
from dataclasses import replace

from nornir_etcd.model.objects import Body, Catalogue, ObjectId, StoredObject, metadata, owner_references
from nornir_etcd.plan.undelete.bodies import PENDING_OWNERS
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.item import CLAIMS, DATA_RESOURCES, REVISIONS, LiveObjects, UndeleteItem
from nornir_etcd.plan.undelete.rollouts import is_needed_by
from nornir_etcd.plan.undelete.skipping import CONTROLLED, FINISHED, REMADE, controller_of, is_controlled

_BY_HAND = "delete it yourself when you no longer need it"


def owners_of(body: Body, namespace: str, catalogue: Catalogue) -> list[tuple[ObjectId | None, Body]]:
    """Return the ID and reference of each owner, including owners that an interrupted run left in an annotation."""
    try:
        noted = json.loads((metadata(body).get("annotations") or {}).get(PENDING_OWNERS, "[]"))
    except ValueError:
        noted = []
    references = [*owner_references(body), *(noted if isinstance(noted, list) else ())]
    return [(catalogue.owner(entry, namespace), entry) for entry in references if isinstance(entry, dict)]


def with_controller(
    item: UndeleteItem, stored: StoredObject, owners: Mapping[ObjectId, UndeleteItem], present: LiveObjects
) -> UndeleteItem:
    """Return the item of a Pod, revision or EndpointSlice, adjusted to whether its controller exists or is restored.

    `owners` has the items of the object's owners.
    """
    reference = controller_of(stored.body)
    is_skipped = item.state == "left-out" and item.reason in {CONTROLLED, REMADE}
    is_planned = item.state == "planned" and is_controlled(stored) and not stored.exists
    if not reference or not (is_skipped or is_planned):
        return item
    name = present.catalogue.owner(reference, item.id.namespace)
    if name and name in present.uids:
        return _item_with_existing_owner(item, stored, present.objects[name]) if item.id.resource in REVISIONS else item
    owner = owners.get(name) if name else None
    if owner and (owner.state == "planned" or owner.reason == REMADE):
        is_remade = is_skipped and not owner.id.is_custom
        return replace(item, reason=REMADE, owners={owner.id: reference}) if is_remade else item
    if is_planned and stored.is_named:
        return item
    # An owner that is in the report has the remedy in its own row. Any other owner was removed in an ordinary rollout.
    remedy = f"to get that, run {undelete_command([name])}" if name and not owner and stored.is_named else ""
    return item.as_skipped(f"its owner, {_kind_and_name(reference)}, does not come back", remedy)


def _item_with_existing_owner(item: UndeleteItem, revision: StoredObject, owner: Body) -> UndeleteItem:
    item = replace(item, is_early=False)
    if is_needed_by(revision, owner):
        return item
    if revision.is_named and item.body.get("spec", {}).get("replicas"):
        idle = replace(item, body={**item.body, "spec": {**item.body["spec"], "replicas": 0}})
        return idle.with_note("it has no replicas: its owner has completed a later rollout")
    if revision.is_named:
        return item
    if controller_of(revision.body).get("uid") == metadata(owner).get("uid"):
        return item.as_skipped("its owner exists, and no longer needs it")
    return item.as_skipped(
        "its owner was made again without it", f"to roll back to it, run {undelete_command([item.id])}"
    )


def with_owners(
    item: UndeleteItem,
    stored: StoredObject,
    owners: Mapping[ObjectId, UndeleteItem],
    present: LiveObjects,
    *,
    creates: bool,
) -> UndeleteItem:
    """Return an item with references to only those owners that exist or are restored, and with its stage adjusted.

    The garbage collector would at once delete an object whose owner does not exist.
    """
    references = owners_of(stored.body, item.id.namespace, present.catalogue)
    for name, reference in references:
        if item.state != "planned":
            break
        owner = owners.get(name) if name else None
        title = _kind_and_name(reference)
        if name and name in present.uids:
            item = replace(item, owners={**item.owners, name: reference})
        elif owner and owner.state == "planned" and creates:
            stage = item.stage if item.is_early else max(item.stage, (owner.stage[0], owner.stage[1] + 1))
            item = replace(item, owners={**item.owners, owner.id: reference}, stage=stage)
        elif owner and owner.state == "planned":
            remedy = (
                "" if is_controlled(stored) else "to keep that reference, create the owner first and write it again"
            )
            item = item.with_note(f"its file cannot name its owner, {title}, which does not exist yet", remedy)
        elif owner and owner.state in {"unreadable", "refused"} and creates:
            item = item.as_refused(f"its owner, {title}, is {owner.state}")
            item = replace(item, state=owner.state, owners={owner.id: reference})
        elif owner and owner.state == "left-out" and len(references) == 1 and not (stored.is_named or item.is_begun):
            item = _item_with_skipped_owner(item, owner, title)
        else:
            item = item.with_note(f"without its owner, {title}, which does not exist", _BY_HAND)
    return item


def _item_with_skipped_owner(item: UndeleteItem, owner: UndeleteItem, title: str) -> UndeleteItem:
    """Return the item of an object whose only owner is skipped.

    The object is skipped too, unless it holds data of a finished workload. A Pod's objects are meant to end with it.
    """
    is_data = item.id.resource == CLAIMS if owner.id.resource == "pods" else item.id.resource in DATA_RESOURCES
    if is_data and owner.reason == FINISHED and owner.id.resource != "pods":
        return item.with_note(f"without its owner, {title}, which had finished", _BY_HAND)
    remedy = f"to get it anyway, run {undelete_command([item.id])}" if is_data and owner.reason != REMADE else ""
    return item.as_skipped(f"its owner, {title}, is left out", remedy)


def _kind_and_name(reference: Body) -> str:
    return f"{reference.get('kind')} {reference.get('name')}"

"""Decides how an object follows its owners."""

import json
from collections.abc import Mapping
from dataclasses import replace

from nornir_etcd.model.objects import Body, Catalogue, ObjectId, Stored, metadata, owner_references
from nornir_etcd.plan.undelete.bodies import PENDING_OWNERS
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.item import CLAIMS, DATA, REVISIONS, Item, Present
from nornir_etcd.plan.undelete.left_out import CONTROLLED, FINISHED, REMADE, controller_of, is_controlled
from nornir_etcd.plan.undelete.rollouts import is_needed_by

_BY_HAND = "delete it yourself when you no longer need it"


def owners_of(body: Body, namespace: str, catalogue: Catalogue) -> list[tuple[ObjectId | None, Body]]:
    """Return each owner of an object with its reference, also those that an interrupted run has only noted."""
    try:
        noted = json.loads((metadata(body).get("annotations") or {}).get(PENDING_OWNERS, "[]"))
    except ValueError:
        noted = []
    references = [*owner_references(body), *(noted if isinstance(noted, list) else ())]
    return [(catalogue.owner(entry, namespace), entry) for entry in references if isinstance(entry, dict)]


def with_controller(item: Item, stored: Stored, owners: Mapping[ObjectId, Item], present: Present) -> Item:
    """Return what becomes of a Pod, a revision or an EndpointSlice. `owners` has the items of its owners."""
    reference = controller_of(stored.body)
    is_left = item.state == "left-out" and item.reason in {CONTROLLED, REMADE}
    is_planned = item.state == "planned" and is_controlled(stored) and not stored.exists
    if not reference or not (is_left or is_planned):
        return item
    name = present.catalogue.owner(reference, item.id.namespace)
    if name and name in present.uids:
        return _for_existing_owner(item, stored, present.objects[name]) if item.id.resource in REVISIONS else item
    owner = owners.get(name) if name else None
    if owner and (owner.state == "planned" or owner.reason == REMADE):
        is_remade = is_left and not owner.id.is_custom
        return replace(item, reason=REMADE, owners={owner.id: reference}) if is_remade else item
    if is_planned and stored.is_named:
        return item
    # An owner with a row of its own has the remedy there. Any other was removed in an ordinary rollout.
    remedy = f"to get that, run {undelete_command([name])}" if name and not owner and stored.is_named else ""
    return item.left_out(f"its owner, {_title(reference)}, does not come back", remedy)


def _for_existing_owner(item: Item, revision: Stored, owner: Body) -> Item:
    item = replace(item, is_early=False)
    if is_needed_by(revision, owner):
        return item
    if revision.is_named and item.body.get("spec", {}).get("replicas"):
        idle = replace(item, body={**item.body, "spec": {**item.body["spec"], "replicas": 0}})
        return idle.noting("it has no replicas: its owner has completed a later rollout")
    if revision.is_named:
        return item
    if controller_of(revision.body).get("uid") == metadata(owner).get("uid"):
        return item.left_out("its owner exists, and no longer needs it")
    return item.left_out(
        "its owner was made again without it", f"to roll back to it, run {undelete_command([item.id])}"
    )


def with_owners(
    item: Item, stored: Stored, owners: Mapping[ObjectId, Item], present: Present, *, creates: bool
) -> Item:
    """Return an item with the owners that it will have. With one that does not exist, it would be deleted at once."""
    references = owners_of(stored.body, item.id.namespace, present.catalogue)
    for name, reference in references:
        if item.state != "planned":
            break
        owner = owners.get(name) if name else None
        title = _title(reference)
        if name and name in present.uids:
            item = replace(item, owners={**item.owners, name: reference})
        elif owner and owner.state == "planned" and creates:
            stage = item.stage if item.is_early else max(item.stage, (owner.stage[0], owner.stage[1] + 1))
            item = replace(item, owners={**item.owners, owner.id: reference}, stage=stage)
        elif owner and owner.state == "planned":
            remedy = (
                "" if is_controlled(stored) else "to keep that reference, create the owner first and write it again"
            )
            item = item.noting(f"its file cannot name its owner, {title}, which does not exist yet", remedy)
        elif owner and owner.state in {"unreadable", "refused"} and creates:
            item = item.refused(f"its owner, {title}, is {owner.state}")
            item = replace(item, state=owner.state, owners={owner.id: reference})
        elif owner and owner.state == "left-out" and len(references) == 1 and not (stored.is_named or item.is_begun):
            item = _after_skipped_owner(item, owner, title)
        else:
            item = item.noting(f"without its owner, {title}, which does not exist", _BY_HAND)
    return item


def _after_skipped_owner(item: Item, owner: Item, title: str) -> Item:
    """Return an object whose only owner is left out. What a Pod owns is meant to end with that Pod."""
    is_data = item.id.resource == CLAIMS if owner.id.resource == "pods" else item.id.resource in DATA
    if is_data and owner.reason == FINISHED and owner.id.resource != "pods":
        return item.noting(f"without its owner, {title}, which had finished", _BY_HAND)
    remedy = f"to get it anyway, run {undelete_command([item.id])}" if is_data and owner.reason != REMADE else ""
    return item.left_out(f"its owner, {title}, is left out", remedy)


def _title(reference: Body) -> str:
    return f"{reference.get('kind')} {reference.get('name')}"

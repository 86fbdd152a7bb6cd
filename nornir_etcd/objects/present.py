"""Asks the API server what the cluster has of the objects that deleted ones refer to."""

from collections.abc import Collection, Iterable, Sequence

from nornir_etcd.model.objects import DEFINITIONS, Body, Catalogue, ObjectId, Stored, metadata
from nornir_etcd.objects.api import METADATA, Api
from nornir_etcd.objects.reader import each
from nornir_etcd.plan.objects.choice import (
    BEFORE_OWNERS,
    CLAIMS,
    PENDING_OWNERS,
    VOLUMES,
    Item,
    Present,
    choose,
    owners_of,
)


def living(api: Api, catalogue: Catalogue, names: Iterable[ObjectId]) -> dict[ObjectId, Body]:
    """Return those of some objects that exist, also if they are being deleted."""
    urls = {name: name.url(resource.api_version) for name in names if (resource := catalogue.named(name.resource))}
    return {name: body for name, body in zip(urls, each(api.find, urls.values()), strict=True) if body}


def without_owners_yet(
    api: Api, catalogue: Catalogue, namespaces: Iterable[str], wanted: Collection[ObjectId]
) -> dict[ObjectId, Stored]:
    """Return the objects that an interrupted run has created before their owners, if they or these are wanted."""
    objects = {}
    for collection in (ObjectId(resource, namespace, "") for namespace in namespaces for resource in BEFORE_OWNERS):
        answer = api.get(collection.url("v1"), METADATA)  # one unreadable object makes it fail
        for body in (answer.body.get("items") or ()) if answer.is_ok else ():
            name = collection._replace(name=metadata(body)["name"])
            family = (name, *(owner for owner, _ in owners_of(body, name.namespace, catalogue)))
            if PENDING_OWNERS in (metadata(body).get("annotations") or {}) and any(
                relative in wanted for relative in family
            ):
                objects[name] = Stored(name, "an earlier run", body, exists=True)
    return objects


def read_present(api: Api, catalogue: Catalogue, objects: Sequence[Stored]) -> Present:
    """Return the owners and volumes of some objects."""
    bodies = [stored for stored in objects if stored.body]
    known = catalogue.with_definitions(stored.body for stored in bodies if stored.id.resource == DEFINITIONS)
    owners = {owner for stored in bodies for owner, _ in owners_of(stored.body, stored.id.namespace, known) if owner}
    claims = (stored.body.get("spec", {}) for stored in bodies if stored.id.resource == CLAIMS)
    volumes = {ObjectId(VOLUMES, "", spec["volumeName"]) for spec in claims if spec.get("volumeName")}
    existing = living(api, catalogue, owners | volumes)
    staying = {name: metadata(body) for name, body in existing.items() if not metadata(body).get("deletionTimestamp")}
    uids = {name: fields["uid"] for name, fields in staying.items() if name in owners}
    return Present(known, uids, {name.name: body for name, body in existing.items() if name in volumes})


def read_items(
    api: Api, catalogue: Catalogue, objects: Sequence[Stored], *, creates: bool
) -> tuple[list[Item], Present]:
    """Return what becomes of each object, and what the cluster has of those that they refer to."""
    by_id = {stored.id: stored for stored in objects}
    if creates:
        by_id |= without_owners_yet(api, catalogue, {name.namespace for name in by_id} - {""}, set(by_id))
    present = read_present(api, catalogue, list(by_id.values()))
    return choose(by_id.values(), present, creates=creates), present

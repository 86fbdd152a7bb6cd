"""Reads which namespaces are still being deleted, and what is left of them."""

from collections.abc import Iterable
from datetime import datetime, timezone
from http import HTTPStatus

from nornir_etcd.apply.undelete.api import METADATA, Answer, Api
from nornir_etcd.apply.undelete.search.present import living
from nornir_etcd.apply.undelete.search.reader import each
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Body, Catalogue, ObjectId, Resource, metadata
from nornir_etcd.plan.undelete.holds import API_SERVICES, Terminating
from nornir_etcd.plan.undelete.item import CLAIMS, VOLUMES, WEBHOOKS

_FULL_BODY_RESOURCES = ("pods", CLAIMS, API_SERVICES, *WEBHOOKS)


def terminating_namespaces(api: Api, catalogue: Catalogue, namespaces: Iterable[str]) -> list[Terminating]:
    """Read which of these namespaces are being deleted, each with the objects that may block its deletion."""
    existing = living(api, catalogue, (ObjectId(NAMESPACES, "", namespace) for namespace in sorted(namespaces)))
    return [
        _read_remaining_objects(api, catalogue, body)
        for body in existing.values()
        if metadata(body).get("deletionTimestamp")
    ]


def _read_remaining_objects(api: Api, catalogue: Catalogue, namespace: Body) -> Terminating:
    resources = {resource.name: resource for resource in reversed(catalogue.resources) if _may_block_deletion(resource)}
    collections = [
        ObjectId(name, metadata(namespace)["name"] if resource.is_namespaced else "", "")
        for name, resource in sorted(resources.items())
    ]

    def list_collection(collection: ObjectId) -> Answer:
        url = collection.url(resources[collection.resource].api_version)
        return api.get(url) if collection.resource in _FULL_BODY_RESOURCES else api.get(url, METADATA)

    objects: dict[ObjectId, Body] = {}
    unlisted = []
    for collection, answer in zip(collections, each(list_collection, collections), strict=True):
        objects |= {collection._replace(name=metadata(body)["name"]): body for body in answer.body.get("items") or ()}
        if not answer.is_ok and answer.status not in {HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED}:
            unlisted.append(collection)
    related = {ObjectId(DEFINITIONS, "", name.resource) for name in (*unlisted, *objects) if name.is_custom}
    for body in objects.values():
        spec = body.get("spec") or {}
        related.add(ObjectId("nodes", "", spec.get("nodeName", "")))
        related.add(ObjectId(VOLUMES, "", spec.get("volumeName", "")))
    objects |= living(api, catalogue, sorted(name for name in related if name.name))
    return Terminating(namespace, datetime.now(timezone.utc), catalogue, objects)


def _may_block_deletion(resource: Resource) -> bool:
    return resource.name in _FULL_BODY_RESOURCES or (resource.is_namespaced and resource.name != "events")

"""Reads which namespaces are still being deleted, and what is left of them."""

from collections.abc import Iterable
from datetime import UTC, datetime
from http import HTTPStatus

from nornir_etcd.apply.undelete.api import ACCEPT_METADATA, ApiResponse, KubernetesClient
from nornir_etcd.apply.undelete.search.present import read_existing
from nornir_etcd.apply.undelete.search.reader import map_in_threads
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Body, Catalogue, ObjectId, Resource, metadata
from nornir_etcd.plan.undelete.blockers import TerminatingNamespace
from nornir_etcd.plan.undelete.item import API_SERVICES, CLAIMS, VOLUMES, WEBHOOKS

_FULL_BODY_RESOURCES = ("pods", CLAIMS, API_SERVICES, *WEBHOOKS)


def terminating_namespaces(
    api: KubernetesClient, catalogue: Catalogue, namespaces: Iterable[str]
) -> list[TerminatingNamespace]:
    """Read which of these namespaces are being deleted, each with the objects that may block its deletion."""
    existing = read_existing(api, catalogue, (ObjectId(NAMESPACES, "", namespace) for namespace in sorted(namespaces)))
    return [
        _read_remaining_objects(api, catalogue, body)
        for body in existing.values()
        if metadata(body).get("deletionTimestamp")
    ]


def _read_remaining_objects(api: KubernetesClient, catalogue: Catalogue, namespace: Body) -> TerminatingNamespace:
    resources = {resource.name: resource for resource in reversed(catalogue.resources) if _may_block_deletion(resource)}
    collections = [
        ObjectId(name, metadata(namespace)["name"] if resource.is_namespaced else "", "")
        for name, resource in sorted(resources.items())
    ]

    def list_collection(collection: ObjectId) -> ApiResponse:
        url = collection.url(resources[collection.resource].api_version)
        return api.get(url) if collection.resource in _FULL_BODY_RESOURCES else api.get(url, ACCEPT_METADATA)

    objects: dict[ObjectId, Body] = {}
    unlisted = []
    for collection, answer in zip(collections, map_in_threads(list_collection, collections), strict=True):
        objects |= {collection._replace(name=metadata(body)["name"]): body for body in answer.body.get("items") or ()}
        if not answer.is_ok and answer.status not in {HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED}:
            unlisted.append(collection)
    related = {ObjectId(DEFINITIONS, "", name.resource) for name in (*unlisted, *objects) if name.is_custom}
    for body in objects.values():
        spec = body.get("spec") or {}
        related.add(ObjectId("nodes", "", spec.get("nodeName", "")))
        related.add(ObjectId(VOLUMES, "", spec.get("volumeName", "")))
    objects |= read_existing(api, catalogue, sorted(name for name in related if name.name))
    return TerminatingNamespace(namespace, datetime.now(UTC), catalogue, objects)


def _may_block_deletion(resource: Resource) -> bool:
    return resource.name in _FULL_BODY_RESOURCES or (resource.is_namespaced and resource.name != "events")

"""Reads from the API server which of the deleted objects, and of the objects that they refer to, exist now."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from http import HTTPStatus

from nornir_etcd.apply.undelete.api import ACCEPT_METADATA, KubernetesClient
from nornir_etcd.apply.undelete.search.reader import map_in_threads
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Body, Catalogue, ObjectId, StoredObject, metadata
from nornir_etcd.plan.undelete.admission import Webhook, conversion_service, required_webhooks, with_webhook_warnings
from nornir_etcd.plan.undelete.choice import choose
from nornir_etcd.plan.undelete.existing import is_incomplete
from nornir_etcd.plan.undelete.helm import helm_releases, with_helm_remedies
from nornir_etcd.plan.undelete.item import (
    CLAIMS,
    DATA_RESOURCES,
    REVISIONS,
    WEBHOOKS,
    LiveObjects,
    UndeleteItem,
    field_at,
)
from nornir_etcd.plan.undelete.node_ports import node_ports, with_free_ports
from nornir_etcd.plan.undelete.owners import owners_of
from nornir_etcd.plan.undelete.rollouts import rollout_parts
from nornir_etcd.plan.undelete.versions import definition_of, served_version
from nornir_etcd.plan.undelete.volumes import volume_of

_EARLY_RESOURCES = dict.fromkeys((*DATA_RESOURCES, "pods"), "v1") | dict.fromkeys(
    (*REVISIONS, "statefulsets"), "apps/v1"
)
"""The resources whose objects may be created before their owners, each with its apiVersion."""


def read_items(
    api: KubernetesClient, catalogue: Catalogue, objects: Sequence[StoredObject], *, creates: bool
) -> tuple[list[UndeleteItem], LiveObjects]:
    """Read the related objects from the cluster, and return the decision for each object along with what was read."""
    by_id = {stored.id: stored for stored in objects}
    if creates:
        by_id = _find_incomplete(api, catalogue, {stored.id for stored in objects if not stored.skipped}) | by_id
    present = _read_present(api, catalogue, [stored for stored in by_id.values() if not stored.skipped])
    for name, stored in by_id.items():
        if stored.exists and stored.body and name not in present.objects and name not in present.unread:
            by_id[name] = replace(stored, exists=False)  # Its deletion has ended since the search.
    items = choose(by_id.values(), present, creates=creates)
    if creates:
        items = _check_obstacles(api, items, present)
    releases = helm_releases(by_id[item.id].body for item in items if item.state in {"planned", "exists"})
    secrets: dict[ObjectId, Body] = {}
    for namespace in {namespace for namespace, _ in releases}:
        secrets |= _list_metadata(api, ObjectId("secrets", namespace, ""), "?labelSelector=owner%3Dhelm")
    return with_helm_remedies(items, releases, secrets), present


def read_existing(api: KubernetesClient, catalogue: Catalogue, names: Iterable[ObjectId]) -> dict[ObjectId, Body]:
    """Read the named objects from the API server, and return those that exist, even if they are terminating."""
    urls = {name: name.url(resource.api_version) for name in names if (resource := catalogue.by_name(name.resource))}
    return {name: body for name, body in zip(urls, map_in_threads(api.find, urls.values()), strict=True) if body}


def read_services(api: KubernetesClient) -> list[Body]:
    """Return the Services of all namespaces; none if they cannot be listed."""
    return api.get("/api/v1/services").body.get("items") or []


def read_webhooks(api: KubernetesClient) -> list[Webhook]:
    """Read the admission webhooks that block requests if they do not answer (failurePolicy is not Ignore)."""
    configurations = {
        ObjectId(resource, "", metadata(body)["name"]): body
        for resource in WEBHOOKS
        for body in api.get(f"/apis/admissionregistration.k8s.io/v1/{resource}").body.get("items") or ()
    }
    return list(required_webhooks(configurations))


def _list_metadata(api: KubernetesClient, collection: ObjectId, query: str = "") -> dict[ObjectId, Body]:
    """List the metadata of a collection's objects; empty if the request fails, as it does for one unreadable object."""
    answer = api.get(collection.url(_EARLY_RESOURCES[collection.resource]) + query, ACCEPT_METADATA)
    return {collection._replace(name=metadata(body)["name"]): body for body in answer.body.get("items") or ()}


def _find_incomplete(
    api: KubernetesClient, catalogue: Catalogue, wanted: Collection[ObjectId]
) -> dict[ObjectId, StoredObject]:
    """Find the incomplete objects that an interrupted run has created before an owner that is in `wanted`."""
    namespaces = {name.namespace for name in wanted} - {""}
    collections = [ObjectId(resource, namespace, "") for namespace in namespaces for resource in _EARLY_RESOURCES]
    return {
        name: StoredObject(name, "an earlier run", exists=True)
        for bodies in map_in_threads(lambda collection: _list_metadata(api, collection), collections)
        for name, body in bodies.items()
        if is_incomplete(body) and any(owner in wanted for owner, _ in owners_of(body, name.namespace, catalogue))
    }


def _read_present(api: KubernetesClient, catalogue: Catalogue, objects: Sequence[StoredObject]) -> LiveObjects:
    previous_bodies = {stored.id: stored.body for stored in objects if stored.body}
    full_catalogue = catalogue.with_definitions(
        body for name, body in previous_bodies.items() if name.resource == DEFINITIONS
    )
    bodies = read_existing(api, catalogue, {definition_of(stored.id) for stored in objects if stored.id.is_custom})

    def urls(names: Iterable[ObjectId]) -> dict[ObjectId, str]:
        versions = {name: _version_to_read(name, previous_bodies.get(name, {}), bodies, catalogue) for name in names}
        return {name: name.url(version) for name, version in versions.items() if version and name not in bodies}

    existing = {stored.id for stored in objects if stored.exists}
    paths = urls(existing)
    answers = dict(zip(paths, map_in_threads(api.get, paths.values()), strict=True))
    bodies |= {name: answer.body for name, answer in answers.items() if answer.is_ok}
    gone = {name for name, answer in answers.items() if answer.status == HTTPStatus.NOT_FOUND}
    unread = frozenset(existing - gone - bodies.keys())
    states = [*previous_bodies.items(), *bodies.items()]
    owners = {owner for name, body in states for owner, _ in owners_of(body, name.namespace, full_catalogue) if owner}
    related = {volume for name, body in states if (volume := volume_of(name, body))}
    related |= {ObjectId(NAMESPACES, "", name.namespace) for name in previous_bodies if name.namespace}
    related |= {part for stored in objects for part in rollout_parts(stored)}
    bodies |= read_existing(
        api, catalogue, {definition_of(owner) for owner in owners if owner.is_custom} - bodies.keys()
    )
    paths = urls(owners | related)
    bodies |= {name: body for name, body in zip(paths, map_in_threads(api.find, paths.values()), strict=True) if body}
    terminating = {name for name, body in bodies.items() if metadata(body).get("deletionTimestamp")}
    uids = {name: metadata(bodies[name])["uid"] for name in (owners & bodies.keys()) - terminating}
    return LiveObjects(
        full_catalogue,
        uids,
        bodies,
        _read_claim_users(api, {name for name in terminating if name.resource == CLAIMS}),
        unread,
    )


def _version_to_read(name: ObjectId, previous: Body, definitions: Mapping[ObjectId, Body], catalogue: Catalogue) -> str:
    """Return the apiVersion in which to read an object. The preferred one may need a webhook that was deleted too."""
    if definition := definitions.get(definition_of(name)):
        return served_version(definition, previous.get("apiVersion", ""))
    resource = catalogue.by_name(name.resource)
    return resource.api_version if resource else ""


def _read_claim_users(api: KubernetesClient, claims: Collection[ObjectId]) -> dict[ObjectId, list[str]]:
    """Read the names of the Pods that block each claim's deletion. A Pod does so once it is scheduled to a node."""
    users: dict[ObjectId, list[str]] = {claim: [] for claim in claims}
    for namespace in {claim.namespace for claim in claims}:
        for pod in api.get(ObjectId("pods", namespace, "").url("v1")).body.get("items") or ():
            for volume in pod["spec"].get("volumes") or ():
                claim = ObjectId(CLAIMS, namespace, field_at(volume, "persistentVolumeClaim", "claimName"))
                if claim in users and pod["spec"].get("nodeName"):
                    users[claim].append(metadata(pod)["name"])
    return users


def _check_obstacles(api: KubernetesClient, items: list[UndeleteItem], present: LiveObjects) -> list[UndeleteItem]:
    """Return the items, refused if a node port is taken, or with a warning if they need a missing webhook."""
    planned = {item.id: item.body for item in items if item.state == "planned"}
    if not planned:
        return items
    if exposed := {name for name, body in planned.items() if name.resource == "services" and node_ports(body)}:
        services = read_services(api)
        items = [with_free_ports(item, services) if item.id in exposed else item for item in items]
    webhooks = read_webhooks(api)
    definitions = (body for name, body in {**planned, **present.objects}.items() if name.resource == DEFINITIONS)
    called = {*(webhook.service for webhook in webhooks), *map(conversion_service, definitions)}
    return with_webhook_warnings(
        items, webhooks, {**present.objects, **read_existing(api, present.catalogue, filter(None, called))}
    )

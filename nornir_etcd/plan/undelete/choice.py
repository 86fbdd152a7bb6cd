"""Decides for each stored object whether it is created again, with which content, and at which stage."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace

from nornir_etcd.model.objects import NAMESPACES, Body, ObjectId, StoredObject, metadata
from nornir_etcd.plan.undelete.bodies import creation_body, side_effect, without_cluster_ip
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.existing import (
    changed_fields,
    explain_terminating,
    is_blank_account,
    is_default_account,
    is_incomplete,
    with_remedy,
)
from nornir_etcd.plan.undelete.finished import runs_once
from nornir_etcd.plan.undelete.item import (
    CLAIMS,
    DATA_RESOURCES,
    FOLDER,
    REVISIONS,
    RUN_AGAIN,
    LiveObjects,
    UndeleteItem,
    field_at,
    kubectl,
    stage_of,
)
from nornir_etcd.plan.undelete.managers import managers_of
from nornir_etcd.plan.undelete.owners import owners_of, with_controller, with_owners
from nornir_etcd.plan.undelete.rollouts import is_superseded, pods_to_keep, with_rollout
from nornir_etcd.plan.undelete.skipping import (
    CONTROLLED,
    FINISHED,
    UNFINISHED,
    is_controlled,
    skip_reason,
    snapshot_content,
)
from nornir_etcd.plan.undelete.versions import definition_of, in_served_version
from nornir_etcd.plan.undelete.volumes import with_volume


def choose(objects: Iterable[StoredObject], present: LiveObjects, *, creates: bool = True) -> list[UndeleteItem]:
    """Return an item with the decision for each object, in the order in which the objects are created.

    Args:
        objects: the objects that the search has found. Even if an object exists, the body is its previous state.
        present: the related objects that the cluster has now.
        creates: whether the objects are created, not written to files. A file cannot name an owner that is missing.
    """
    by_id = {stored.id: stored for stored in objects}
    pods = pods_to_keep(by_id)
    items = {name: _initial_item(stored, by_id, present, pods, creates=creates) for name, stored in by_id.items()}
    bodies = {name: item.body for name, item in items.items() if item.state == "planned"} | dict(present.objects)
    for name, item in items.items():
        if item.is_begun and not by_id[name].body:
            by_id[name] = replace(by_id[name], body=present.objects[name])
        elif item.state == "planned" and not item.is_begun:
            items[name] = _adapt_for_creation(item, by_id[name], bodies, creates=creates)
    items = _resolve_owners(items, by_id, present, creates=creates)
    for name, item in items.items():
        if item.state == "exists" and item.differences:
            items[name] = with_remedy(item, by_id[name].body, items, present)
        elif item.state == "planned" and not item.is_begun:
            items[name] = with_volume(item, items, present, creates=creates)
    return sorted(_with_needs(items, by_id, present), key=lambda item: (item.stage, item.id))


def _initial_item(
    stored: StoredObject,
    objects: Mapping[ObjectId, StoredObject],
    present: LiveObjects,
    pods: set[ObjectId],
    *,
    creates: bool,
) -> UndeleteItem:
    """Return the decision for an object before its owners are considered. `pods` are the Pods that rollouts need."""
    name = stored.id
    item = UndeleteItem(
        name, stored.source, "planned", stage=(stage_of(name.resource), 0), managers=managers_of(stored.body)
    )
    if stored.skipped:
        return item.as_skipped(stored.skipped)
    if stored.problem:
        return replace(item, state="unreadable", reason=stored.problem)
    is_terminating = bool(field_at(present.objects.get(name), "metadata", "deletionTimestamp"))
    if stored.exists and not is_terminating:
        return _item_for_existing(item, stored, objects, present, creates=creates)
    reason = skip_reason(stored, objects)
    is_in_rollout = reason == CONTROLLED and (name.resource in REVISIONS or name in pods)
    if reason and not is_in_rollout and (creates or not stored.is_named):
        return item.as_skipped(reason, _skip_remedy(stored, reason))
    if is_terminating and (creates or not stored.body):
        return item.as_refused(*explain_terminating(name, present))
    item = replace(item, body=creation_body(stored), is_early=name.resource in DATA_RESOURCES or is_controlled(stored))
    if is_superseded(stored, objects):
        item.body["spec"]["replicas"] = 0
    return item.with_note("it keeps its revision") if name in pods else item.with_note(*side_effect(stored))


def _skip_remedy(stored: StoredObject, reason: str) -> str:
    """Return how the operator can get a skipped volume snapshot or one-off workload; empty for other objects.

    Naming a finished workload does not start it again, because one target may match hundreds of them.
    """
    if content := snapshot_content(stored):
        return (
            f"if the VolumeSnapshotContent {content} was retained, import its snapshotHandle as a pre-provisioned one"
        )
    if reason == UNFINISHED:
        return f"to start it again, run {undelete_command([stored.id])}"
    if reason == FINISHED and (stored.is_named or not runs_once(stored)):
        return file_remedy(stored.id)
    return ""


def file_remedy(name: ObjectId) -> str:
    """Return how the operator gets an object that `undelete` does not create."""
    return f"to get it anyway, run {undelete_command([name], '--to-folder', FOLDER)} and create it with kubectl"


def _item_for_existing(
    item: UndeleteItem,
    stored: StoredObject,
    objects: Mapping[ObjectId, StoredObject],
    present: LiveObjects,
    *,
    creates: bool,
) -> UndeleteItem:
    body = present.objects.get(item.id, {})
    if creates and is_incomplete(body):
        reason = "an earlier run has created it, and this one completes it"
        return replace(
            item, reason=reason, body=creation_body(replace(stored, body=body)), is_begun=True, is_early=True
        )
    paths = changed_fields(stored, objects, present) if body else ()
    is_named = stored.is_named and item.id.resource != NAMESPACES  # Naming a namespace selects its content.
    if not creates and stored.body and (paths or is_named):
        previous = creation_body(stored)
        if body and item.id.resource == "services" and "spec.clusterIP" not in paths:
            previous = previous if previous["spec"].get("clusterIP") == "None" else without_cluster_ip(previous)
        return replace(item, reason="it exists, and its file has the former state", body=previous, differences=paths)
    namespace = present.objects.get(ObjectId(NAMESPACES, "", item.id.namespace), {})
    if paths and is_blank_account(item.id, body) and is_incomplete(namespace):
        return replace(item, reason="it gets its former settings", body=creation_body(stored))
    if item.id in present.unread:
        item = item.with_note(
            "it cannot be read, and was not compared", f"when {kubectl('get', item.id)} works, {RUN_AGAIN}"
        )
    return replace(item, state="exists", differences=paths)


def _adapt_for_creation(
    item: UndeleteItem, stored: StoredObject, bodies: Mapping[ObjectId, Body], *, creates: bool
) -> UndeleteItem:
    name = definition_of(item.id)
    if not creates and is_default_account(item.id) and not (stored.exists or is_blank_account(item.id, item.body)):
        return item.with_note("Kubernetes creates it first, without its settings", "pass its file to kubectl replace")
    if name not in bodies:
        return with_rollout(item, stored, bodies, creates=creates)
    if creates and metadata(bodies[name]).get("deletionTimestamp"):
        return item.as_refused("its definition is still being deleted", f"see {undelete_command([name], '--dry-run')}")
    return in_served_version(item, bodies[name], creates=creates)


def _resolve_owners(
    items: Mapping[ObjectId, UndeleteItem],
    objects: Mapping[ObjectId, StoredObject],
    present: LiveObjects,
    *,
    creates: bool,
) -> dict[ObjectId, UndeleteItem]:
    decided: dict[ObjectId, UndeleteItem] = {}

    def decide(name: ObjectId, dependents: tuple[ObjectId, ...]) -> UndeleteItem:
        if name not in decided:
            stored = objects[name]
            chain = (*dependents, name)
            names = (owner for owner, _ in owners_of(stored.body, name.namespace, present.catalogue) if owner)
            owners = {owner: decide(owner, chain) for owner in names if owner in items and owner not in chain}
            item = with_controller(items[name], stored, owners, present)
            decided[name] = with_owners(item, stored, owners, present, creates=creates)
        return decided[name]

    return {name: decide(name, ()) for name in items}


def _with_needs(
    items: Mapping[ObjectId, UndeleteItem], objects: Mapping[ObjectId, StoredObject], present: LiveObjects
) -> list[UndeleteItem]:
    """Return the items with `needs` set: the objects that must exist first, or a controller would create new ones."""
    claimants = {
        (item.id.namespace, f"{metadata(template).get('name')}-{item.id.name}"): item.id
        for item in items.values()
        if item.id.resource == "statefulsets"
        for template in field_at(item.body, "spec", "volumeClaimTemplates") or ()
    }
    needs = defaultdict(list)
    for name, item in items.items():
        stored = objects[name]
        is_early = item.is_early or name.resource in DATA_RESOURCES or is_controlled(stored)
        is_idle = name.resource == "replicasets" and not field_at(stored.body, "spec", "replicas")
        if not is_early or is_idle or item.state in {"exists", "left-out"}:
            continue
        makers = {owner for owner, _ in owners_of(stored.body, name.namespace, present.catalogue)}
        if name.resource == CLAIMS:
            makers.add(claimants.get((name.namespace, re.sub(r"-\d+$", "", name.name))))
        for maker in filter(None, makers):
            if maker in items and item.stage < items[maker].stage:
                needs[maker].append(name)
    return [replace(item, needs=tuple(needs[name])) for name, item in items.items()]

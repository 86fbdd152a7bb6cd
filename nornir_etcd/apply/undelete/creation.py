"""Creates one object, and reports the fields in which the result differs from the request."""

import json
from copy import deepcopy
from dataclasses import replace

from nornir_etcd.apply.undelete.api import ApiResponse
from nornir_etcd.apply.undelete.refusal import explain_rejection
from nornir_etcd.apply.undelete.undeletion import Undeletion
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Body, Catalogue, ObjectId, metadata
from nornir_etcd.plan.undelete.bodies import PENDING_OWNERS, without_cluster_ip
from nornir_etcd.plan.undelete.differences import differences
from nornir_etcd.plan.undelete.existing import explain_terminating, is_blank_account, is_incomplete, with_remedy
from nornir_etcd.plan.undelete.item import RUN_AGAIN, TO_FOLDER, VOLUMES, LiveObjects, UndeleteItem, field_at
from nornir_etcd.plan.undelete.rejection import redact_message
from nornir_etcd.plan.undelete.volumes import volume_of


def create(work: Undeletion, item: UndeleteItem) -> tuple[UndeleteItem, Body]:
    """Create an item's object. Return the item with its outcome, and the new body; empty if nothing was created."""
    url = item.id.url(item.body["apiVersion"])
    if item.is_begun and (begun := work.api.find(url)):
        return _record_creation(work, item, begun)
    if obstacle := _prepare_or_refuse(work, item):
        return obstacle, {}
    body = deepcopy(item.body)
    if item.owners.keys() - work.uids.keys():
        metadata(body).setdefault("annotations", {})[PENDING_OWNERS] = json.dumps(list(item.owners.values()))
    elif item.owners:
        metadata(body)["ownerReferences"] = work.references(item)
    collection = item.id._replace(name="").url(body["apiVersion"])
    answer = work.api.create(collection, body)
    if _is_address_taken(answer):
        answer = work.api.create(collection, without_cluster_ip(body))
        if answer.is_ok:
            item = item.with_note("it has another cluster IP: the former one is taken", "update what uses that address")
            item = replace(item, differences=("spec.clusterIP",))
    if answer.is_ok:
        return _record_creation(work, _with_server_changes(item, answer.body), answer.body)
    # Admission and allocators answer before the storage does, so a conflict may have another status.
    if (existing := work.api.get(url)).is_ok:
        return _resolve_conflict(work, item, body, existing.body)
    return explain_rejection(work.api, item, answer), {}


def _prepare_or_refuse(work: Undeletion, item: UndeleteItem) -> UndeleteItem | None:
    if not item.is_early and (lacking := [owner for owner in item.owners if owner not in work.uids]):
        return item.as_refused(f"its owner {lacking[0]} did not come back")
    if lacking := [name for name in item.needs if name not in work.uids]:
        needed = work.items[lacking[0]]
        return item.as_refused(f"it waits for {needed.id}: {needed.reason}", needed.remedy)
    if item.volume and (reason := _free_volume(work, item)):
        return item.as_refused(reason, RUN_AGAIN)
    return None


def _record_creation(work: Undeletion, item: UndeleteItem, body: Body) -> tuple[UndeleteItem, Body]:
    work.uids[item.id] = metadata(body)["uid"]
    if item.id.resource == DEFINITIONS:  # A CRD's objects are refused until it is established.
        work.wait(item.id.url(body["apiVersion"]), _is_established)
    return replace(item, state="created"), body


def _with_server_changes(item: UndeleteItem, body: Body) -> UndeleteItem:
    if paths := differences(item.id, item.body, body):
        reason = "the API server has changed it: by admission, a default or its schema"
        item = item.with_note(reason, f"check these fields; to see the former ones, {TO_FOLDER}")
    return replace(item, differences=(*item.differences, *paths))


def _resolve_conflict(work: Undeletion, item: UndeleteItem, body: Body, existing: Body) -> tuple[UndeleteItem, Body]:
    volumes = filter(None, (volume_of(item.id, state) for state in (body, existing)))
    bodies = {name: volume for name in volumes if (volume := work.api.find(name.url("v1")))}
    present = LiveObjects(Catalogue(), objects={item.id: existing, **bodies})
    if metadata(existing).get("deletionTimestamp"):
        return item.as_refused(*explain_terminating(item.id, present)), {}
    if is_incomplete(existing):  # The request has arrived twice.
        return _record_creation(work, _with_server_changes(item, existing), existing)
    paths = differences(item.id, body, existing)
    namespace = work.items.get(ObjectId(NAMESPACES, "", item.id.namespace))
    if namespace and namespace.state == "created" and is_blank_account(item.id, existing):
        metadata(body)["resourceVersion"] = metadata(existing)["resourceVersion"]
        answer = work.api.update(item.id.url("v1"), body)
        return (
            _record_creation(work, item, answer.body)
            if answer.is_ok
            else (explain_rejection(work.api, item, answer), {})
        )
    work.uids[item.id] = metadata(existing)["uid"]
    item = replace(item, state="exists", reason="", remedy="", differences=paths)
    return with_remedy(item, body, {}, present) if paths else item, {}


def _is_address_taken(answer: ApiResponse) -> bool:
    causes = field_at(answer.body, "details", "causes") if not answer.is_ok else ()
    return any(str(cause.get("field")).startswith("spec.clusterIP") for cause in causes or ())


def _is_established(definition: Body) -> bool:
    conditions = field_at(definition, "status", "conditions") or ()
    return any((condition["type"], condition["status"]) == ("Established", "True") for condition in conditions)


def _free_volume(work: Undeletion, claim: UndeleteItem) -> str:
    """Remove the old claim's UID from a released volume, so that the new claim can bind. Return any failure as text.

    A request that only removes fields makes nobody a field manager.
    """
    name = metadata(claim.volume)["name"]
    url = ObjectId(VOLUMES, "", name).url("v1")
    volume = work.api.find(url) or {}
    planned = claim.volume["spec"]["claimRef"]
    reference = volume.get("spec", {}).get("claimRef") or {}
    if reference == {field: value for field, value in planned.items() if field not in {"uid", "resourceVersion"}}:
        return ""
    if reference != planned or volume["status"].get("phase") != "Released":
        return f"its volume {name} is not Released, or has changed since the plan"
    unchanged = {"resourceVersion": metadata(volume)["resourceVersion"]}
    answer = work.api.patch(url, {"metadata": unchanged, "spec": {"claimRef": {"uid": None, "resourceVersion": None}}})
    return "" if answer.is_ok else f"its volume {name} was not changed: {redact_message(answer.message, volume)}"

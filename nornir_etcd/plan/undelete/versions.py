"""Chooses the version of the API for a custom resource.

etcd keeps an object in the version in which it was last written, even after its definition has stopped serving that.
"""

import json
from dataclasses import replace

from nornir_etcd.model.objects import DEFINITIONS, Body, ObjectId
from nornir_etcd.plan.undelete.item import RUN_AGAIN, TO_FOLDER, UndeleteItem, field_at, kubectl


def definition_of(name: ObjectId) -> ObjectId:
    """Return the ID of the CRD that defines a custom object."""
    return ObjectId(DEFINITIONS, "", name.resource)


def served_version(definition: Body, api_version: str) -> str:
    """Return `api_version` if the CRD serves it, or else a served version, preferably the storage version.

    The result is empty if the CRD serves no version.
    """
    spec = definition["spec"]
    versions = sorted(spec["versions"], key=lambda version: not version.get("storage"))
    served = [f"{spec['group']}/{version['name']}" for version in versions if version.get("served")]
    return api_version if api_version in served else next(iter(served), "")


def has_conversion(definition: Body) -> bool:
    """Whether a CRD has a conversion webhook. Without one, its versions differ in nothing but apiVersion."""
    return bool(field_at(definition, "spec", "conversion", "strategy") == "Webhook")


def in_served_version(item: UndeleteItem, definition: Body, *, creates: bool) -> UndeleteItem:
    """Return an item in a version that the API server accepts, or with the remedy if it cannot be converted."""
    stored = item.body["apiVersion"]
    served = served_version(definition, stored)
    if served == stored:
        return item
    if served and not has_conversion(definition):
        relabelled = replace(item, body={**item.body, "apiVersion": served})
        return relabelled.with_note(f"it returns as {served}: {stored} is no longer served")
    reason = f"{stored} is no longer served"
    if served:
        reason += ", and only a webhook can convert it"
    names = [version["name"] for version in definition["spec"]["versions"]]
    version = stored.rpartition("/")[2]
    if version in names:
        patch = [{"op": "replace", "path": f"/spec/versions/{names.index(version)}/served", "value": True}]
        serve = kubectl("patch", definition_of(item.id), "--type=json", "-p", json.dumps(patch, separators=(",", ":")))
        remedy = f"run {serve}, {RUN_AGAIN if creates else 'create it'}, and set that back to false"
    else:
        remedy = f"rewrite its file for {served or 'a served version'}, and create it with kubectl"
        remedy = f"{TO_FOLDER}, {remedy}" if creates else remedy
    return item.as_refused(reason, remedy) if creates else item.with_note(reason, remedy)

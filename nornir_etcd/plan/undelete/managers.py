"""Restores the previous field managers (managedFields) of a recreated object.

The creator of an object manages all its fields, whatever managedFields it sends. The next server-side apply of another
manager then fails with a conflict. Only a later request that changes nothing else can set managedFields:
https://kubernetes.io/docs/reference/using-api/server-side-apply/
"""

from collections.abc import Iterable, Mapping
from copy import deepcopy

from nornir_etcd.model.objects import Body, metadata
from nornir_etcd.plan.undelete.item import field_at

MANAGER = "nornir-etcd"


def managers_of(body: Body) -> list[Body]:
    """Return the managedFields of an object."""
    return metadata(body).get("managedFields") or []


def has_own_manager(body: Body) -> bool:
    """Whether nornir-etcd is still among the field managers of an object."""
    return any(entry.get("manager") == MANAGER for entry in managers_of(body))


def managers_at(body: Body, *path: str) -> list[Body]:
    """Return the entries of managedFields that own the field at `path`."""
    keys = [f"f:{name}" for name in path]
    return [entry for entry in managers_of(body) if field_at(entry, "fieldsV1", *keys) is not None]


def restored_managers(previous: Iterable[Body], present: Body, uids: Mapping[str, str]) -> list[Body]:
    """Return the managedFields to send: the previous entries, merged with those of other managers since the creation.

    Args:
        previous: the managedFields before the deletion.
        present: the object as it is now.
        uids: the current UID of each owner, by its previous UID.
    """
    entries: dict[tuple[object, ...], Body] = {}
    for entry in (*(_with_owners(entry, uids) for entry in previous), *managers_of(present)):
        # A manager that uses server-side apply has one entry. Any other has one for each version of the API.
        version = entry.get("apiVersion") if entry.get("operation") == "Update" else ""
        key = (entry.get("manager"), entry.get("operation"), entry.get("subresource"), version)
        if entry.get("manager") != MANAGER:
            earlier = entries.get(key, {}).get("fieldsV1")
            fields = entry.get("fieldsV1") or {}
            entries[key] = {**entry, "fieldsV1": _union(earlier, fields) if earlier and fields else fields}
    return list(entries.values()) or [{}]  # An empty list would change nothing.


def _with_owners(entry: Body, uids: Mapping[str, str]) -> Body:
    entry = deepcopy(entry)
    references = field_at(entry, "fieldsV1", "f:metadata", "f:ownerReferences") or {}
    for previous, present in uids.items():
        if (key := f'k:{{"uid":"{previous}"}}') in references:
            references[key.replace(previous, present)] = references.pop(key)
    return entry


def _union(first: Body, second: Body) -> Body:
    """Return the union of two fieldsV1 sets. An empty set means the field itself, as "." does among other keys."""
    if first == second:
        return first
    shared = {key: _union(first[key], second[key]) for key in first.keys() & second.keys()}
    return {**(first or {".": {}}), **(second or {".": {}}), **shared}

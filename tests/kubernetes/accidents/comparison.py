"""Compares all objects of a cluster at two times. It imports nothing of the package, to share none of its errors."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

MISSING = ["(missing)"]
ADDED = ["(added)"]
UID = "[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
SET_BY_SERVER = ("uid", "resourceVersion", "creationTimestamp", "generation")
BOOKKEEPING = (
    "endpoints.kubernetes.io/last-change-trigger-time",
    "pv.kubernetes.io/bound-by-controller",
)
"""With these annotations, the controller manager only notes when and how it has acted."""


class Name(NamedTuple):
    """An object. A name that ends with `*` stands for all that a controller has generated with this prefix."""

    resource: str
    group: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return "/".join(filter(None, (self.namespace, self.resource, self.name)))


Objects = dict[Name, Any]


def namespace_named(name: str) -> Name:
    return Name("namespaces", "", "", name)


def definition_named(name: str) -> Name:
    return Name("customresourcedefinitions", "apiextensions.k8s.io", "", name)


def differences(before: Objects, after: Objects) -> dict[Name, list[str]]:
    """Return the fields that differ for each object that is not the same, or MISSING or ADDED."""
    former = _contents(before)
    present = _contents(after)
    changes = dict.fromkeys(former.keys() - present.keys(), MISSING)
    changes |= dict.fromkeys(present.keys() - former.keys(), ADDED)
    for name in former.keys() & present.keys():
        if fields := list(_unequal_fields(former[name], present[name])):
            changes[name] = fields
    return dict(sorted(changes.items()))


def _unequal_fields(former: Any, present: Any, path: str = "") -> Iterator[str]:
    if former == present:
        return
    if isinstance(former, dict) and isinstance(present, dict):
        for field in sorted(former.keys() | present.keys()):
            yield from _unequal_fields(former.get(field), present.get(field), f"{path}.{field}")
    else:
        yield path


def _contents(objects: Objects) -> Objects:
    """Return what must be equal. Each UID becomes the name of its object, so one that points nowhere differs."""
    names = {body["metadata"]["uid"]: str(name) for name, body in objects.items()}
    contents = {}
    for name, body in objects.items():
        content = json.loads(re.sub(UID, lambda match: names.get(match[0], match[0]), json.dumps(body)))
        if name.resource == "pods" and _has_controller(body):
            content = _pod(content)
        else:
            _strip(name, content)
        contents[name] = content
    return contents


def _has_controller(body: Any) -> bool:
    return any(owner.get("controller") for owner in body["metadata"].get("ownerReferences", ()))


def lasting_name(resource: str, body: Any) -> str:
    """Return the name without the random suffix that a controller gives to its Pods and EndpointSlices."""
    metadata = body["metadata"]
    has_ordinal = "statefulset.kubernetes.io/pod-name" in metadata.get("labels", {})
    is_generated = "generateName" in metadata and _has_controller(body) and not has_ordinal
    if resource in {"pods", "endpointslices"} and is_generated:
        return f"{metadata['generateName']}*"
    return metadata["name"]


def _pod(body: Any) -> Any:
    """Return what a controller's Pods run. Admission gives each of them a volume with a random name."""
    pods = [body, *body.get("siblings", ())]
    return {
        "images": sorted([container["image"] for container in pod["spec"]["containers"]] for pod in pods),
        "owners": [pod["metadata"]["ownerReferences"] for pod in pods],
    }


def _strip(name: Name, body: Any) -> None:
    """Remove what no client can set, and what controllers compute."""
    metadata = body["metadata"]
    for field in (*SET_BY_SERVER, "name"):
        metadata.pop(field, None)
    annotations = metadata.get("annotations", {})
    metadata["annotations"] = {key: value for key, value in annotations.items() if key not in BOOKKEEPING}
    metadata["managedFields"] = _managers(metadata.get("managedFields", ()))
    if name.resource == "persistentvolumes":
        body["spec"].get("claimRef", {}).pop("resourceVersion", None)
    if name.resource in {"persistentvolumes", "persistentvolumeclaims"}:
        body["status"] = {"phase": body["status"]["phase"]}
    elif body["hasStatusSubresource"]:
        body.pop("status", None)


def _managers(entries: Any) -> dict[str, dict[str, bool]]:
    """Return the fields of each manager, which decide whether the next server-side apply has a conflict."""
    managers: dict[str, dict[str, bool]] = {}
    for entry in entries:
        if entry.get("subresource") != "status":
            for path in _managed_paths(entry["fieldsV1"]):
                managers.setdefault(f"{entry['manager']} ({entry['operation']})", {})[path] = True
    return managers


def _managed_paths(fields: Any, path: str = "") -> Iterator[str]:
    for key, below in fields.items():
        field = key.removeprefix("f:")
        if below:
            yield from _managed_paths(below, f"{path}{field}.")
        elif field not in {".", *BOOKKEEPING}:
            yield path + field


def has_finished(body: Any) -> bool:
    """Return whether it is a Job or a custom resource that has run to its end, and so must not run again."""
    conditions = (body.get("status") or {}).get("conditions") or ()
    return any(entry["type"] in {"Complete", "Succeeded"} and entry["status"] == "True" for entry in conditions)


def owners(name: Name, objects: Objects) -> set[Name]:
    """Return the objects that own one, with or without a reference."""
    body = objects[name]
    if name.resource == "endpoints":
        return {name._replace(resource="services")}
    if name.resource == "ipaddresses":
        service = body["spec"]["parentRef"]
        return {Name("services", "", service["namespace"], service["name"])}
    if name.resource == "apiservices":  # The server registers one for the definitions of each group.
        definitions = (other for other in objects if other == definition_named(other.name))
        return {other for other in definitions if objects[other]["spec"]["group"] == body["spec"].get("group")}
    uids = {owner["uid"] for owner in body["metadata"].get("ownerReferences", ())}
    if not uids:
        return set()
    return {other for other, candidate in objects.items() if candidate["metadata"]["uid"] in uids}


def ancestors(name: Name, objects: Objects) -> set[Name]:
    """Return the object, and all whose deletion would delete it: owners, namespaces and definitions."""
    containers = {namespace_named(name.namespace), definition_named(f"{name.resource}.{name.group}")}
    parents = (containers | owners(name, objects)) & objects.keys()
    return {name}.union(*(ancestors(parent, objects) for parent in parents))


def with_dependents(objects: Objects, is_chosen: Callable[[Name], bool]) -> set[Name]:
    """Return the chosen objects, and all that Kubernetes deletes with them."""
    return {name for name in objects if any(map(is_chosen, ancestors(name, objects)))}

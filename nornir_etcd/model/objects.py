"""Kubernetes objects, and how they are named in etcd, in the API and by kubectl."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple
from urllib.parse import quote

from nornir_etcd.etcd.keys import locate_key
from nornir_etcd.etcd.resources import RENAMED

Body = dict[str, Any]
"""The content of a Kubernetes object, as parsed JSON."""
NAMESPACES = "namespaces"
DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"
_FOLDERS = {resource.decode(): folder.decode() for folder, resource in RENAMED.items()}
_GROUPS_IN_KEYS = ("apiextensions.k8s.io", "apiregistration.k8s.io")
"""The built-in API groups whose name appears in their etcd keys, as the group of a custom resource does."""
_BUILT_IN_GROUPS = frozenset(
    """admissionregistration.k8s.io certificates.k8s.io coordination.k8s.io discovery.k8s.io events.k8s.io
    flowcontrol.apiserver.k8s.io internal.apiserver.k8s.io networking.k8s.io node.k8s.io rbac.authorization.k8s.io
    resource.k8s.io scheduling.k8s.io storage.k8s.io storagemigration.k8s.io""".split()  # noqa: SIM905 - a long list
)
"""The remaining built-in API groups with a dot in their name. Their etcd keys do not contain the group."""
ObjectState = Literal["deleted", "planned", "created", "written", "exists", "left-out", "unreadable", "refused"]
"""The status of a deleted object, in plans and reports."""


class ObjectId(NamedTuple):
    """The resource, namespace and name of a Kubernetes object.

    The resource includes its API group only if the etcd key does: `secrets`, but `widgets.example.com`.
    """

    resource: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.resource}/{self.name}"

    @property
    def is_custom(self) -> bool:
        """Whether the object is a custom resource."""
        return self.resource.partition(".")[2] not in {"", *_GROUPS_IN_KEYS}

    @property
    def prerequisites(self) -> tuple[ObjectId, ...]:
        """The objects that must exist before this one: its CustomResourceDefinition and its Namespace, if any."""
        definition = [ObjectId(DEFINITIONS, "", self.resource)] if self.is_custom else []
        namespace = [ObjectId(NAMESPACES, "", self.namespace)] if self.namespace else []
        return (*definition, *namespace)

    def key(self, prefix: bytes) -> bytes:
        """Return the object's key in etcd. `prefix` is --etcd-prefix, with a slash at both ends."""
        return resource_key_prefix(prefix, self.resource, self.namespace) + self.name.encode()

    def is_name_of(self, body: Body) -> bool:
        """Whether `body` really describes the object with this ID.

        A plan shows the etcd key, but the body decides what the API server creates, so the two must agree.
        """
        fields = body.get("metadata")
        if not self.name or not isinstance(fields, dict) or fields.get("name") != self.name:
            return False
        group, _, version = str(body.get("apiVersion")).rpartition("/")
        has_group = not self.is_custom or group == self.resource.partition(".")[2]
        return has_group and bool(re.fullmatch("[a-z][a-z0-9-]*", version))

    def url(self, api_version: str) -> str:
        """Return the object's path in the Kubernetes API, or the path of its collection if the name is empty."""
        group, _, version = api_version.rpartition("/")
        root = "/apis" if group else "/api"
        within = [NAMESPACES, self.namespace] if self.namespace else []
        parts = [group, version, *within, self.resource.partition(".")[0], self.name]
        return "/".join([root, *(quote(part, safe="") for part in parts if part)])


def resource_key_prefix(prefix: bytes, resource: str, namespace: str = "") -> bytes:
    """Return the prefix of the etcd keys of a resource, in one namespace or in all."""
    plural, _, group = resource.partition(".")
    folder = f"{group}/{plural}" if group else _FOLDERS.get(plural, plural)
    return prefix + "".join(f"{part}/" for part in (folder, namespace) if part).encode()


def object_id_of(prefix: bytes, key: bytes) -> ObjectId:
    """Return the ID of the Kubernetes object that is stored under an etcd key."""
    place = locate_key(key, prefix)
    return ObjectId(place.resource, place.namespace, key.rpartition(b"/")[2].decode(errors="replace"))


@dataclass(frozen=True)
class StoredObject:
    """A Kubernetes object as it was found in etcd's history or in a backup.

    Attributes:
        id: the object's resource, namespace and name.
        source: the history or the backup in which the object was found.
        body: the object's content; empty if it was not read, or is unreadable.
        problem: why the content is unreadable.
        exists: whether the cluster has an object with this ID, which was created again or is still being deleted.
        is_named: whether the operator has named the object, or its resource.
        skipped: why the object is not part of the operator's request; empty if it is.
    """

    id: ObjectId
    source: str
    body: Body = field(default_factory=dict, repr=False)
    problem: str = ""
    exists: bool = False
    is_named: bool = False
    skipped: str = ""

    @property
    def is_terminating(self) -> bool:
        """Whether the object already had a deletionTimestamp when it was stored."""
        return bool(metadata(self.body).get("deletionTimestamp"))


def metadata(body: Mapping[str, Any]) -> Body:
    """Return the metadata of an object."""
    return body.get("metadata") or {}


def owner_references(body: Mapping[str, Any]) -> list[Body]:
    """Return the references to an object's owners."""
    return metadata(body).get("ownerReferences") or []


class Resource(NamedTuple):
    """A type of Kubernetes object that an API server stores, such as `deployments` in the group `apps`."""

    group: str
    version: str
    plural: str
    kind: str
    is_namespaced: bool
    aliases: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The resource's name as an `ObjectId` has it: the plural, with the group if the etcd keys contain that."""
        is_built_in = "." not in self.group or self.group in _BUILT_IN_GROUPS
        return self.plural if is_built_in else f"{self.plural}.{self.group}"

    @property
    def api_version(self) -> str:
        """The `apiVersion` of the resource's objects, such as `apps/v1`."""
        return f"{self.group}/{self.version}".lstrip("/")

    def is_called(self, word: str) -> bool:
        """Whether kubectl accepts `word` as a name for this resource, such as `deploy` or `Deployment.apps`."""
        name, _, group = word.lower().partition(".")
        is_its_group = group in {"", self.group, f"{self.version}.{self.group}"}
        return is_its_group and name in {self.plural, self.kind.lower(), *self.aliases}


class Catalogue(NamedTuple):
    """The known Kubernetes resources, in the order in which kubectl prefers them."""

    resources: tuple[Resource, ...] = ()

    def by_kubectl_name(self, word: str) -> Resource | None:
        """Return the resource that kubectl would choose for a name such as `deploy`; None if there is none."""
        return next((resource for resource in self.resources if resource.is_called(word)), None)

    def by_name(self, name: str) -> Resource | None:
        """Return the resource with this exact name, as in `ObjectId.resource`; None if there is none."""
        return next((resource for resource in self.resources if resource.name == name), None)

    def owner(self, reference: Mapping[str, Any], namespace: str) -> ObjectId | None:
        """Return the ID that an ownerReference of an object in `namespace` points to; None if its kind is unknown."""
        group = str(reference.get("apiVersion")).rpartition("/")[0]
        for resource in self.resources:
            if (resource.group, resource.kind) == (group, reference.get("kind")):
                return ObjectId(resource.name, namespace if resource.is_namespaced else "", str(reference.get("name")))
        return None

    def with_definitions(self, definitions: Iterable[Body]) -> Catalogue:
        """Return a copy that also has the resources of these CustomResourceDefinitions."""
        return Catalogue((*self.resources, *map(resource_of_crd, definitions)))


def resource_of_crd(definition: Body) -> Resource:
    """Return the resource of a CustomResourceDefinition, with the version in which it is stored."""
    spec = definition["spec"]
    names = spec["names"]
    version = next(version["name"] for version in spec["versions"] if version.get("storage"))
    aliases = (names.get("singular", ""), *names.get("shortNames", ()))
    return Resource(spec["group"], version, names["plural"], names["kind"], spec["scope"] == "Namespaced", aliases)


def discovered_resources(discovery: Body) -> Iterator[Resource]:
    """Yield the resources in an APIGroupDiscoveryList that can be stored. Preferred versions come first."""
    for group in discovery.get("items") or ():
        for version in group.get("versions") or ():
            for entry in version.get("resources") or ():
                if {"create", "get"} <= set(entry.get("verbs") or ()):
                    yield Resource(
                        metadata(group).get("name", ""),
                        version["version"],
                        entry["resource"],
                        entry.get("responseKind", {}).get("kind", ""),
                        entry.get("scope") == "Namespaced",
                        (entry.get("singularResource", ""), *entry.get("shortNames", ())),
                    )

"""Objects of Kubernetes: their names in etcd, in the API and for kubectl."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple
from urllib.parse import quote

from nornir_etcd.etcd.keys import place_of
from nornir_etcd.etcd.resources import RENAMED

Body = dict[str, Any]
"""An object, as JSON has it."""
NAMESPACES = "namespaces"
DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"
_FOLDERS = {resource.decode(): folder.decode() for folder, resource in RENAMED.items()}
_IN_OWN_FOLDER = ("apiextensions.k8s.io", "apiregistration.k8s.io")
"""The built-in groups whose name is in their keys, as that of a custom resource is."""
_BUILT_IN = frozenset(
    """admissionregistration.k8s.io certificates.k8s.io coordination.k8s.io discovery.k8s.io events.k8s.io
    flowcontrol.apiserver.k8s.io internal.apiserver.k8s.io networking.k8s.io node.k8s.io rbac.authorization.k8s.io
    resource.k8s.io scheduling.k8s.io storage.k8s.io storagemigration.k8s.io""".split()  # noqa: SIM905 - a long list
)
"""The other built-in groups that have a dot."""
ObjectState = Literal["deleted", "planned", "created", "written", "exists", "left-out", "unreadable", "refused"]
"""The status of a deleted object, in plans and reports."""


class ObjectId(NamedTuple):
    """The name of an object. Its resource has a group if its key has one: `secrets`, `widgets.example.com`."""

    resource: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.resource}/{self.name}"

    @property
    def is_custom(self) -> bool:
        """Whether a CustomResourceDefinition defines it."""
        return self.resource.partition(".")[2] not in {"", *_IN_OWN_FOLDER}

    @property
    def containers(self) -> tuple["ObjectId", ...]:
        """Its definition and its namespace, if it has them. It cannot exist without them."""
        definition = [ObjectId(DEFINITIONS, "", self.resource)] if self.is_custom else []
        namespace = [ObjectId(NAMESPACES, "", self.namespace)] if self.namespace else []
        return (*definition, *namespace)

    def key(self, prefix: bytes) -> bytes:
        """Return its key in etcd. `prefix` is --etcd-prefix, between slashes."""
        return folder_of(prefix, self.resource, self.namespace) + self.name.encode()

    def is_name_of(self, body: Body) -> bool:
        """Whether a stored value is this object. A plan shows the key, but the value decides what the API creates."""
        fields = body.get("metadata")
        if not self.name or not isinstance(fields, dict) or fields.get("name") != self.name:
            return False
        group, _, version = str(body.get("apiVersion")).rpartition("/")
        has_group = not self.is_custom or group == self.resource.partition(".")[2]
        return has_group and bool(re.fullmatch("[a-z][a-z0-9-]*", version))

    def url(self, api_version: str) -> str:
        """Return its path in the API; that of its collection if it has no name."""
        group, _, version = api_version.rpartition("/")
        root = "/apis" if group else "/api"
        within = [NAMESPACES, self.namespace] if self.namespace else []
        parts = [group, version, *within, self.resource.partition(".")[0], self.name]
        return "/".join([root, *(quote(part, safe="") for part in parts if part)])


def folder_of(prefix: bytes, resource: str, namespace: str = "") -> bytes:
    """Return how the keys of a resource begin: in one namespace, or in all."""
    plural, _, group = resource.partition(".")
    folder = f"{group}/{plural}" if group else _FOLDERS.get(plural, plural)
    return prefix + "".join(f"{part}/" for part in (folder, namespace) if part).encode()


def id_of(prefix: bytes, key: bytes) -> ObjectId:
    """Return the object that has a key."""
    place = place_of(key, prefix)
    return ObjectId(place.resource, place.namespace, key.rpartition(b"/")[2].decode(errors="replace"))


@dataclass(frozen=True)
class Stored:
    """An object as it was stored.

    Attributes:
        id: its name.
        source: the history or the backup that has it.
        body: its content; empty if it was not read, or is unreadable.
        problem: why it is unreadable.
        exists: whether the cluster has an object of this name: one that was made again, or is still being deleted.
        is_named: whether the operator has named it, or its resource.
        skipped: why it is not part of what the operator has asked for; empty if it is.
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
        """Whether its deletion had begun."""
        return bool(metadata(self.body).get("deletionTimestamp"))


def metadata(body: Mapping[str, Any]) -> Body:
    """Return the metadata of an object."""
    return body.get("metadata") or {}


def owner_references(body: Mapping[str, Any]) -> list[Body]:
    """Return the references to an object's owners."""
    return metadata(body).get("ownerReferences") or []


class Resource(NamedTuple):
    """A resource that an API server stores."""

    group: str
    version: str
    plural: str
    kind: str
    is_namespaced: bool
    aliases: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """Its name in an `ObjectId`."""
        is_built_in = "." not in self.group or self.group in _BUILT_IN
        return self.plural if is_built_in else f"{self.plural}.{self.group}"

    @property
    def api_version(self) -> str:
        """Its group and version, as an object has them."""
        return f"{self.group}/{self.version}".lstrip("/")

    def is_called(self, word: str) -> bool:
        """Whether kubectl takes a word for it, such as `deploy` or `Deployment.apps`."""
        name, _, group = word.lower().partition(".")
        is_its_group = group in {"", self.group, f"{self.version}.{self.group}"}
        return is_its_group and name in {self.plural, self.kind.lower(), *self.aliases}


class Catalogue(NamedTuple):
    """Resources, in the order in which kubectl prefers them."""

    resources: tuple[Resource, ...] = ()

    def called(self, word: str) -> Resource | None:
        """Return the resource for a name that kubectl takes."""
        return next((resource for resource in self.resources if resource.is_called(word)), None)

    def named(self, name: str) -> Resource | None:
        """Return the resource of an `ObjectId`."""
        return next((resource for resource in self.resources if resource.name == name), None)

    def owner(self, reference: Mapping[str, Any], namespace: str) -> ObjectId | None:
        """Return the owner of an object in a namespace; None if its kind is unknown."""
        group = str(reference.get("apiVersion")).rpartition("/")[0]
        for resource in self.resources:
            if (resource.group, resource.kind) == (group, reference.get("kind")):
                return ObjectId(resource.name, namespace if resource.is_namespaced else "", str(reference.get("name")))
        return None

    def with_definitions(self, definitions: Iterable[Body]) -> "Catalogue":
        """Return it with the resources of these CustomResourceDefinitions."""
        return Catalogue((*self.resources, *map(defined_by, definitions)))


def defined_by(definition: Body) -> Resource:
    """Return the resource of a CustomResourceDefinition, with the version in which it is stored."""
    spec = definition["spec"]
    names = spec["names"]
    version = next(version["name"] for version in spec["versions"] if version.get("storage"))
    aliases = (names.get("singular", ""), *names.get("shortNames", ()))
    return Resource(spec["group"], version, names["plural"], names["kind"], spec["scope"] == "Namespaced", aliases)


def discovered(discovery: Body) -> Iterator[Resource]:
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

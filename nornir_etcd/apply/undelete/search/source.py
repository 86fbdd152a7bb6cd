"""A database in which `undelete` searches: a snapshot of the running cluster, a backup, or a file."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

from nornir_etcd.apply.undelete.search.outline import Outline
from nornir_etcd.backups.stored_values import StoredValues
from nornir_etcd.model.objects import ObjectId, object_id_of, resource_key_prefix
from nornir_etcd.plan.undelete.skipping import EPHEMERAL_RESOURCES


@dataclass(frozen=True)
class KeyVersion:
    """One version of an etcd key.

    Attributes:
        created: the revision that created the key.
        modified: the revision that wrote this value.
        value: the raw value, which may be encrypted.
    """

    created: int
    modified: int
    value: bytes = field(repr=False)

    @property
    def is_changed(self) -> bool:
        """Whether the key was written again after its creation."""
        return self.modified > self.created


class Lifetime(NamedTuple):
    """The range of revisions in which an object existed. An object recreated under the same name has a new lifetime.

    Attributes:
        name: the object.
        created: the revision that created it, which is the same in each source.
        modified: the last revision that wrote it.
        last: the last revision at which the source has it.
    """

    name: ObjectId
    created: int
    modified: int
    last: int


class ObjectSource:
    """The Kubernetes objects in an etcd database, at each revision since its last compaction. It is not thread-safe.

    Attributes:
        name: the source's name in reports.
        oldest: the oldest revision in the database.
        revision: the newest revision in the database.
        opened_at: the time at which this run opened the source.
    """

    def __init__(self, name: str, values: StoredValues, prefix: bytes) -> None:
        self.name = name
        self.oldest = max(1, values.compact_revision)
        self.revision = values.revision
        self.opened_at = datetime.now(UTC)
        self._values = values
        self._prefix = prefix

    def version(self, name: ObjectId, revision: int = 0) -> KeyVersion | None:
        """Return an object's key at an uncompacted revision, by default the newest; None if it did not exist then."""
        modified, created, value = next(self._values.versions(name.key(self._prefix), revision), (0, 0, None))
        return None if value is None else KeyVersion(created, modified, value)

    def last_intact_state(
        self, lifetime: Lifetime, read_outline: Callable[[ObjectId, bytes], Outline]
    ) -> tuple[int, Outline]:
        """Return the last revision before the deletion of an object began, and its outline then.

        If the deletion began before the source does, this returns the source's first version of the object.
        """
        first = max(lifetime.created, self.oldest)
        revision = lifetime.last
        while version := self.version(lifetime.name, revision):
            outline = read_outline(lifetime.name, version.value)
            if not outline.has_deletion_begun:
                return revision, outline
            if version.modified <= first:
                return first, outline
            revision = version.modified - 1
        return lifetime.last, Outline()

    def names(self, resource: str, namespace: str) -> list[ObjectId]:
        """Return the objects of a resource that a namespace has at the newest revision."""
        keys = self._values.names(resource_key_prefix(self._prefix, resource, namespace))
        return [object_id_of(self._prefix, key) for key, _, _ in keys]

    def lifetimes_of(self, name: ObjectId) -> list[Lifetime]:
        """Return the lifetimes of all objects that have had this name, the oldest first."""
        return [lifetime for lifetime in self._lifetimes(name.key(self._prefix), b"") if lifetime.name == name]

    def lifetimes(self, resource: str = "", namespace: str = "") -> Iterator[Lifetime]:
        """Yield the lifetimes of all objects that can be brought back, or only those of a resource or a namespace."""
        folder = resource_key_prefix(self._prefix, resource) if resource else self._prefix
        part = f"/{namespace}/".encode() if namespace else b""
        for lifetime in self._lifetimes(folder, part):
            if lifetime.name.resource not in EPHEMERAL_RESOURCES and namespace in {"", lifetime.name.namespace}:
                yield lifetime

    def _lifetimes(self, start: bytes, part: bytes) -> Iterator[Lifetime]:
        for key, changes in groupby(self._values.changes(start, part), itemgetter(0)):
            name = object_id_of(self._prefix, key)
            if name.key(self._prefix) != key:  # This is not the key of a Kubernetes object.
                continue
            current = None
            for _, revision, created in changes:
                if created:
                    current = Lifetime(name, created, revision, self.revision)
                    continue
                if current and revision > self.oldest:
                    yield current._replace(last=revision - 1)
                current = None
            if current:
                yield current

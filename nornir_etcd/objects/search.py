"""Finds what was deleted with a namespace or an object, in one source."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from itertools import chain, islice
from typing import NamedTuple

from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.objects import (
    DEFINITIONS,
    NAMESPACES,
    ObjectId,
    Stored,
    folder_of,
    id_of,
    metadata,
    owner_references,
)
from nornir_etcd.objects.history import History
from nornir_etcd.objects.reader import Moment, Reader, each
from nornir_etcd.objects.source import Source
from nornir_etcd.plan.objects.left_out import MOSTLY_REMADE, NEVER

MOST_OBJECTS = 50_000
"""In a namespace, or of a resource."""
_GENERATIONS = 10
"""Of owners. A Deployment has two."""


class Wish(NamedTuple):
    """A target with its resource resolved.

    Attributes:
        name: an object; a namespace stands for its content too.
        resource: of a namespace, only this resource is wanted; empty: all.
    """

    name: ObjectId
    resource: str = ""

    @property
    def is_namespace(self) -> bool:
        """Whether it stands for the content of a namespace."""
        return self.name.resource == NAMESPACES


class Search(NamedTuple):
    """Looks into sources.

    Attributes:
        reader: turns their values into objects.
        cluster: shows what exists now.
        reads_existing: whether an object that is named is wanted although it exists again.
    """

    reader: Reader
    cluster: History
    reads_existing: bool

    def with_content(self, source: Source, wish: Wish, until: int) -> list[Stored] | None:
        """Return an object as it was before its deletion, with what it had then; None if the source lacks it."""
        moment = next(iter(self.reader.before_deletion(source, [wish.name], until)), None)
        if moment is None:
            return None
        itself = [] if wish.resource else [self._itself(moment.stored, wish)]
        if wish.is_namespace:
            folders = self._folders(source, moment.revision, wish)
            names = self._names(source, folders, moment.revision)
            return [*itself, *self._read(source, names, moment.revision), *self._older(source, folders, names, moment)]
        if wish.name.resource == DEFINITIONS:
            names = self._names(source, [folder_of(self.reader.prefix, wish.name.name)], moment.revision)
            return [*itself, *self._read(source, names, moment.revision)]
        return [*itself, *self._dependents(source, moment)]

    def deleted_within(self, source: Source, wish: Wish) -> list[Stored]:
        """Return what was deleted in a namespace that the source still has, each as it was before its deletion."""
        namespace = source.version(wish.name.key(self.reader.prefix), source.revision)
        if namespace is None:
            return []
        names = self._former(source, self._folders(source, source.revision, wish))
        moments = self.reader.before_deletion(source, self._missing(names), source.revision)
        return [moment.stored for moment in moments if moment.revision >= namespace.created]

    def _folders(self, source: Source, revision: int, wish: Wish) -> list[bytes]:
        """Return the folders of a namespace, also those of definitions that were deleted since."""
        prefix = self.reader.prefix
        resources = {wish.resource}
        if not wish.resource:
            resources = {resource.name for resource in self.reader.catalogue.resources if resource.is_namespaced}
            resources |= {id_of(prefix, key).name for key in source.keys(folder_of(prefix, DEFINITIONS), revision)}
        return [folder_of(prefix, resource, wish.name.name) for resource in sorted(resources - NEVER)]

    def _names(self, source: Source, folders: Iterable[bytes], revision: int) -> list[ObjectId]:
        return self._collect(source, folders, lambda folder: source.keys(folder, revision))

    def _former(self, source: Source, folders: Iterable[bytes]) -> list[ObjectId]:
        return self._collect(source, folders, source.former_keys)

    def _collect(
        self, source: Source, folders: Iterable[bytes], keys_in: Callable[[bytes], Iterable[bytes]]
    ) -> list[ObjectId]:
        lists = each(lambda folder: _most(keys_in(folder)), folders, in_threads=source.is_remote)
        names = [id_of(self.reader.prefix, key) for key in _most(chain.from_iterable(lists))]
        if len(names) > MOST_OBJECTS:
            raise StepFailed(f"there are more than {MOST_OBJECTS:,} objects", remedy="name one resource at a time")
        return names

    def _missing(self, names: Iterable[ObjectId]) -> list[ObjectId]:
        by_key = {name.key(self.reader.prefix): name for name in names}
        existing = self.cluster.existing(list(by_key))
        return [name for key, name in by_key.items() if key not in existing]

    def _read(self, source: Source, names: list[ObjectId], revision: int) -> list[Stored]:
        missing = set(self._missing(names))
        return [replace(stored, exists=stored.id not in missing) for stored in self.reader.at(source, names, revision)]

    def _itself(self, stored: Stored, wish: Wish) -> Stored:
        """Return the object of a wish with whether it exists. It then loses its content, unless that is wanted."""
        if self._missing([stored.id]):
            return stored
        is_wanted = self.reads_existing and not wish.is_namespace
        return replace(stored if is_wanted else Stored(stored.id, stored.source), exists=True)

    def _older(self, source: Source, folders: list[bytes], names: list[ObjectId], moment: Moment) -> Iterator[Stored]:
        """Yield what was deleted shortly before a namespace was, on purpose or not."""
        if moment.revision < source.revision:
            former = (
                name for name in set(self._former(source, folders)) - set(names) if name.resource not in MOSTLY_REMADE
            )
            for name in self._missing(sorted(former)):
                if source.last_alive(name.key(self.reader.prefix), moment.revision):
                    yield Stored(name, source.name, is_older=True, skipped="it was deleted before its namespace")

    def _dependents(self, source: Source, moment: Moment) -> list[Stored]:
        """Return the missing objects that an object has owned, also through others."""
        owner = moment.stored
        if not owner.body or not (owner.id.namespace or owner.id.is_custom):
            return []
        prefix = self.reader.prefix
        folders = self._folders(source, moment.revision, Wish(ObjectId(NAMESPACES, "", owner.id.namespace)))
        if not owner.id.namespace:
            everywhere = {resource.name for resource in self.reader.catalogue.resources} - NEVER
            folders = sorted({*folders, *(folder_of(prefix, resource) for resource in everywhere)})
        missing = [name for name in self._missing(self._names(source, folders, moment.revision)) if name != owner.id]
        candidates = self.reader.at(source, missing, moment.revision)
        known = {stored.id: stored for stored in candidates}

        def descends(stored: Stored, generations: int) -> bool:
            for reference in owner_references(stored.body) if generations else ():
                if reference.get("uid") == metadata(owner.body).get("uid"):
                    return True
                name = self.reader.catalogue.owner(reference, stored.id.namespace)
                if name and name not in known:
                    known[name] = next(iter(self.reader.at(source, [name], moment.revision)), Stored(name, ""))
                if name and descends(known[name], generations - 1):
                    return True
            return False

        return [stored for stored in candidates if descends(stored, _GENERATIONS)]


def _most(keys: Iterable[bytes]) -> list[bytes]:
    """Return one more than the most, if there are as many."""
    return list(islice(keys, MOST_OBJECTS + 1))

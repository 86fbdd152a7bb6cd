"""Reads objects from a source, as they were at a revision or before their deletion."""

from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple, TypeVar

from nornir_etcd.context.threads import ThreadPool
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.objects import DEFINITIONS, Body, Catalogue, ObjectId, Stored, defined_by
from nornir_etcd.objects.api import THREADS
from nornir_etcd.objects.decoder import Decoder, Unreadable, plain_object
from nornir_etcd.objects.source import Source, Version
from nornir_etcd.report.figures import size

MOST_BYTES = 512 * 1024**2
"""Of the values that one run reads. They are held in memory, and in the temporary etcd."""
_Input = TypeVar("_Input")
_Output = TypeVar("_Output")


class Moment(NamedTuple):
    """An object, and the last revision at which its deletion had not begun."""

    stored: Stored
    revision: int


def each(function: Callable[[_Input], _Output], inputs: Iterable[_Input], *, in_threads: bool = True) -> list[_Output]:
    """Return the results of a function, in order. After an error, no further call begins."""
    if not in_threads:
        return list(map(function, inputs))
    with ThreadPool(THREADS, "objects") as pool:
        return list(pool.map(function, inputs))


class Reader:
    """Turns the values of sources into objects.

    Args:
        prefix: --etcd-prefix, between slashes.
        catalogue: the resources of the cluster.
        history: the cluster itself, for the definitions that a source lacks.
        decoder: returns the temporary API server, which it starts at its first call.
        check: raises an error if the run is interrupted.
    """

    def __init__(
        self,
        prefix: bytes,
        catalogue: Catalogue,
        history: Source,
        decoder: Callable[[], Decoder],
        check: Callable[[], None],
    ) -> None:
        self.prefix = prefix
        self.catalogue = catalogue
        self._history = history
        self._decoder = decoder
        self._check = check
        self._stored_versions: dict[str, str] = {}
        self._size = 0

    def at(self, source: Source, names: Iterable[ObjectId], revision: int) -> list[Stored]:
        """Return those of some objects that existed at a revision."""
        return [stored for stored, _ in self._read(source, dict.fromkeys(names, revision))]

    def before_deletion(self, source: Source, names: Iterable[ObjectId], until: int) -> list[Moment]:
        """Return those of some objects that the source has from before their last deletion up to a revision."""
        names = list(names)
        ends = each(lambda name: source.last_alive(name.key(self.prefix), until), names, in_threads=source.is_remote)
        revisions = {name: end for name, end in zip(names, ends, strict=True) if end}
        moments = []
        while revisions:
            objects = self._read(source, revisions)
            moments += [Moment(stored, revisions[stored.id]) for stored, _ in objects if not stored.is_terminating]
            revisions = {stored.id: version.modified - 1 for stored, version in objects if stored.is_terminating}
        return moments

    def _read(self, source: Source, revisions: Mapping[ObjectId, int]) -> list[tuple[Stored, Version]]:
        def fetch(name: ObjectId) -> Version | None:
            self._check()
            version = source.version(name.key(self.prefix), revisions[name])
            self._size += len(version.value) if version else 0
            if self._size > MOST_BYTES:
                raise StepFailed(f"the objects have more than {size(MOST_BYTES)}", remedy="name fewer at a time")
            return version

        fetched = zip(revisions, each(fetch, revisions, in_threads=source.is_remote), strict=True)
        versions = {name: version for name, version in fetched if version}
        encoded = [name for name, version in versions.items() if plain_object(name, version.value) is None]
        if encoded:
            self._decoder()
        for name in encoded:
            if name.is_custom and name.resource not in self._stored_versions:
                self._define(source, name.resource, revisions[name])
        objects = each(lambda name: self._decode(source, name, versions[name].value), versions)
        return list(zip(objects, versions.values(), strict=True))

    def _define(self, source: Source, resource: str, revision: int) -> None:
        """Let the temporary API server serve a custom resource."""
        name = [ObjectId(DEFINITIONS, "", resource)]
        definitions = self.at(source, name, revision) or self.at(self._history, name, self._history.revision)
        bodies = [stored.body for stored in definitions if stored.body and not stored.is_terminating]
        self._stored_versions[resource] = defined_by(bodies[0]).api_version if bodies else ""

    def _decode(self, source: Source, name: ObjectId, value: bytes) -> Stored:
        self._check()
        if body := plain_object(name, value):
            return _checked(source, name, body)
        resource = self.catalogue.named(name.resource)
        api_version = self._stored_versions[name.resource] if name.is_custom else resource and resource.api_version
        if not api_version:
            return Stored(name, source.name, problem=f"the API server cannot read {name.resource}")
        try:
            return _checked(source, name, self._decoder().read(name, value, api_version))
        except Unreadable as error:
            return Stored(name, source.name, problem=str(error))


def _checked(source: Source, name: ObjectId, body: Body) -> Stored:
    """Return an object, which is unreadable if it is not what its key says. No API server stores such a value."""
    if name.is_name_of(body):
        return Stored(name, source.name, body)
    problem = "its name or apiVersion does not match its key in etcd; use another backup"
    return Stored(name, source.name, problem=problem)

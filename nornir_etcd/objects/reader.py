"""Turns the values in a source into objects."""

import hashlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import TypeVar

from nornir_etcd.context.threads import ThreadPool
from nornir_etcd.etcd.encryption import ENCRYPTED
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.objects import DEFINITIONS, Body, Catalogue, ObjectId, Stored, defined_by
from nornir_etcd.objects.api import THREADS
from nornir_etcd.objects.decoder import Decoder, Unreadable, plain_object
from nornir_etcd.objects.outline import Outline, outline_of_body, outline_of_value
from nornir_etcd.objects.source import Source
from nornir_etcd.report.figures import size

MOST_BYTES = 512 * 1024**2
"""Of the values that one run reads. They are held in memory, and in the temporary etcd."""
_Input = TypeVar("_Input")
_Output = TypeVar("_Output")


def each(function: Callable[[_Input], _Output], inputs: Iterable[_Input]) -> list[_Output]:
    """Return the results of a function, in order. After an error, no further call begins."""
    with ThreadPool(THREADS, "objects") as pool:
        return list(pool.map(function, inputs))


class Reader:
    """Turns the values of sources into objects. A value that several sources have is decoded once.

    Args:
        catalogue: the resources of the cluster.
        history: the cluster itself, for the definitions that a source lacks.
        decoder: returns the temporary API server, which it starts at its first call.
        check: raises an error if the run is interrupted.
    """

    def __init__(
        self,
        catalogue: Catalogue,
        history: Source,
        decoder: Callable[[], Decoder],
        check: Callable[[], None],
    ) -> None:
        self.catalogue = catalogue
        self._history = history
        self._decoder = decoder
        self.check = check
        self._stored_versions: dict[str, str] = {}
        self._decoded: dict[tuple[ObjectId, bytes], Stored] = {}
        self._size = 0

    def objects(self, source: Source, versions: Sequence[tuple[ObjectId, int]]) -> list[Stored]:
        """Return objects, each at a revision at which the source has it."""
        return self._decode_all(source, ((name, _value(source, name, revision)) for name, revision in versions))

    def outlines(self, source: Source, versions: Sequence[tuple[ObjectId, int]]) -> list[Outline]:
        """Return the outlines of objects, each at a revision. Only encrypted ones need the temporary API server."""
        outlines = {}
        encrypted = []
        for name, revision in versions:
            self.check()
            value = _value(source, name, revision)
            outlines[name, revision] = outline_of_value(name, value)
            if value.startswith(ENCRYPTED):
                encrypted.append((name, revision))
        for version, stored in zip(encrypted, self.objects(source, encrypted), strict=True):
            outlines[version] = outline_of_body(stored.id, stored.body)
        return [outlines[version] for version in versions]

    def outline(self, source: Source, name: ObjectId, value: bytes) -> Outline:
        """Return the outline of one value."""
        if not value.startswith(ENCRYPTED):
            return outline_of_value(name, value)
        (stored,) = self._decode_all(source, [(name, value)])
        return outline_of_body(name, stored.body)

    def _decode_all(self, source: Source, values: Iterable[tuple[ObjectId, bytes]]) -> list[Stored]:
        keys = []
        pending: dict[ObjectId, dict[bytes, bytes]] = {}
        for name, value in values:
            digest = hashlib.sha256(value).digest()
            keys.append((name, digest))
            if (name, digest) not in self._decoded:
                self._prepare(source, name, value)
                pending.setdefault(name, {})[digest] = value

        def decode(name: ObjectId) -> None:
            # The temporary etcd has one key for a name, so its values take turns.
            for digest, value in pending[name].items():
                self._decoded[name, digest] = self._decode(source, name, value)

        if pending:
            each(decode, pending)
        return [replace(self._decoded[key], source=source.name) for key in keys]

    def _prepare(self, source: Source, name: ObjectId, value: bytes) -> None:
        """Count a value, and start what is needed to decode it. This is not done in the threads that decode."""
        self._size += len(value)
        if self._size > MOST_BYTES:
            raise StepFailed(f"the objects have more than {size(MOST_BYTES)}", remedy="name fewer at a time")
        if plain_object(name, value) is None:
            self._decoder()
            if name.is_custom and not self._stored_versions.get(name.resource):
                self._stored_versions[name.resource] = self._define(source, name.resource)

    def _define(self, source: Source, resource: str) -> str:
        """Let the temporary API server serve a custom resource. Return its apiVersion; empty if that has failed."""
        name = ObjectId(DEFINITIONS, "", resource)
        for database in (source, self._history):
            for lifetime in reversed(database.lifetimes_of(name)):
                revision, _ = database.before_deletion(lifetime, partial(self.outline, database))
                definition = self._decode(database, name, _value(database, name, revision))
                if definition.body and not definition.is_terminating:
                    return defined_by(definition.body).api_version
        return ""

    def _decode(self, source: Source, name: ObjectId, value: bytes) -> Stored:
        self.check()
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


def _value(source: Source, name: ObjectId, revision: int) -> bytes:
    version = source.version(name, revision)
    return version.value if version else b""


def _checked(source: Source, name: ObjectId, body: Body) -> Stored:
    """Return an object, which is unreadable if it is not what its key says. No API server stores such a value."""
    if name.is_name_of(body):
        return Stored(name, source.name, body)
    problem = "its name or apiVersion does not match its key in etcd; use another backup"
    return Stored(name, source.name, problem=problem)

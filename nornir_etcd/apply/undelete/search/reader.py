"""Decodes the raw etcd values of a source into Kubernetes objects."""

import hashlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from nornir_etcd.apply.undelete.api import THREADS
from nornir_etcd.apply.undelete.search.decoder import plain_object
from nornir_etcd.apply.undelete.search.decoding import Decoder, UnreadableValue
from nornir_etcd.apply.undelete.search.outline import Outline, outline_of_body, outline_of_value
from nornir_etcd.apply.undelete.search.source import ObjectSource
from nornir_etcd.etcd.encryption import ENCRYPTED
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.objects import Body, Catalogue, ObjectId, StoredObject
from nornir_etcd.report.figures import size
from nornir_etcd.util.threads import ThreadPool

MAX_TOTAL_BYTES = 512 * 1024**2
"""The maximum total size of the values that one run decodes. They are held in memory and in the temporary etcd."""


def map_in_threads[Input, Output](function: Callable[[Input], Output], inputs: Iterable[Input]) -> list[Output]:
    """Call a function on each input in a thread pool, and return the results in order. An error stops further calls."""
    with ThreadPool(THREADS, "objects") as pool:
        return list(pool.map(function, inputs))


class ObjectReader:
    """A reader that decodes etcd values into Kubernetes objects. A value in several sources is decoded only once.

    Args:
        catalogue: the resources of the cluster.
        decoder: returns the temporary API server, which it starts at its first call.
        check: raises an error if the run is interrupted.
    """

    def __init__(self, catalogue: Catalogue, decoder: Callable[[], Decoder], check: Callable[[], None]) -> None:
        self.catalogue = catalogue
        self._decoder = decoder
        self.check = check
        self._decoded: dict[tuple[ObjectId, bytes], StoredObject] = {}
        self._size = 0

    def objects(self, source: ObjectSource, versions: Sequence[tuple[ObjectId, int]]) -> list[StoredObject]:
        """Read and decode the object for each pair of ID and revision. The source must have it at that revision."""
        return self._decode_all(source, ((name, _value(source, name, revision)) for name, revision in versions))

    def outlines(self, source: ObjectSource, versions: Sequence[tuple[ObjectId, int]]) -> list[Outline]:
        """Read the metadata for each pair of ID and revision. Only encrypted values need the temporary API server."""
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

    def outline(self, source: ObjectSource, name: ObjectId, value: bytes) -> Outline:
        """Return the metadata of one stored value, which is decrypted first if necessary."""
        if not value.startswith(ENCRYPTED):
            return outline_of_value(name, value)
        (stored,) = self._decode_all(source, [(name, value)])
        return outline_of_body(name, stored.body)

    def _decode_all(self, source: ObjectSource, values: Iterable[tuple[ObjectId, bytes]]) -> list[StoredObject]:
        keys = []
        pending = {}
        for name, value in values:
            key = (name, hashlib.sha256(value).digest())
            keys.append(key)
            if key not in self._decoded:
                self._prepare(name, value)
                pending[key] = (name, value)
        if pending:
            objects = map_in_threads(lambda pair: self._decode(source, *pair), pending.values())
            self._decoded.update(zip(pending, objects, strict=True))
        return [replace(self._decoded[key], source=source.name) for key in keys]

    def _prepare(self, name: ObjectId, value: bytes) -> None:
        """Check a value against the size limit, and start the decoder if it is needed, before the threads begin."""
        self._size += len(value)
        if self._size > MAX_TOTAL_BYTES:
            raise StepFailed(f"the objects have more than {size(MAX_TOTAL_BYTES)}", remedy="name fewer at a time")
        if plain_object(name, value) is None:
            self._decoder()

    def _decode(self, source: ObjectSource, name: ObjectId, value: bytes) -> StoredObject:
        self.check()
        if body := plain_object(name, value):
            return _validated_object(source, name, body)
        resource = self.catalogue.by_name(name.resource)
        api_version = resource.api_version if resource else ""
        if name.is_custom and not api_version:  # The decoder finds the stored version, whichever it tries first.
            api_version = f"{name.resource.partition('.')[2]}/v1"
        if not api_version:
            return StoredObject(name, source.name, problem=f"the API server cannot read {name.resource}")
        try:
            return _validated_object(source, name, self._decoder().read(name, value, api_version))
        except UnreadableValue as error:
            return StoredObject(name, source.name, problem=str(error))


def _value(source: ObjectSource, name: ObjectId, revision: int) -> bytes:
    version = source.version(name, revision)
    return version.value if version else b""


def _validated_object(source: ObjectSource, name: ObjectId, body: Body) -> StoredObject:
    """Return a body as a stored object, marked unreadable if it does not match its key: no API server writes that."""
    if name.is_name_of(body):
        return StoredObject(name, source.name, body)
    problem = "its name or apiVersion does not match its key in etcd; use another backup"
    return StoredObject(name, source.name, problem=problem)

"""The keys of a cluster's API servers, and which values they open."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import permutations
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.encryption import KMS, Encryption
from nornir_etcd.etcd.groups import with_group
from nornir_etcd.model.encryption_config import EncryptionConfig, Key, keys_for
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.etcd.encryption_counts import EncryptionCount


class StoredValue(NamedTuple):
    """How one object is stored.

    Attributes:
        prefix: the --etcd-prefix of its API servers.
        resource: as kubectl names it.
        name: its key in etcd.
        encryption: its provider and key.
        head: the beginning of its value if that is encrypted, and was read.
    """

    prefix: str
    resource: str
    name: str
    encryption: Encryption
    head: bytes = b""

    @classmethod
    def of(cls, row: EncryptionCount) -> StoredValue:
        """Return the example of a count."""
        return cls(row.prefix, row.resource, row.example, Encryption(row.provider, row.key))


class ServerKeys(NamedTuple):
    """The keys of an API server that stores objects in the cluster.

    Attributes:
        host: the member on whose host it runs.
        prefix: its --etcd-prefix.
        path: its EncryptionConfiguration on the host; empty if it has none.
        config: the content of that file.
        is_outdated: whether the file has changed since the API server read it.
        stored_here: whether this cluster has a resource of --etcd-servers-overrides; the empty name is for all others.
        answers: whether it could read an object when it was asked, by the key in etcd.
    """

    host: str
    prefix: str = "/registry"
    path: str = ""
    config: Maybe[EncryptionConfig] = MappingProxyType({})
    is_outdated: bool = False
    stored_here: Mapping[str, bool] = MappingProxyType({"": True})
    answers: Mapping[str, bool] = MappingProxyType({})

    def stores(self, resource: str) -> bool:
        """Whether it keeps a resource, given with its group, in this cluster."""
        return self.stored_here.get(resource, self.stored_here[""])

    def serves(self, value: StoredValue) -> bool:
        """Whether it is certain that it reads a value."""
        resource = with_group(value.resource)
        return value.prefix == self.prefix and bool(resource) and self.stores(resource)

    def keys(self, resource: str) -> tuple[Key, ...]:
        """Return the keys of its file for a resource with its group; none if they are unknown."""
        return () if isinstance(self.config, Unknown) else keys_for(self.config, resource)

    def lacks(self, value: StoredValue) -> bool:
        """Whether it is certain that it reads a value, and that its file has no key of that name."""
        keys = self.keys(with_group(value.resource))
        if not keys or not self.serves(value) or value.encryption.provider == KMS:
            return False
        named = [key for key in keys if key.encryption == value.encryption]
        return not any(value.head.startswith(key.header[: len(value.head)]) for key in named)


class EncryptionState(NamedTuple):
    """What `verify` has read about encryption.

    Attributes:
        servers: the API servers on the hosts that store objects in the cluster.
        sample: a few of these objects as they are stored now.
    """

    servers: tuple[ServerKeys, ...]
    sample: Maybe[tuple[StoredValue, ...]]


class Mismatch(NamedTuple):
    """An API server writes a resource with a key that another one lacks."""

    writer: ServerKeys
    reader: ServerKeys
    resource: str
    key: Key

    @property
    def has_namesake(self) -> bool:
        """Whether the reader has another key of the same name."""
        return any(key.header == self.key.header for key in self.reader.keys(self.resource))


def mismatches(servers: Iterable[ServerKeys]) -> Iterator[Mismatch]:
    """Yield what one API server writes and another cannot read, according to their files."""
    known = [(server, server.config) for server in servers if not isinstance(server.config, Unknown)]
    for (writer, written), (reader, read) in permutations(known, 2):
        for resource in dict.fromkeys((*written, *read)):
            key = keys_for(written, resource)[0]
            is_shared = writer.prefix == reader.prefix and writer.stores(resource) and reader.stores(resource)
            if is_shared and key.provider != KMS and key not in keys_for(read, resource):
                yield Mismatch(writer, reader, resource, key)


def hosts_lacking(servers: Sequence[ServerKeys], row: EncryptionCount) -> list[str]:
    """Return the hosts whose API server has no key for some counted values. Only names of keys are compared."""
    return [server.host for server in servers if server.lacks(StoredValue.of(row))]

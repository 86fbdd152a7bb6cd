"""Kubernetes' encryption at rest: the keys that each API server has, and which values in etcd it can decrypt."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import permutations
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.encryption import KMS, Encryption
from nornir_etcd.etcd.groups import qualified_resource
from nornir_etcd.model.encryption_config import EncryptionConfig, EncryptionKey, keys_for
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.etcd.encryption_counts import EncryptionCount


class NoConfigFile(Unknown):
    """The reason for unknown keys if the host lacks the file that its API server's flag names."""


class StoredValue(NamedTuple):
    """The etcd key of one Kubernetes object, and how its value is encrypted.

    Attributes:
        prefix: the --etcd-prefix under which the object is stored.
        resource: the object's resource, as kubectl names it.
        name: the object's key in etcd.
        encryption: the provider and the key that have encrypted the value.
        head: the first bytes of the value, if it is encrypted and was read.
    """

    prefix: str
    resource: str
    name: str
    encryption: Encryption
    head: bytes = b""

    @classmethod
    def of(cls, row: EncryptionCount) -> StoredValue:
        """Return the example object of a row in the encryption statistics."""
        return cls(row.prefix, row.resource, row.example, Encryption(row.provider, row.key))


class ServerKeys(NamedTuple):
    """The encryption keys of an API server that stores objects in the cluster.

    Attributes:
        host: the host on which the API server runs.
        prefix: the API server's --etcd-prefix.
        path: the host path of its EncryptionConfiguration; empty if it has none.
        config: the content of that file.
        is_outdated: whether the file has changed since the API server read it.
        stored_here: whether this etcd cluster stores each resource in --etcd-servers-overrides. The empty name stands
            for all other resources.
        answers: whether the API server could read an object when it was asked, by the object's key in etcd.
    """

    host: str
    prefix: str = "/registry"
    path: str = ""
    config: Maybe[EncryptionConfig] = MappingProxyType({})
    is_outdated: bool = False
    stored_here: Mapping[str, bool] = MappingProxyType({"": True})
    answers: Mapping[str, bool] = MappingProxyType({})

    def stores(self, resource: str) -> bool:
        """Whether the API server stores a resource, given with its group, in this etcd cluster."""
        return self.stored_here.get(resource, self.stored_here[""])

    def serves(self, value: StoredValue) -> bool:
        """Whether the API server is certainly responsible for a stored value, judging by its prefix and resource."""
        resource = qualified_resource(value.resource)
        return value.prefix == self.prefix and bool(resource) and self.stores(resource)

    def keys(self, resource: str) -> tuple[EncryptionKey, ...]:
        """Return the API server's encryption keys for a resource, given with its group; empty if they are unknown."""
        return () if isinstance(self.config, Unknown) else keys_for(self.config, resource)

    def lacks(self, value: StoredValue) -> bool:
        """Whether the API server has to read a stored value, but certainly has no encryption key with its name."""
        keys = self.keys(qualified_resource(value.resource))
        if not keys or not self.serves(value) or value.encryption.provider == KMS:
            return False
        named = [key for key in keys if key.encryption == value.encryption]
        return not any(value.head.startswith(key.header[: len(value.head)]) for key in named)


class EncryptionState(NamedTuple):
    """The API servers' encryption keys and a sample of the stored objects, as `verify` has read them.

    Attributes:
        servers: the API servers on the hosts that store objects in the cluster.
        sample: a few of these objects as they are stored now.
    """

    servers: tuple[ServerKeys, ...]
    sample: Maybe[tuple[StoredValue, ...]]


class Mismatch(NamedTuple):
    """Two API servers of which one encrypts a resource with a key that the other does not have."""

    writer: ServerKeys
    reader: ServerKeys
    resource: str
    key: EncryptionKey

    @property
    def has_namesake(self) -> bool:
        """Whether the reading API server has a different key with the same name."""
        return any(key.header == self.key.header for key in self.reader.keys(self.resource))


def mismatches(servers: Iterable[ServerKeys]) -> Iterator[Mismatch]:
    """Yield each resource that one API server encrypts and another cannot decrypt, judging by their configuration."""
    configured = [(server, server.config) for server in servers if not isinstance(server.config, Unknown)]
    for (writer, written), (reader, read) in permutations(configured, 2):
        for resource in dict.fromkeys((*written, *read)):
            key = keys_for(written, resource)[0]
            is_shared = writer.prefix == reader.prefix and writer.stores(resource) and reader.stores(resource)
            if is_shared and key.provider != KMS and key not in keys_for(read, resource):
                yield Mismatch(writer, reader, resource, key)


def hosts_lacking_key(servers: Sequence[ServerKeys], row: EncryptionCount) -> list[str]:
    """Return the hosts whose API server lacks the encryption key of the values in `row`. Only names are compared."""
    return [server.host for server in servers if server.lacks(StoredValue.of(row))]

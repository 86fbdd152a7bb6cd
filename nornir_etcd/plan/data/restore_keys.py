"""Warns about encryption keys that restored data needs and that the API servers may lack."""

from collections import Counter
from collections.abc import Iterator, Sequence

from nornir_etcd.etcd.encryption import IDENTITY, Encryption
from nornir_etcd.etcd.encryption_counts import OTHER, EncryptionCount
from nornir_etcd.etcd.groups import qualified_resource
from nornir_etcd.model.encryption import ServerKeys, StoredValue, hosts_lacking_key
from nornir_etcd.model.encryption_config import key_label
from nornir_etcd.unknown import Unknown

MAX_NAMED_RESOURCES = 3
"""The number of resources that a warning lists. With `*.*`, one key encrypts dozens of resources."""


def key_warnings(counts: Sequence[EncryptionCount], servers: Sequence[ServerKeys]) -> Iterator[str]:
    """Yield a warning for each needed encryption key that API servers lack, or that could not be checked.

    The API servers restart after a restore, so their configuration files count, not the keys that they have loaded.
    """
    missing: dict[tuple[Encryption, str], Counter[str]] = {}
    unchecked: dict[Encryption, Counter[str]] = {}
    for row in counts:
        value = StoredValue.of(row)
        storing_servers = [
            server
            for server in servers
            if server.prefix == row.prefix and server.stores(qualified_resource(row.resource))
        ]
        if hosts := hosts_lacking_key(servers, row):
            missing.setdefault((value.encryption, ", ".join(hosts)), Counter())[row.resource] += row.count
        elif row.provider not in {IDENTITY, OTHER} and not _is_checked(value, storing_servers):
            unchecked.setdefault(value.encryption, Counter())[row.resource] += row.count
    for (encryption, names), resources in missing.items():
        lack = f"the API server on {names} lacks {key_label(encryption)}"
        yield f"unreadable after the restore: {_values_text(resources)}, because {lack}"
    for encryption, resources in unchecked.items():
        yield f"the API servers need {key_label(encryption)} for {_values_text(resources)}, which was not checked"


def _is_checked(value: StoredValue, servers: Sequence[ServerKeys]) -> bool:
    """Whether the files of a value's API servers were read, and name its key or KMS plugin."""
    configs = [{} if isinstance(server.config, Unknown) else server.config for server in servers]
    names = [{key.encryption for keys in config.values() for key in keys} for config in configs]
    return bool(names) and all(value.encryption in server_keys for server_keys in names)


def _values_text(resources: Counter[str]) -> str:
    """Return the numbers of values, such as `secrets (12), configmaps (3)`."""
    texts = [f"{resource} ({count:,})" for resource, count in resources.items()]
    more = len(texts) - MAX_NAMED_RESOURCES
    if more <= 1:
        return ", ".join(texts)
    return f"{', '.join(texts[:MAX_NAMED_RESOURCES])} and {more} more resources"

"""Samples a few values in etcd to find out how they are encrypted. The reads need no quorum."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.etcd.encryption import ENCRYPTED, HEAD_BYTES
from nornir_etcd.etcd_client.rpc import call_etcd

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

MAX_LISTED_KEYS = 200
"""The number of keys from which a sample is chosen. etcd loads their values even if it returns only the keys."""
MAX_SAMPLED_KEYS = 10


def sample_keys(client: MultiEndpointEtcd3Client, folder: str, *, timeout: float) -> list[str]:
    """Return a sample of the keys under a prefix, spread from old to new, because encryption changes over time.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    key_range = {"key": f"{folder}/".encode(), "range_end": f"{folder}0".encode()}
    answer = call_etcd(
        client, "KV/Range", timeout, **key_range, limit=MAX_LISTED_KEYS, keys_only=True, serializable=True
    )
    keys = [pair.key.decode(errors="replace") for pair in sorted(answer.kvs, key=lambda pair: pair.mod_revision)]
    if len(keys) <= MAX_SAMPLED_KEYS:
        return keys
    return [keys[step * (len(keys) - 1) // (MAX_SAMPLED_KEYS - 1)] for step in range(MAX_SAMPLED_KEYS)]


def read_encryption_header(client: MultiEndpointEtcd3Client, key: str, *, timeout: float) -> bytes | None:
    """Read the first bytes of a key's encrypted value; empty if it is unencrypted, None if the key is missing.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    pairs = call_etcd(client, "KV/Range", timeout, key=key.encode(), serializable=True).kvs
    if not pairs:
        return None
    value: bytes = pairs[0].value
    return value[:HEAD_BYTES] if value.startswith(ENCRYPTED) else b""

"""Reads how a few values are encrypted. It needs no quorum."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.etcd.encryption import ENCRYPTED, HEAD_BYTES
from nornir_etcd.etcd_client.rpc import call_etcd

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

LISTED = 200
"""Keys of a folder from which the sample is chosen. etcd loads their values, even if it only returns the keys."""
SAMPLED = 10


def sample_keys(client: MultiEndpointEtcd3Client, folder: str, *, timeout: float) -> list[str]:
    """Return some keys of a folder, from the one written first to the one written last: encryption changes with time.

    Raises:
        EtcdError: one of its subclasses.
    """
    ends = {"key": f"{folder}/".encode(), "range_end": f"{folder}0".encode()}
    answer = call_etcd(client, "KV/Range", timeout, **ends, limit=LISTED, keys_only=True, serializable=True)
    keys = [pair.key.decode(errors="replace") for pair in sorted(answer.kvs, key=lambda pair: pair.mod_revision)]
    if len(keys) <= SAMPLED:
        return keys
    return [keys[step * (len(keys) - 1) // (SAMPLED - 1)] for step in range(SAMPLED)]


def encrypted_head(client: MultiEndpointEtcd3Client, key: str, *, timeout: float) -> bytes | None:
    """Return the beginning of an encrypted value; empty for a plain one, and None if the key does not exist.

    Raises:
        EtcdError: one of its subclasses.
    """
    pairs = call_etcd(client, "KV/Range", timeout, key=key.encode(), serializable=True).kvs
    if not pairs:
        return None
    value: bytes = pairs[0].value
    return value[:HEAD_BYTES] if value.startswith(ENCRYPTED) else b""

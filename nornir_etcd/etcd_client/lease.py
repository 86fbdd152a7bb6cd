"""Manages etcd leases and the keys that are attached to them."""

from __future__ import annotations

import re
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.etcd_client.scan import TOO_LARGE_PATTERN
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

# This is a Compare.CompareTarget of etcd's api/etcdserverpb/rpc.proto. The operator defaults to EQUAL, which is 0.
_COMPARE_MOD = 2
_LEASE_EXISTS = "lease already exists"  # The message is from etcd's api/v3rpc/rpctypes/error.go.
# In a LeaseLeases response, each lease takes 3 bytes of framing, and 9 bytes for an ID that etcd has chosen.
_BYTES_PER_LEASE = 12


class LeasedKey(NamedTuple):
    """A key in etcd: its value, the revision that last wrote it, and its lease (0 for none)."""

    value: bytes
    mod_revision: int
    lease: int


def grant(client: MultiEndpointEtcd3Client, lease: int, *, ttl: int, timeout: float) -> None:
    """Grant a lease with an ID that the caller chooses, so that a repeated call does not create a second lease.

    Args:
        client: the client of the connection plugin `etcd`.
        lease: the lease's ID, a positive 63-bit number; an existing lease is left unchanged.
        ttl: seconds until the lease expires unless it is kept alive; etcd uses at least its election timeout.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    try:
        call_etcd(client, "Lease/LeaseGrant", timeout, TTL=ttl, ID=lease)
    except EtcdRefused as error:
        if _LEASE_EXISTS not in error.found:
            raise


def keep_alive(client: MultiEndpointEtcd3Client, lease: int, *, timeout: float) -> int:
    """Renew a lease for its full TTL.

    Args:
        client: the client of the connection plugin `etcd`.
        lease: the lease's ID.
        timeout: the time limit in seconds.

    Returns:
        The seconds until the lease expires; 0 if there is no such lease.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    # LeaseKeepAlive is a streaming method. With one request and one response, it equals a unary call on the wire.
    return int(call_etcd(client, "Lease/LeaseKeepAlive", timeout, ID=lease).TTL)


def revoke(client: MultiEndpointEtcd3Client, lease: int, *, timeout: float) -> None:
    """Revoke a lease, which deletes every key that is attached to it.

    Args:
        client: the client of the connection plugin `etcd`.
        lease: the lease's ID.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: the call failed. It is EtcdRefused if there is no such lease.
    """
    call_etcd(client, "Lease/LeaseRevoke", timeout, ID=lease)


def count_leases(client: MultiEndpointEtcd3Client, *, timeout: float) -> tuple[int, bool]:
    """Return the number of leases, and whether that number is an estimate.

    If the list of leases exceeds gRPC's message limit, the number is estimated from the size that the error reports.

    Args:
        client: the client of the connection plugin `etcd`.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    try:
        return len(call_etcd(client, "Lease/LeaseLeases", timeout).leases), False
    except EtcdRefused as error:
        if not (too_large := re.match(TOO_LARGE_PATTERN, error.found)):
            raise
        return int(too_large[1]) // _BYTES_PER_LEASE, True


def keys_with_short_leases(client: MultiEndpointEtcd3Client, *, seconds: int, timeout: float) -> list[bytes]:
    """Return the keys whose leases were granted for at most so many seconds. It raises EtcdError if a call fails."""
    ask = partial(call_etcd, client, "Lease/LeaseTimeToLive", timeout)
    leases = call_etcd(client, "Lease/LeaseLeases", timeout).leases
    short = (lease.ID for lease in leases if ask(ID=lease.ID).grantedTTL <= seconds)
    return [key for lease in short for key in ask(ID=lease, keys=True).keys]


def read_key(client: MultiEndpointEtcd3Client, key: bytes, *, timeout: float) -> LeasedKey | None:
    """Read a key with a linearizable request; return None if the key does not exist.

    Args:
        client: the client of the connection plugin `etcd`.
        key: the key.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    return _first_key(call_etcd(client, "KV/Range", timeout, key=key))


def put_key(  # noqa: PLR0913 - the key with its new and its expected state
    client: MultiEndpointEtcd3Client, key: bytes, value: bytes, *, lease: int, mod_revision: int, timeout: float
) -> LeasedKey | None:
    """Write a key in a transaction, provided that its mod revision is still the expected one.

    Args:
        client: the client of the connection plugin `etcd`.
        key: the key.
        value: the value to write.
        lease: the ID of the lease to attach the key to.
        mod_revision: the expected revision of the key's last write; 0 if the key must not exist yet.
        timeout: the time limit in seconds.

    Returns:
        The current key. If it has the given lease, it was written; otherwise somebody else wrote it. None if it no
        longer exists.

    Raises:
        EtcdError: the call failed. After an EtcdTimeout or EtcdUnreachable, the key may have been written.
    """
    answer = call_etcd(
        client,
        "KV/Txn",
        timeout,
        compare=[{"target": _COMPARE_MOD, "key": key, "mod_revision": mod_revision}],
        success=[{"request_put": {"key": key, "value": value, "lease": lease}}],
        failure=[{"request_range": {"key": key}}],
    )
    if answer.succeeded:
        return LeasedKey(value, answer.header.revision, lease)
    return _first_key(answer.responses[0].response_range)


def _first_key(answer: Any) -> LeasedKey | None:
    """Return the only key in a RangeResponse; None if the response is empty."""
    return next((LeasedKey(key.value, key.mod_revision, key.lease) for key in answer.kvs), None)

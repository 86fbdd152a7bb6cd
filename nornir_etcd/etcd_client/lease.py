"""Leases, and keys that belong to them, through the client of the connection plugin `etcd`. One call each."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.etcd_client.scan import TOO_LARGE
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

_COMPARE_MOD = 2  # Compare.CompareTarget in etcd's api/etcdserverpb/rpc.proto; the expected result EQUAL is 0
_LEASE_EXISTS = "lease already exists"  # etcd's api/v3rpc/rpctypes/error.go
_LISTED_BYTES = 12  # of a lease in their list: 3, and 9 for an ID that etcd has chosen


class LeasedKey(NamedTuple):
    """A key in etcd: its value, the revision that last wrote it, and its lease (0 for none)."""

    value: bytes
    mod_revision: int
    lease: int


def grant(client: MultiEndpointEtcd3Client, lease: int, *, ttl: int, timeout: float) -> None:
    """Grant a lease with an ID that the caller chooses, so that a repeated call does not create a second lease.

    Args:
        client: `connection` of the plugin `etcd`.
        lease: its ID, a positive 63-bit number; an existing lease is left unchanged.
        ttl: seconds until it expires unless it is kept alive; etcd uses at least its election timeout.
        timeout: seconds.

    Raises:
        EtcdError: one of its subclasses.
    """
    try:
        call_etcd(client, "Lease/LeaseGrant", timeout, TTL=ttl, ID=lease)
    except EtcdRefused as error:
        if _LEASE_EXISTS not in error.found:
            raise


def keep_alive(client: MultiEndpointEtcd3Client, lease: int, *, timeout: float) -> int:
    """Renew a lease for its full time.

    Args:
        client: `connection` of the plugin `etcd`.
        lease: its ID.
        timeout: seconds.

    Returns:
        The seconds until it expires; 0 if there is no such lease.

    Raises:
        EtcdError: one of its subclasses.
    """
    # This method uses streams. With one request it returns one response, and is transmitted like any other call.
    return int(call_etcd(client, "Lease/LeaseKeepAlive", timeout, ID=lease).TTL)


def revoke(client: MultiEndpointEtcd3Client, lease: int, *, timeout: float) -> None:
    """End a lease, and delete every key that belongs to it.

    Args:
        client: `connection` of the plugin `etcd`.
        lease: its ID.
        timeout: seconds.

    Raises:
        EtcdError: one of its subclasses; EtcdRefused if there is no such lease.
    """
    call_etcd(client, "Lease/LeaseRevoke", timeout, ID=lease)


def count_leases(client: MultiEndpointEtcd3Client, *, timeout: float) -> tuple[int, bool]:
    """Return the number of leases, and whether it is estimated: from the size of a list that exceeds one answer.

    Args:
        client: `connection` of the plugin `etcd`.
        timeout: seconds.

    Raises:
        EtcdError: one of its subclasses.
    """
    try:
        return len(call_etcd(client, "Lease/LeaseLeases", timeout).leases), False
    except EtcdRefused as error:
        if not (too_large := re.match(TOO_LARGE, error.found)):
            raise
        return int(too_large[1]) // _LISTED_BYTES, True


def read_key(client: MultiEndpointEtcd3Client, key: bytes, *, timeout: float) -> LeasedKey | None:
    """Read a key through a quorum; None if it does not exist.

    Args:
        client: `connection` of the plugin `etcd`.
        key: the key.
        timeout: seconds.

    Raises:
        EtcdError: one of its subclasses.
    """
    return _first_key(call_etcd(client, "KV/Range", timeout, key=key))


def put_key(  # noqa: PLR0913 - the key with its new and its expected state
    client: MultiEndpointEtcd3Client, key: bytes, value: bytes, *, lease: int, mod_revision: int, timeout: float
) -> LeasedKey | None:
    """Write a key, if nobody has changed it in the meantime.

    Args:
        client: `connection` of the plugin `etcd`.
        key: the key.
        value: its value.
        lease: ID of the lease that it belongs to.
        mod_revision: the revision that last wrote it; 0 if it must not exist yet.
        timeout: seconds.

    Returns:
        The current key. If it has the given lease, it was written; otherwise somebody else wrote it. None if it no
        longer exists.

    Raises:
        EtcdError: one of its subclasses; after an EtcdTimeout or EtcdUnreachable, the key may have been written.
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
    """Return the only key in a RangeResponse."""
    return next((LeasedKey(key.value, key.mod_revision, key.lease) for key in answer.kvs), None)

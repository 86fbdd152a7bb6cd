"""The lock of a cluster in its own etcd: a key with a lease, which is kept alive through any member that answers.

It does not use etcd's lock service (Lock in v3lock.proto), which makes the second run wait and does not show who holds
the lock.

A hold of `safe-to-stop` is the same key, with a lease that nobody keeps alive. So holds and runs exclude each other.
"""

from __future__ import annotations

import secrets
import threading
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING

from nornir_etcd.apply.locks.holder import Hold, Holder, now, read_holder
from nornir_etcd.exceptions import EtcdRefused, NornirEtcdError

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.etcd_client.lease import LeasedKey

    Open = Callable[[], AbstractContextManager[MultiEndpointEtcd3Client]]
    """Connects to one member."""

KEY = b"nornir-etcd/lock"

_SIGNS = 3
"""Keep-alive signals during one lease: two may get lost."""
_RETRIES = 30
"""Attempts during one lease, if none succeeds."""
_NO_WRITES = ("PERMISSION_DENIED", "user name is empty", "database space exceeded", "corrupt cluster")
"""Errors with which etcd refuses writes (from its api/v3rpc/rpctypes/error.go): authentication is on and the client
certificate's user may not write the key, or there is an alarm."""

_NO_LEASE = "requested lease not found"  # from the same file


class NoWrites(NornirEtcdError):
    """Etcd refuses writes, so it cannot hold a lock."""


class EtcdLock:
    """A cluster's lock that this run holds. A thread keeps it alive until it is released.

    The lock survives a restart of etcd: the lease then starts again with its full time.

    Args:
        members: by name, how to connect to each. Each call opens a new connection, because certificates may change.
        lease: ID of its lease.
        revision: the revision that wrote its key.
        hold: how long it lasts.
        timeout: seconds for a call.
    """

    def __init__(self, members: Mapping[str, Open], lease: int, revision: int, hold: Hold, timeout: float) -> None:
        self._members = dict(members)
        self._lease = lease
        self._revision = revision
        self._hold = hold
        self._timeout = timeout
        self._signing = threading.Lock()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._keep_alive, daemon=True, name="etcd-lock")
        self._thread.start()

    def lost(self) -> str:
        """Return why the lock may be lost, in one line; empty while it is held.

        If the last keep-alive signal is too old, it sends another one: etcd may be available again.
        """
        if not self._hold.ended and self._hold.lost():
            self._sign()
        return self._hold.lost()

    def free(self) -> None:
        """Revoke the lease if etcd answers; otherwise it expires."""
        self._stop.set()
        self._thread.join(2 * self._timeout)
        self._hold.end("it was freed")
        revoke_lease(self._members, self._lease, self._timeout)

    def _keep_alive(self) -> None:
        pause = self._hold.seconds / _SIGNS
        while not self._stop.wait(pause) and not self._hold.ended:
            pause = self._hold.seconds / (_SIGNS if self._sign() else _RETRIES)

    def _sign(self) -> bool:
        """Send a keep-alive signal and check the owner, through the first member that answers. Return if one did."""
        from nornir_etcd.etcd_client import lease  # noqa: PLC0415 - gRPC costs 0.1 s of CPU

        with self._signing:
            for name, connect in list(self._members.items()):
                if self._stop.is_set():
                    break
                sent = now()
                try:
                    with connect() as client:
                        remaining = lease.keep_alive(client, self._lease, timeout=self._timeout)
                        key = lease.read_key(client, KEY, timeout=self._timeout)
                except NornirEtcdError:
                    continue
                self._members = {name: connect} | self._members  # next time, start with the member that answered
                if key is None:
                    self._hold.end("its key is gone: someone deleted it, or its lease expired")
                elif key.mod_revision != self._revision:
                    self._hold.end(f"now {_holder_of(key)} holds it")
                elif remaining > 0:
                    self._hold.confirm(sent)
                # A new leader may not know the lease yet. The key, read through a quorum, decides.
                return remaining > 0 or bool(self._hold.ended)
        return False


def take_etcd_lock(
    members: Mapping[str, Open], holder: Holder, *, cluster: str, seconds: int, timeout: float
) -> EtcdLock | Holder | str:
    """Take a cluster's lock, or return who holds it. Does not wait for it.

    If the other run has lost the locks of all its hosts to this run, this run takes over the lock: the other run is
    dead or no longer changes anything. So an interrupted run can be continued at once, before its lease expires. A lock
    without a lease is taken over too, because no run creates one.

    Args:
        members: by name, how to connect to each.
        holder: this run, which already holds the locks of its hosts.
        cluster: the cluster's name, for messages.
        seconds: how long the lease lasts without a keep-alive signal.
        timeout: seconds for a call.

    Returns:
        The lock, or who holds it.

    Raises:
        NoWrites: etcd refuses writes.
        NornirEtcdError: no member answers.
    """
    sent = now()
    key = write_lock(members, holder, seconds=seconds, timeout=timeout)
    if isinstance(key, (Holder, str)):
        return key
    return EtcdLock(members, key.lease, key.mod_revision, Hold(f"{cluster}: the lock in etcd", seconds, sent), timeout)


def write_lock(
    members: Mapping[str, Open], holder: Holder, *, seconds: int, timeout: float
) -> LeasedKey | Holder | str:
    """Write the key with a new lease, and return it, or who holds the lock. See `take_etcd_lock`."""
    lease = secrets.randbits(62) | 1
    failure = _no_member_error()
    for connect in members.values():
        try:
            key = _write_key(connect, holder, lease, seconds, timeout)
        except NornirEtcdError as error:
            failure = error
            if isinstance(error, EtcdRefused) and any(text in error.found for text in _NO_WRITES):
                failure = NoWrites("the lock in etcd", found=error.found)
                break
            continue
        if isinstance(key, (Holder, str)):
            revoke_lease(members, lease, timeout)
        return key
    revoke_lease(members, lease, timeout)
    raise failure


def read_lock(members: Mapping[str, Open], timeout: float) -> tuple[Holder | str, int] | None:
    """Return who holds the lock, and its lease. None if it is free, or only has a hold that has expired.

    Raises:
        NornirEtcdError: no member answers, or the key may not be read.
    """
    from nornir_etcd.etcd_client.lease import read_key  # noqa: PLC0415 - gRPC costs 0.1 s of CPU

    failure = _no_member_error()
    for connect in members.values():
        try:
            with connect() as client:
                key = read_key(client, KEY, timeout=timeout)
        except NornirEtcdError as error:
            failure = error
            continue
        return None if key is None or _is_stale(key) else (_holder_of(key), key.lease)
    raise failure


def _write_key(connect: Open, holder: Holder, lease: int, seconds: int, timeout: float) -> LeasedKey | Holder | str:
    """Write the key through one member. Return it, or who holds the lock.

    Raises:
        NornirEtcdError: it did not answer, or refused. The key may have been written; the next attempt then finds it.
    """
    from nornir_etcd.etcd_client.lease import grant, put_key  # noqa: PLC0415 - gRPC costs 0.1 s of CPU

    value = holder.text().encode()
    with connect() as client:
        grant(client, lease, ttl=seconds, timeout=timeout)
        key = put_key(client, KEY, value, lease=lease, mod_revision=0, timeout=timeout)
        replaces = key and key.lease != lease and (_is_stale(key) or _may_be_replaced(_holder_of(key), holder))
        if key is None or replaces:
            revision = key.mod_revision if key else 0
            key = put_key(client, KEY, value, lease=lease, mod_revision=revision, timeout=timeout)
    if key is None:
        return "a run that has just ended"
    return key if key.lease == lease else _holder_of(key)


def _no_member_error() -> NornirEtcdError:
    return NornirEtcdError("the lock in etcd", found="no member answers")


def _is_stale(key: LeasedKey) -> bool:
    """Whether the key is a hold that has expired, or has no lease: one that was written by hand would never expire."""
    holder = _holder_of(key)
    return not key.lease or (isinstance(holder, Holder) and holder.until is not None and not holder.is_hold)


def _may_be_replaced(other: Holder | str, holder: Holder) -> bool:
    """Whether a run has lost the locks of its hosts to the holder, or the holder renews its own hold."""
    if not isinstance(other, Holder):
        return False
    if other.until is not None:
        return (other.who, other.member) == (holder.who, holder.member)
    return bool(other.hosts) and set(other.hosts) <= set(holder.hosts)


def _holder_of(key: LeasedKey) -> Holder | str:
    return read_holder(key.value.decode(errors="replace"))


def revoke_lease(members: Mapping[str, Open], lease: int, timeout: float) -> None:
    """End a lease through the first member that answers."""
    from nornir_etcd.etcd_client.lease import revoke  # noqa: PLC0415 - gRPC costs 0.1 s of CPU

    for connect in members.values():
        try:
            with connect() as client:
                revoke(client, lease, timeout=timeout)
        except NornirEtcdError as error:
            if isinstance(error, EtcdRefused) and _NO_LEASE in error.found:
                return
            continue
        return

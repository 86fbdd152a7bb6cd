"""The lock of a cluster in its own etcd: a key with a lease, which is kept alive through any member that answers.

It does not use etcd's lock service (Lock in v3lock.proto), which makes the second run wait and does not show who holds
the lock.

A hold of `safe-to-stop` is the same key, with a lease that nobody keeps alive. So holds and runs exclude each other.
"""

from __future__ import annotations

import secrets
import threading
from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager, suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from nornir_etcd.apply.locks.holder import Holder, LockValidity, now, read_holder
from nornir_etcd.etcd_client.lease import LeasedKey, grant, keep_alive, put_key, read_key, revoke
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused, NornirEtcdError
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.own_keys import LOCK_KEY, RESTARTING_KEY
from nornir_etcd.model.running import RunningChange

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    Open = Callable[[], AbstractContextManager[MultiEndpointEtcd3Client]]
    """A function that opens a connection to one member."""


_KEEP_ALIVES_PER_TTL = 3
"""The number of keep-alive signals within the lease's TTL, so that a lost signal does not lose the lock."""
_RETRIES_PER_TTL = 30
"""The number of keep-alive attempts within the lease's TTL while they keep failing."""
_WRITE_REFUSALS = ("PERMISSION_DENIED", "user name is empty", "database space exceeded", "corrupt cluster")
"""The errors with which etcd refuses writes (api/v3rpc/rpctypes/error.go).

Either authentication is on and the client certificate's user may not write the key, or there is an alarm.
"""

_NO_LEASE = "requested lease not found"  # from etcd's api/v3rpc/rpctypes/error.go


class WritesRefused(NornirEtcdError):
    """The lock cannot be stored, because etcd refuses writes: a permission is missing, or there is an alarm."""


class EtcdLock:
    """A cluster's lock that this run holds. A thread keeps it alive until it is released.

    The lock survives a restart of etcd: the lease then starts again with its full time.

    Args:
        members: by member name, a function that connects. Each request connects again, as certificates may change.
        key: the key as this run has written it.
        hold: the record of when the lock expires.
        timeout: seconds for a call.
    """

    def __init__(self, members: Mapping[str, Open], key: LeasedKey, hold: LockValidity, timeout: float) -> None:
        self._members = dict(members)
        self._lease = key.lease
        self._revision = key.mod_revision
        self._note = RunningChange(holder=str(_key_holder(key)))
        self._hold = hold
        self._timeout = timeout
        self._renewal_lock = threading.Lock()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._keep_alive, daemon=True, name="etcd-lock")
        self._thread.start()

    def lost(self) -> str:
        """Return why the lock may be lost, in one line; empty while it is held.

        If the last keep-alive signal is too old, it sends another one: etcd may be available again.
        """
        if not self._hold.ended and self._hold.lost():
            self._renew()
        return self._hold.lost()

    def surely_lost(self) -> str:
        """Return why the lock is lost, if etcd has shown that it is; empty if it is held, or if no member answers."""
        reason = self.lost()
        return reason if self._hold.ended else ""

    def announce_restart(self, members: Collection[Member], seconds: float) -> None:
        """Tell verifications that members may be down for this long. If that fails, they only raise an alarm."""
        self._note = self._note.restarting(members, seconds, datetime.now(UTC))
        put = {"key": RESTARTING_KEY, "value": self._note.model_dump_json().encode(), "lease": self._lease}
        for connect in list(self._members.values()):
            with suppress(NornirEtcdError), connect() as client:
                call_etcd(client, "KV/Txn", self._timeout, success=[{"request_put": put}])
                return

    def free(self) -> None:
        """Revoke the lease if etcd answers; otherwise it expires."""
        self._stop.set()
        self._thread.join(2 * self._timeout)
        self._hold.end("it was freed")
        revoke_lease(self._members, self._lease, self._timeout)

    def _keep_alive(self) -> None:
        pause = self._hold.seconds / _KEEP_ALIVES_PER_TTL
        while not self._stop.wait(pause) and not self._hold.ended:
            pause = self._hold.seconds / (_KEEP_ALIVES_PER_TTL if self._renew() else _RETRIES_PER_TTL)

    def _renew(self) -> bool:
        """Renew the lease and check who owns the key, through the first member that answers.

        Returns:
            True if the lock was renewed or is lost for good; False if the attempt should be repeated soon.
        """
        with self._renewal_lock:
            for name, connect in list(self._members.items()):
                if self._stop.is_set():
                    break
                sent = now()
                try:
                    with connect() as client:
                        remaining = keep_alive(client, self._lease, timeout=self._timeout)
                        key = read_key(client, LOCK_KEY, timeout=self._timeout)
                except NornirEtcdError:
                    continue
                self._members = {name: connect} | self._members  # Next time, start with the member that answered.
                if key is None:
                    self._hold.end("its key is gone: someone deleted it, or its lease expired")
                elif key.mod_revision != self._revision:
                    self._hold.end(f"now {_key_holder(key)} holds it")
                elif remaining > 0:
                    self._hold.confirm(sent)
                # A new leader may not know the lease yet. So only the key, read through a quorum, shows a lost lock.
                return remaining > 0 or bool(self._hold.ended)
        return False


def take_etcd_lock(
    members: Mapping[str, Open], holder: Holder, *, cluster: str, seconds: int, timeout: float
) -> EtcdLock | Holder | str:
    """Take a cluster's lock in etcd without waiting, or return who holds it.

    If the other run has lost the locks of all its hosts to this run, this run takes over the lock: the other run is
    dead or no longer changes anything. So an interrupted run can be continued at once, before its lease expires. A lock
    without a lease is taken over too, because no run creates one.

    Args:
        members: by member name, a function that opens a connection.
        holder: this run, which already holds the locks of its hosts.
        cluster: the cluster's name, for messages.
        seconds: how long the lease lasts without a keep-alive signal.
        timeout: seconds for a call.

    Returns:
        The lock, or who holds it.

    Raises:
        WritesRefused: etcd refuses writes.
        NornirEtcdError: no member answers.
    """
    sent = now()
    key = write_lock(members, holder, seconds=seconds, timeout=timeout)
    if isinstance(key, (Holder, str)):
        return key
    return EtcdLock(members, key, LockValidity(f"{cluster}: the lock in etcd", seconds, sent), timeout)


def write_lock(
    members: Mapping[str, Open], holder: Holder, *, seconds: int, timeout: float
) -> LeasedKey | Holder | str:
    """Write the lock's key with a new lease. Return the key, or who else holds the lock. See `take_etcd_lock`."""
    lease = secrets.randbits(62) | 1
    failure = _no_member_error()
    for connect in members.values():
        try:
            key = _write_key(connect, holder, lease, seconds, timeout)
        except NornirEtcdError as error:
            failure = error
            if isinstance(error, EtcdRefused) and any(text in error.found for text in _WRITE_REFUSALS):
                failure = WritesRefused("the lock in etcd", found=error.found)
                break
            continue
        if isinstance(key, (Holder, str)):
            revoke_lease(members, lease, timeout)
        return key
    revoke_lease(members, lease, timeout)
    raise failure


def read_lock(members: Mapping[str, Open], timeout: float) -> tuple[Holder | str, int] | None:
    """Return the lock's holder and lease ID; None if the lock is free, or its key is only an expired hold.

    Raises:
        NornirEtcdError: no member answers, or the key may not be read.
    """
    failure = _no_member_error()
    for connect in members.values():
        try:
            with connect() as client:
                key = read_key(client, LOCK_KEY, timeout=timeout)
        except NornirEtcdError as error:
            failure = error
            continue
        return None if key is None or _is_stale(key) else (_key_holder(key), key.lease)
    raise failure


def _write_key(connect: Open, holder: Holder, lease: int, seconds: int, timeout: float) -> LeasedKey | Holder | str:
    """Write the lock's key through one member. Return the key, or who else holds the lock.

    Raises:
        NornirEtcdError: the request failed. If the key was written anyway, the next attempt finds it.
    """
    value = holder.text().encode()
    with connect() as client:
        grant(client, lease, ttl=seconds, timeout=timeout)
        key = put_key(client, LOCK_KEY, value, lease=lease, mod_revision=0, timeout=timeout)
        replaces = key and key.lease != lease and (_is_stale(key) or _may_be_replaced(_key_holder(key), holder))
        if key is None or replaces:
            revision = key.mod_revision if key else 0
            key = put_key(client, LOCK_KEY, value, lease=lease, mod_revision=revision, timeout=timeout)
    if key is None:
        return "a run that has just ended"
    return key if key.lease == lease else _key_holder(key)


def _no_member_error() -> NornirEtcdError:
    return NornirEtcdError("the lock in etcd", found="no member answers")


def _is_stale(key: LeasedKey) -> bool:
    """Return whether the key is an expired hold, or has no lease. A key written by hand would never expire."""
    holder = _key_holder(key)
    return not key.lease or (isinstance(holder, Holder) and holder.until is not None and not holder.is_hold)


def _may_be_replaced(other: Holder | str, holder: Holder) -> bool:
    """Return whether `holder` may take over the lock: it has locked all hosts of `other`, or renews its own hold."""
    if not isinstance(other, Holder):
        return False
    if other.until is not None:
        return (other.who, other.member) == (holder.who, holder.member)
    return bool(other.hosts) and set(other.hosts) <= set(holder.hosts)


def _key_holder(key: LeasedKey) -> Holder | str:
    return read_holder(key.value.decode(errors="replace"))


def revoke_lease(members: Mapping[str, Open], lease: int, timeout: float) -> None:
    """Revoke a lease through the first member that answers."""
    for connect in members.values():
        try:
            with connect() as client:
                revoke(client, lease, timeout=timeout)
        except NornirEtcdError as error:
            if isinstance(error, EtcdRefused) and _NO_LEASE in error.found:
                return
            continue
        return

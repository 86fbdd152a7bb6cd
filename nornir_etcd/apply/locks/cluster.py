"""Locks a cluster for one run: a file lock on each host, and a key in etcd if the cluster has a quorum.

Two runs that each restart one of three members would both pass their safety checks, and together lose the quorum. A
lock in etcd alone cannot prevent that, because new and broken clusters cannot store it. Host locks alone do not
separate runs that lock different hosts. So a run takes both kinds, the host locks first.

The invariant: a run gets all the locks that it asks for, or is refused and keeps none. The exceptions, in which only
the hosts are locked, are described at `cluster_locks`. Every lock expires without keep-alive signals, so a killed run
leaves nothing to clean up. A live run may lose a lock too, so it checks `ClusterLocks.lost` before each wave.

A member that is down may take the quorum with it, and then the lease cannot be renewed. That must not keep the run from
bringing this member back, so a rollback checks `ClusterLocks.lost_for_repair` instead.

For example, two runs start together on the hosts a, b and c. One gets a and b, and the other gets c. Both release their
locks and pause for a random time. From then on, each tries only a at first. The run that gets a goes on to lock b, c
and etcd. The other run is refused, with the user and process ID of the winner.

A hold is the reservation that `safe-to-stop` makes for stopping one member. It uses the same key in etcd as the lock.
"""

from __future__ import annotations

import random
import shlex
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.apply.locks.etcd import EtcdLock, WritesRefused, read_lock, take_etcd_lock
from nornir_etcd.apply.locks.holder import Holder, holder_for_this_run, read_holder
from nornir_etcd.apply.locks.host_lock import HostLock, take_host_lock
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd_client.route import open_separate_client
from nornir_etcd.exceptions import LocksRefused, NornirEtcdError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.own_keys import LOCK_KEY
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.util.threads import ThreadPool

if TYPE_CHECKING:
    from nornir_etcd.apply.locks.etcd import Open

MAX_ATTEMPTS = 4
"""Maximum attempts to lock all hosts if another run has locked some of them."""
RETRY_PAUSE_SECONDS = (0.05, 0.3)
"""The range of the random pause between two attempts, which is multiplied by the number of attempts so far.

The randomness keeps two runs from blocking each other again.
"""
RELEASE_SECONDS = 5.0
"""Time to wait for the hosts to release their locks. A lock that is not released by then expires by itself."""


KEEP_ALIVE_SECONDS = 10.0
"""Seconds between two keep-alive signals to a host."""
HOST_LOCK_SECONDS = 60
"""Seconds that a host keeps its lock without a keep-alive signal."""
LEASE_SECONDS = 60
"""Seconds that etcd keeps its lock without a keep-alive signal: longer than a member's restart."""


class ClusterLocks(NamedTuple):
    """The locks that this run holds on a cluster.

    Attributes:
        hosts: the locks of the hosts, by name.
        etcd: the lock in etcd; None if only the hosts are locked.
        take: a function that takes the lock of a host, for `take_again`.
        notes: messages about the locks for the operator, one line each.
    """

    hosts: dict[str, HostLock]
    etcd: EtcdLock | None = None
    take: Callable[[str], dict[str, HostLock]] | None = None
    notes: tuple[str, ...] = ()

    def lost(self) -> str:
        """Return which locks may be lost and why, in one line; empty while all are held.

        This may take some seconds if etcd does not answer.
        """
        return "; ".join(why for lock in (*self.hosts.values(), self.etcd) if lock and (why := lock.lost()))

    def lost_for_repair(self) -> str:
        """Like `lost`, for work on a member that this run has already disturbed: a silent etcd does not count.

        Without a quorum nobody else can take the lock in etcd, and the locks of the hosts still keep other runs out.
        """
        reasons = [lock.lost() for lock in self.hosts.values()]
        if self.etcd:
            reasons.append(self.etcd.surely_lost())
        return "; ".join(filter(None, reasons))

    def lost_for_clean_up(self) -> str:
        """Like `lost`, for a user's clean-up: the lock of one host is enough, because another run would need it too.

        A host that has failed has lost its lock. If that was the last one, it is taken again if possible.
        """
        if not all(lock.lost() for lock in self.hosts.values()):
            return ""
        for host in self.hosts:
            with suppress(LocksRefused):
                self.take_again(host)
                return ""
        return self.lost_for_repair()

    def announce_restart(self, state: ClusterState, hosts: Collection[str], extra_seconds: float = 0) -> None:
        """Tell verifications that the members on these hosts may be down for as long as a start may take, or longer."""
        members = [state.cluster.member(member.name) for member in state.on(hosts)]
        if self.etcd and members and state.phase == "live":
            settings = members[0].settings
            seconds = settings.etcd_start_timeout + settings.etcd_health_timeout + seconds_to_read(state.database_bytes)
            self.etcd.announce_restart(members, seconds + extra_seconds)

    def record(self, line: bytes) -> None:
        """Append a line to the history on each host that is still locked."""
        for lock in list(self.hosts.values()):
            if not lock.lost():
                lock.send(line)

    def take_again(self, host: str) -> None:
        """Take a host's lock again if it was lost, as in a reboot. Meanwhile, the remaining locks kept other runs out.

        Raises:
            LocksRefused: the lock cannot be taken.
        """
        if self.take and host in self.hosts and self.hosts[host].lost():
            _release_locks([self.hosts[host]])
            self.hosts.update(self.take(host))


@contextmanager
def cluster_locks(  # noqa: PLR0913 - which locks, and for whom
    nr: Nornir,
    cluster: Cluster,
    *,
    runbook: str,
    etcd: bool,
    hosts: Collection[str] | None = None,
    beside_hold: bool = False,
) -> Iterator[ClusterLocks]:
    """Lock a cluster while the block runs. Either all hosts and etcd are locked, or the run is refused.

    A second run is refused, and its error names the first. If a run dies, its host locks are released at once, or some
    seconds later if its network fails too. The next run that takes them also takes over the lock in etcd.

    If etcd refuses writes (no permission, no space), only the hosts are locked, and a note reports it. This still
    separates two operators who use the same inventory. The run may be needed to fix that very alarm, or certificates
    that expire today.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        runbook: the name of this runbook, for the message to a second run.
        etcd: whether etcd has a quorum, so that it can hold a lock.
        hosts: the hosts to lock; all of `nr` if None.
        beside_hold: whether the run stops nothing. If there is a hold, it then locks only the hosts.

    Raises:
        LocksRefused: not all locks could be taken; no lock is held.
    """
    hosts_to_lock = [host for name, host in nr.inventory.hosts.items() if hosts is None or name in hosts]
    # All runs use the same order, so that their retries compete for the same first host and one run wins.
    hosts_to_lock.sort(key=lambda host: (host.hostname or host.name, host.port or 0))
    holder = holder_for_this_run(runbook, tuple(cluster.member(host.name).address for host in hosts_to_lock))
    host_locks = _lock_hosts(nr, hosts_to_lock, holder)
    etcd_lock: EtcdLock | None = None
    notes: tuple[str, ...] = ()
    stop = threading.Event()
    keep_alive_thread = threading.Thread(
        target=_send_keep_alives, args=(host_locks, stop), daemon=True, name="host-locks"
    )
    keep_alive_thread.start()
    try:
        if etcd:
            try:
                etcd_lock = _lock_etcd(nr, cluster, holder, beside_hold=beside_hold)
            except WritesRefused as error:
                notes = (_no_etcd_lock_note(cluster, error),)
        yield ClusterLocks(
            host_locks, etcd_lock, lambda name: _lock_hosts(nr, [nr.inventory.hosts[name]], holder), notes
        )
    finally:
        if etcd_lock is not None:
            etcd_lock.free()
        stop.set()
        _release_locks(host_locks.values())
        keep_alive_thread.join(RELEASE_SECONDS)


def _lock_hosts(nr: Nornir, hosts: Sequence[Host], holder: Holder) -> dict[str, HostLock]:
    """Take the locks of all hosts or none.

    First tries all at once. If only some are free, two runs may have blocked each other. From then on it tries the
    first host first, and holds no lock unless it gets that one.

    Raises:
        LocksRefused: with one line for each lock that was not taken.
    """
    taken: dict[str, HostLock] = {}

    def take(host: Host) -> NornirEtcdError | None:
        try:
            lock = take_host_lock(host, nr.config, holder.text(), seconds=HOST_LOCK_SECONDS)
        except NornirEtcdError as error:
            return error
        if isinstance(lock, str):
            return _lock_held_error("the host is locked", read_holder(lock), HOST_LOCK_SECONDS, host.name)
        taken[host.name] = lock
        return None

    try:
        for attempt in range(MAX_ATTEMPTS):
            refusals = _take_in_parallel(take, hosts[:1] if attempt else hosts)
            if attempt and not refusals:
                refusals = _take_in_parallel(take, hosts[1:])
            if not refusals:
                return taken
            are_held = all(isinstance(refusal, LocksRefused) for refusal in refusals)
            can_retry = are_held and bool(taken or attempt)
            _release_locks(taken.values())
            taken.clear()
            if not can_retry or attempt == MAX_ATTEMPTS - 1:
                break
            time.sleep(random.uniform(*RETRY_PAUSE_SECONDS) * (attempt + 1))  # noqa: S311 - no secret
    except BaseException:  # Ctrl-C must release the locks too.
        _release_locks(taken.values())
        raise
    raise LocksRefused(*refusals)


def _take_in_parallel(take: Callable[[Host], NornirEtcdError | None], hosts: Sequence[Host]) -> list[NornirEtcdError]:
    with ThreadPool(max_workers=max(1, len(hosts)), thread_name_prefix="lock") as pool:
        return [refusal for refusal in pool.map(take, hosts) if refusal]


def member_connections(nr: Nornir, cluster: Cluster, names: Collection[str] | None = None) -> dict[str, Open]:
    """Return, by member name, a function that opens a connection to the member. `names` selects some members."""
    return {
        member.name: partial(open_separate_client, nr.inventory.hosts[member.name], nr.config, member)
        for member in cluster.hosts  # While all hosts are being replaced, only those that leave may answer.
        if member.name in (nr.inventory.hosts if names is None else names)
    }


def lock_timeout(cluster: Cluster) -> float:
    """Return the timeout in seconds of one etcd request that takes, renews or reads the lock."""
    return min(LEASE_SECONDS / 4, max(float(member.settings.etcd_timeout) for member in cluster.members))


def hold_refusal(nr: Nornir, cluster: Cluster, healthy: Collection[str]) -> Refusal | None:
    """Return a refusal if `safe-to-stop` has a hold on the cluster; None if not, or if the lock cannot be read.

    Unlike taking the lock, this also works in a dry run, and while etcd refuses writes.
    """
    with suppress(NornirEtcdError):
        holder, _ = read_lock(member_connections(nr, cluster, healthy), lock_timeout(cluster)) or ("", 0)
        if isinstance(holder, Holder) and holder.until is not None:
            return hold_fault(holder).refusal("lock.hold", cluster.name)
    return None


def hold_fault(hold: Holder) -> Fault:
    """Return a fault that names the owner of a `safe-to-stop` hold, and the command that releases the hold."""
    release = shlex.join(["nornir-etcd", "safe-to-stop", hold.member, "--release", "--owner", hold.who])
    return Fault(f"the right to stop a member is held by {hold}", f"wait, or if that work is over, run `{release}`")


def _lock_etcd(nr: Nornir, cluster: Cluster, holder: Holder, *, beside_hold: bool) -> EtcdLock | None:
    """Take the lock in etcd. Return None if `safe-to-stop` has a hold and `beside_hold` lets the run continue.

    Raises:
        LocksRefused: another run holds it, there is a hold, or no member answers.
        WritesRefused: etcd refuses writes.
    """
    members = member_connections(nr, cluster)
    timeout = lock_timeout(cluster)
    try:
        lock = take_etcd_lock(members, holder, cluster=cluster.name, seconds=LEASE_SECONDS, timeout=timeout)
    except WritesRefused:
        raise
    except NornirEtcdError as error:
        raise LocksRefused(
            Refusal.of("lock.failed", error).under(cluster.name, "the lock in etcd could not be taken")
        ) from error
    if isinstance(lock, EtcdLock):
        return lock
    if isinstance(lock, Holder) and lock.until is not None:
        if beside_hold:
            return None
        raise LocksRefused(hold_fault(lock).refusal("lock.hold", cluster.name))
    raise _lock_held_error(f"etcd is locked (key {LOCK_KEY.decode()})", lock, LEASE_SECONDS, cluster.name)


def _lock_held_error(problem: str, holder: Holder | str, seconds: int, subject: str) -> LocksRefused:
    """Return the error for a lock that another run holds."""
    remedy = f"wait until that run has ended; if it was killed, the lock is free within {seconds} s"
    return LocksRefused(Refusal("lock.held", subject, f"{problem}: held by {holder}", remedy=remedy))


def _no_etcd_lock_note(cluster: Cluster, error: WritesRefused) -> str:
    """Return the note for a run that has only locked the hosts."""
    remedy = "fix the cause of the alarm and disarm it"
    if "PERMISSION" in error.found or "user name" in error.found:
        remedy = f"grant the user of the client certificate readwrite on the key {LOCK_KEY.decode()}"
    problem = "only the hosts are locked, etcd refuses the lock"
    return str(NornirEtcdError(problem, host=cluster.name, found=error.found, remedy=remedy))


def _send_keep_alives(locks: Mapping[str, HostLock], stop: threading.Event) -> None:
    while not stop.wait(KEEP_ALIVE_SECONDS):
        for lock in list(locks.values()):
            lock.sign()


def _release_locks(locks: Collection[HostLock]) -> None:
    """Release locks in parallel, and wait until they are free."""
    for lock in locks:
        lock.free()
    deadline = time.monotonic() + RELEASE_SECONDS
    for lock in locks:
        lock.close(max(0.0, deadline - time.monotonic()))

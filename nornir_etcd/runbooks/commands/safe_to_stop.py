"""`safe-to-stop`: decide whether a machine may stop now.

A hold reserves that permission for a while, so that nobody stops a second member at the same time.
"""

import math
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.apply.locks.cluster import hold_fault, lock_timeout, member_connections
from nornir_etcd.apply.locks.etcd import read_lock, revoke_lease, write_lock
from nornir_etcd.apply.locks.holder import Holder, holder_for_this_run
from nornir_etcd.engine.absence import read_absence
from nornir_etcd.engine.colocated import ColocatedCluster, ObservedMachine, observe_named_machine
from nornir_etcd.engine.inventory import clusters_in, host_names, whole_inventory
from nornir_etcd.engine.restraint import begin_command, is_within_dry_run
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, argument
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.own_keys import LOCK_KEY
from nornir_etcd.model.state import no_quorum_refusal
from nornir_etcd.plan.gate.question import SEE_VERIFY
from nornir_etcd.plan.safe_to_stop import StopVerdict, evaluate_stop
from nornir_etcd.report.exit_codes import NOT_CHECKED
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.util.escape import escape_controls
from nornir_etcd.util.quantities import parse_seconds

MIN_HOLD_DURATION = timedelta(seconds=5)
MAX_HOLD_DURATION = timedelta(days=7)
NO_HOLD = "there is no hold for it"
ANSWERS = {
    True: ("yes, {} may stop", 0),
    False: ("no, {} must not stop", 1),
    None: ("unknown whether {} may stop", NOT_CHECKED),
}
"""The beginning of the message and the exit code, for each of the answers yes, no and unknown."""
_OWNER = r"[^\s\x00-\x1f\x7f].{0,99}"


class StopAnswer(NamedTuple):
    """The answer of `safe_to_stop` or `release_hold`. It is true only if `exit_code` is 0.

    Attributes:
        exit_code: 0: yes. 1: no. 4: not known.
        line: the answer and its reason.
        held_until: when the hold that was taken ends; None without one.
    """

    exit_code: int
    line: str
    held_until: datetime | None = None

    def __bool__(self) -> bool:
        return self.exit_code == 0

    def __str__(self) -> str:
        return self.line


def safe_to_stop(
    nr: Nornir,
    host: str | Host,
    *,
    hold: str | timedelta | None = None,
    owner: str | None = None,
    ssh: bool = True,
    overrides: Mapping[str, str] | None = None,
    accept_unknown: bool = False,
) -> StopAnswer:
    """Return whether a host's machine may stop now, and nobody else is about to stop another member.

    Every etcd cluster on the machine must keep its quorum and get its member back, and the Kubernetes API must stay
    available.

    Args:
        nr: Nornir with the inventory.
        host: a member's host, or its name, its address, or the name of its member.
        hold: if the answer is yes, reserve the permission for this time, such as "30m". The same owner can renew it.
        owner: who has the hold; by default, user@hostname of this machine.
        ssh: also read the hosts. If not, the answer names what was not checked.
        overrides: variables that override the inventory, by name.
        accept_unknown: answer yes although an API server, another etcd, a link or the start at boot cannot be checked.

    Raises:
        InventoryError: there is no such member, an argument is wrong, or the inventory has problems.
    """
    holder = _holder(owner)
    note = ""
    if hold is not None:
        until = holder.since + _duration(hold)
        if is_within_dry_run():
            note = "; no hold was taken, because this is a dry run"
        else:
            holder = holder._replace(until=until)
    name = ",".join(host_names(host, "host"))
    with _observe_machine(nr, name, ssh=ssh, overrides=overrides) as machine:
        accepts = accept_unknown or not machine.ssh
        judgement = evaluate_stop(machine.question(), accept_unknown=accepts)
        if not judgement.safe and len(machine.tenants) == 1 and (absence := read_absence(machine.tenants[0].state)):
            judgement = judgement._replace(reason=str(absence))
        try:
            if judgement.safe and holder.until is not None:
                judgement = _take_hold(machine, holder, accept_unknown=accepts)
            elif judgement.safe is not False:
                judgement = _check_locks(machine, judgement)
        except NornirEtcdError as error:
            judgement = StopVerdict(None, _lock_problem(error))
    answer, code = ANSWERS[judgement.safe]
    line = escape_controls(f"{answer.format(_display_name(machine, name))}: {judgement.reason}{note}")
    return StopAnswer(code, line, holder.until if judgement.safe else None)


def release_hold(
    nr: Nornir,
    host: str | Host,
    *,
    owner: str | None = None,
    ssh: bool = True,
    overrides: Mapping[str, str] | None = None,
) -> StopAnswer:
    """Release the hold for a host's machine. The answer is true if the owner then has no hold. See `safe_to_stop`.

    Raises:
        InventoryError: as in `safe_to_stop`.
    """
    who = _holder(owner).who
    name = ",".join(host_names(host, "host"))
    with _observe_machine(nr, name, ssh=ssh, overrides=overrides) as machine:
        outcomes = [
            _release(_HoldLock(colocated), who) for colocated in machine.tenants if not _is_absent(colocated, machine)
        ]
    code, text = max(outcomes, key=lambda outcome: (outcome[0], outcome[1] != NO_HOLD))
    return StopAnswer(code, escape_controls(f"{_display_name(machine, name)}: {text}"))


@contextmanager
def _observe_machine(
    nr: Nornir, name: str, *, ssh: bool, overrides: Mapping[str, str] | None
) -> Iterator[ObservedMachine]:
    begin_command()
    inventory = whole_inventory(nr)
    clusters, _ = clusters_in(inventory, overrides)
    with observe_named_machine(nr, inventory, clusters, name, ssh=ssh) as machine:
        yield machine


def _member_name(member: MemberState, otherwise: str) -> str:
    """Return the member's name in etcd, which does not depend on the inventory, or `otherwise` if it is unknown."""
    return member.entry.name if member.entry and member.entry.name else otherwise


def _display_name(machine: ObservedMachine, name: str) -> str:
    return _member_name(machine.tenants[0].state.member(machine.host), name)


class _HoldLock:
    """The lock key in one of the etcd clusters that have a member on the machine."""

    def __init__(self, colocated: ColocatedCluster) -> None:
        self.state = colocated.state
        self.member = _member_name(colocated.members[0], colocated.hosts[0])
        self._connections = member_connections(colocated.nr, self.state.cluster, self.state.healthy)
        self._timeout = lock_timeout(self.state.cluster)

    def read(self) -> tuple[Holder | str | None, int]:
        """Return the lock's holder and lease ID, or `(None, 0)` if the lock is free."""
        return read_lock(self._connections, self._timeout) or (None, 0)

    def is_for_machine(self, other: Holder | str | None) -> bool:
        """Whether `other` is a hold for this machine's member."""
        return isinstance(other, Holder) and other.member == self.member

    def write(self, holder: Holder, seconds: int) -> Holder | str | int:
        """Take the lock as a hold. Return the lease ID, or the current holder if the lock is taken."""
        key = write_lock(self._connections, holder._replace(member=self.member), seconds=seconds, timeout=self._timeout)
        return key if isinstance(key, (Holder, str)) else key.lease

    def revoke(self, lease: int) -> None:
        """Release the lock by revoking its lease."""
        revoke_lease(self._connections, lease, self._timeout)


def _locks(machine: ObservedMachine) -> list[_HoldLock]:
    """Return the locks of the clusters that have a quorum, in a fixed order, so that one of two rivals gets all."""
    locks = [_HoldLock(colocated) for colocated in machine.tenants if colocated.state.member_list is not None]
    return sorted(locks, key=lambda lock: lock.state.cluster_id)


def _check_locks(machine: ObservedMachine, judgement: StopVerdict) -> StopVerdict:
    """Turn the answer into a no if a run, or a hold for another machine, has a lock. This takes no hold."""
    holds = []
    for lock in _locks(machine):
        other, _ = lock.read()
        if other is not None and not lock.is_for_machine(other):
            return _locked_answer(other, lock, machine)
        holds += [other] if other else []
    return judgement._replace(reason=f"{judgement.reason}; held by {holds[0]}") if holds else judgement


def _take_hold(machine: ObservedMachine, holder: Holder, *, accept_unknown: bool) -> StopVerdict:
    """Take the hold in all clusters of the machine or in none, and check again whether the machine may stop."""
    seconds = round(((holder.until or holder.since) - holder.since).total_seconds())
    locks = _locks(machine)
    new_leases: dict[_HoldLock, int] = {}
    judgement = StopVerdict(None, "the hold was not taken")
    try:
        for lock in locks:
            is_renewed = lock.is_for_machine(lock.read()[0])
            lease = lock.write(holder, seconds)
            if not isinstance(lease, int):
                return _locked_answer(lease, lock, machine)
            if not is_renewed:  # A renewed hold is never revoked here, because its owner may have begun to work.
                new_leases[lock] = lease
        # Since the first check, somebody may have stopped a member and released the lock.
        judgement = evaluate_stop(machine.observed_again().question(), accept_unknown=accept_unknown)
    finally:
        for lock, lease in () if judgement.safe else new_leases.items():
            lock.revoke(lease)
    if not judgement.safe:
        return judgement
    shown = holder._replace(member=_HoldLock(machine.tenants[0]).member)
    return judgement._replace(reason=f"{judgement.reason}; held by {shown}")


def _is_absent(colocated: ColocatedCluster, machine: ObservedMachine) -> bool:
    """Whether a cluster is completely down while another cluster on the machine runs. Such a cluster has no hold."""
    is_down = all(member.is_surely_down for member in colocated.state.members)
    return is_down and any(other.state.member_list is not None for other in machine.tenants)


def _release(lock: _HoldLock, who: str) -> tuple[int, str]:
    """Release an owner's hold in one cluster. Return the exit code and a message."""
    if lock.state.member_list is None:
        return NOT_CHECKED, f"not released: {no_quorum_refusal(lock.state, SEE_VERIFY)}"
    dry_run = is_within_dry_run()
    try:
        hold, lease = lock.read()
        if not isinstance(hold, Holder) or not lock.is_for_machine(hold):
            return 0, NO_HOLD
        if hold.who != who:
            return 1, f"not released: {hold_fault(hold)}"
        if not dry_run:
            lock.revoke(lease)
            if lock.read() == (hold, lease):
                return NOT_CHECKED, "not released: etcd did not revoke the lease; run the same command again"
    except NornirEtcdError as error:
        return NOT_CHECKED, f"not released: {_lock_problem(error)}"
    outcome = "would be released, but this is a dry run" if dry_run else "is released"
    return 0, f"the hold of {who} {outcome}"


def _locked_answer(other: Holder | str, lock: _HoldLock, machine: ObservedMachine) -> StopVerdict:
    cluster = f"cluster {lock.state.name}" if machine.tenants[1:] else "the cluster"
    if isinstance(other, Holder) and other.until is not None:
        return StopVerdict(
            False, f"in {cluster}, {hold_fault(other)}" if machine.tenants[1:] else str(hold_fault(other))
        )
    return StopVerdict(False, f"{cluster} is being changed by {other}; wait until that run has ended")


def _lock_problem(error: NornirEtcdError) -> str:
    is_denied = "PERMISSION" in error.found or "user name" in error.found
    return (
        f"{error}; grant the client certificate's user readwrite on the key {LOCK_KEY.decode()}"
        if is_denied
        else str(error)
    )


def _holder(owner: str | None) -> Holder:
    if owner is not None and not (re.fullmatch(_OWNER, owner) and owner.isprintable()):
        raise InventoryError(f"{argument('owner')}: expected up to 100 printable characters, found {short_repr(owner)}")
    holder = holder_for_this_run("safe-to-stop", ())
    return holder._replace(who=owner or holder.who, since=holder.since.replace(microsecond=0))


def _duration(hold: str | timedelta) -> timedelta:
    """Parse the duration of a hold, such as 90s, 1.5h or 1h30m. A number without a unit is an error."""
    seconds = parse_seconds(hold)
    if seconds is None or not MIN_HOLD_DURATION.total_seconds() <= seconds <= MAX_HOLD_DURATION.total_seconds():
        fault = (
            f"expected a time from 5s to {MAX_HOLD_DURATION.days}d, such as 30m or 1h30m, found {short_repr(str(hold))}"
        )
        raise InventoryError(f"{argument('hold')}: {fault}")
    return timedelta(seconds=math.ceil(seconds))  # The TTL of a lease is a whole number of seconds.

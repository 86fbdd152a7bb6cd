"""`safe-to-stop`: may a host stop now? A hold keeps that right for a while, so that nobody takes a second member."""

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.apply.locks.cluster import hold_text, lock_timeout, member_connections
from nornir_etcd.apply.locks.etcd import KEY, read_lock, revoke_lease, write_lock
from nornir_etcd.apply.locks.holder import Holder, this_run
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState, cluster_state, no_quorum
from nornir_etcd.observe.apiserver import with_readiness
from nornir_etcd.observe.cluster import observe
from nornir_etcd.plan.safe_to_stop import SEE, Judgement, judge_stop
from nornir_etcd.report.exit_codes import NOT_CHECKED
from nornir_etcd.report.text import harmless
from nornir_etcd.run.inventory import clusters_in, host_names, whole_inventory
from nornir_etcd.run.isolation import isolated
from nornir_etcd.settings.problems import shortened

LONGEST_HOLD = timedelta(days=7)
_DURATION = r"(?a)(?:(\d{1,4})d)?(?:(\d{1,4})h)?(?:(\d{1,6})m)?(?:(\d{1,8})s)?"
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


def safe_to_stop(  # noqa: PLR0913 - the options of the command
    nr: Nornir,
    host: str | Host,
    *,
    hold: str | timedelta | None = None,
    owner: str | None = None,
    ssh: bool = True,
    overrides: Mapping[str, str] | None = None,
) -> StopAnswer:
    """Return whether quorum and API stay if a host stops, and whether nobody else is about to stop another one.

    Args:
        nr: Nornir with the inventory.
        host: a member's host, or its name, its address, or the name of its member.
        hold: if the answer is yes, keep the right for this time, such as "30m". The same owner can renew it.
        owner: who has the hold; by default, user@hostname of this machine.
        ssh: also read the hosts. If not, API servers are not checked.
        overrides: variables that override the inventory, by name.

    Raises:
        InventoryError: there is no such member, an argument is wrong, or the inventory has problems.
    """
    holder, duration = _holder(owner), None if hold is None else _duration(hold)
    with _asking(nr, host, ssh=ssh, overrides=overrides) as question:
        judgement = question.judged()
        if judgement.safe is not False and question.state.live is not None:
            holder = holder._replace(member=question.identity, until=holder.since + duration if duration else None)
            try:
                judgement = question.reserved(judgement, holder)
            except NornirEtcdError as error:
                judgement = Judgement(None, _lock_problem(error))
    word = {True: "yes, {} may stop", False: "no, {} must not stop", None: "unknown whether {} may stop"}[
        judgement.safe
    ]
    line = harmless(f"{word.format(question.identity)}: {judgement.reason}")
    code = {True: 0, False: 1, None: NOT_CHECKED}[judgement.safe]
    return StopAnswer(code, line, holder.until if judgement.safe else None)


def release_hold(
    nr: Nornir,
    host: str | Host,
    *,
    owner: str | None = None,
    ssh: bool = True,
    overrides: Mapping[str, str] | None = None,
) -> StopAnswer:
    """Give back the hold for a host. The answer is true if the owner has none afterwards. See `safe_to_stop`.

    Raises:
        InventoryError: as in `safe_to_stop`.
    """
    who = _holder(owner).who
    with _asking(nr, host, ssh=ssh, overrides=overrides) as question:
        try:
            code, text = question.released(who)
        except NornirEtcdError as error:
            code, text = NOT_CHECKED, f"not released: {_lock_problem(error)}"
    return StopAnswer(code, harmless(f"{question.identity}: {text}"))


class _Question:
    """A host, and the latest state of its cluster."""

    def __init__(self, nr: Nornir, cluster: Cluster, host: str, *, ssh: bool) -> None:
        self._nr, self._cluster, self._ssh, self._timeout = nr, cluster, ssh, lock_timeout(cluster)
        self.state = self._observed()
        members = [member for member in self.state.members if host in _names(member)]
        # Only the members know their names, so without a quorum any host gets the same answer.
        if not members and self.state.live is not None:
            names = ", ".join(member.entry.label if member.entry else member.name for member in self.state.members)
            raise InventoryError(f"host: expected one of {names}, found {shortened(host)}")
        member = (members or self.state.members)[0]
        self._name = member.name
        self.identity = member.entry.name if member.entry and member.entry.name else host
        """The name of its member, which is the same with any inventory, and without one."""
        self._members = member_connections(nr, cluster, self.state.healthy)

    def _observed(self) -> ClusterState:
        return cluster_state(self._cluster, with_readiness(self._nr, observe(self._nr, self._cluster, ssh=self._ssh)))

    def judged(self) -> Judgement:
        """Return whether the host may stop, by the state of the cluster alone."""
        return judge_stop(self.state.member(self._name), self.state, ssh=self._ssh)

    def reserved(self, judgement: Judgement, holder: Holder) -> Judgement:
        """Return the judgement with regard to the lock. If the holder has an end, take the hold."""
        other, _ = read_lock(self._members, self._timeout) or (None, 0)
        is_same = isinstance(other, Holder) and other.member == holder.member
        if holder.until is None or not judgement.safe:
            if other is not None and not is_same:
                return _taken(other)
            return judgement._replace(reason=f"{judgement.reason}; held by {other}") if other else judgement
        seconds = round((holder.until - holder.since).total_seconds())
        key = write_lock(self._members, holder, seconds=seconds, timeout=self._timeout)
        if isinstance(key, (Holder, str)):
            return _taken(key)
        self.state = self._observed()  # somebody may have stopped a member, and released the lock, in between
        judgement = self.judged()
        if judgement.safe:
            return judgement._replace(reason=f"{judgement.reason}; held by {holder}")
        if not is_same:  # work that has begun keeps its hold
            revoke_lease(self._members, key.lease, self._timeout)
        return judgement

    def released(self, who: str) -> tuple[int, str]:
        """Give back an owner's hold. Return the exit code, and what was done."""
        if self.state.live is None:
            return NOT_CHECKED, f"not released: {no_quorum(self.state, SEE)}"
        hold, lease = read_lock(self._members, self._timeout) or (None, 0)
        if not isinstance(hold, Holder) or hold.member != self.identity:
            return 0, "there is no hold for it"
        if hold.who != who:
            return 1, f"not released: {hold_text(hold)}"
        revoke_lease(self._members, lease, self._timeout)
        if read_lock(self._members, self._timeout) == (hold, lease):
            return NOT_CHECKED, "not released: etcd did not revoke the lease; run the same command again"
        return 0, f"the hold of {who} is released"


@contextmanager
def _asking(nr: Nornir, host: str | Host, *, ssh: bool, overrides: Mapping[str, str] | None) -> Iterator[_Question]:
    """Observe the cluster of a host, and yield the question about it."""
    inventory, name = whole_inventory(nr), ",".join(host_names(host, "host"))
    clusters, _ = clusters_in(inventory, overrides)
    by_name = [cluster for cluster in clusters if any(member.name == name for member in cluster.members)]
    matches = by_name or [
        cluster
        for cluster in clusters
        if not cluster.declared or any(name in {member.address, member.etcd_name} for member in cluster.members)
    ]
    if len(matches) != 1:
        names = [member.name for cluster in matches or clusters for member in cluster.members]
        expected = ", ".join(names[:9]) + ", ..." * bool(names[9:])
        raise InventoryError(f"host: expected one of {expected}, found {shortened(name)}")
    with isolated(nr, [inventory.hosts[member.name] for member in matches[0].members]) as limited:
        yield _Question(limited, matches[0], name, ssh=ssh and matches[0].declared)


def _names(member: MemberState) -> set[str]:
    return {member.name, member.address, member.etcd_name, member.entry.name if member.entry else ""} - {""}


def _taken(other: Holder | str) -> Judgement:
    if isinstance(other, Holder) and other.until is not None:
        return Judgement(False, hold_text(other))
    return Judgement(False, f"the cluster is being changed by {other}; wait until that run has ended")


def _lock_problem(error: NornirEtcdError) -> str:
    is_denied = "PERMISSION" in error.found or "user name" in error.found
    return (
        f"{error}; grant the client certificate's user readwrite on the key {KEY.decode()}" if is_denied else str(error)
    )


def _holder(owner: str | None) -> Holder:
    if owner is not None and not (re.fullmatch(_OWNER, owner) and owner.isprintable()):
        raise InventoryError(f"{argument('owner')}: expected up to 100 printable characters, found {shortened(owner)}")
    holder = this_run("safe-to-stop", ())
    return holder._replace(who=owner or holder.who, since=holder.since.replace(microsecond=0))


def _duration(hold: str | timedelta) -> timedelta:
    """Return the time of a hold, which is written as for kubectl: 90s, 30m, 1h30m."""
    duration = hold
    if not isinstance(duration, timedelta):
        match = re.fullmatch(_DURATION, str(hold).strip())
        days, hours, minutes, seconds = map(int, match.groups("0")) if match else (0, 0, 0, 0)
        duration = timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds)
    if not timedelta(seconds=5) <= duration <= LONGEST_HOLD:
        fault = f"expected a time from 5s to {LONGEST_HOLD.days}d, such as 30m or 1h30m, found {shortened(str(hold))}"
        raise InventoryError(f"{argument('hold')}: {fault}")
    return duration

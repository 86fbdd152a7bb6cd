"""Decides whether to compact a database that is near its quota.

Normally the API servers or etcd's auto-compaction compact it. Their configuration does not show that they work, so the
job is left to them only as long as compactions really happen.

Nothing is waited for with a retention of 0, or if etcd has not carried out an API server's compactions. The interval of
a retention in time is at most an hour. etcd 3.4 does not report when it last compacted, only whether it has since its
start.
"""

import math
import re
from collections.abc import Collection
from typing import NamedTuple

from nornir_etcd.etcd.flag_values import MODE, RETENTION
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan import space
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.quantities import parse_seconds

MINUTE = 60
HOUR = 60 * MINUTE
OVERDUE_SECONDS = 15 * MINUTE
"""Seconds after which a compaction is overdue. API servers compact every 5 min, and within 10 min if one of them fails
(staging/src/k8s.io/apiserver/pkg/storage/etcd3/compact.go). So does etcd in the mode revision (v3compactor)."""


class Compaction(NamedTuple):
    """The decision whether to compact a cluster. Both fields are empty if no database is near its quota."""

    revision: int = 0  # the revision to compact up to; 0 for no compaction
    reason: str = ""  # why the cluster is compacted, or why not


class _Compactor(NamedTuple):
    """A mechanism that is expected to compact the cluster: the API servers, or etcd's auto-compaction."""

    patience: float  # the seconds without a compaction after which the mechanism counts as failed
    reason: str  # the explanation for leaving the compaction to this mechanism


def is_near_quota(state: ClusterState) -> bool:
    """Whether a database would be near its quota even after a defragmentation."""
    members = state.members
    return any(member.status and member.status.db_size_in_use > space.warning_limit(member) for member in members)


def compacted_revision(state: ClusterState) -> int:
    """Return the revision up to which the cluster is compacted; 0 if it is not, or no member has reported it."""
    revisions = (member.endpoint.compact_revision for member in state.members)
    return max([0, *(revision for revision in revisions if isinstance(revision, int))])


def decide_compaction(state: ClusterState, scope: Collection[str], *, by_clients: bool) -> Compaction:
    """Return the revision up to which a nearly full database should be compacted, or why it should not be.

    Args:
        state: the cluster's state, from a deep observation.
        scope: the hosts that may change.
        by_clients: whether the last compaction that an API server has recorded really took place.
    """
    if not is_near_quota(state):
        return Compaction()
    kept = state.members[0].settings.etcd_compaction_revisions
    newest = min(member.status.revision for member in state.members if member.status)
    history = max(0, newest - compacted_revision(state))
    if history < 2 * kept:  # A shorter history would not be worth a backup and the pauses.
        too_few_revisions = f"it has {history} revisions, fewer than twice etcd_compaction_revisions ({kept})"
        return Compaction(reason=f"{too_few_revisions}; see what fills it with `nornir-etcd usage`")
    compactors = [compactor for member in state.members if (compactor := _auto_compactor(member, state, history))]
    if by_clients:
        compactors.append(_Compactor(OVERDUE_SECONDS, "that is left to the API servers (--etcd-compaction-interval)"))
    reason = "nothing else compacts it"
    if compactors:
        compactor = max(compactors)
        seconds = _seconds_without_compaction(state)
        if seconds is None or compactor.patience == math.inf:
            return Compaction(reason=compactor.reason)
        if seconds <= compactor.patience:
            until = f"this command takes over after {compactor.patience / MINUTE:.0f} min without a compaction"
            return Compaction(reason=f"{compactor.reason}; {until}")
        reason = f"nothing has compacted it for {seconds / MINUTE:.0f} min"
    if unselected := [member.name for member in state.members if member.name not in scope]:
        return Compaction(
            reason=f"a compaction affects all members, and the selection leaves out {', '.join(unselected)}"
        )
    reason = f"the database is near its quota, and {reason}: keeps the newest {kept} revisions"
    return Compaction(newest - kept, reason)


def _auto_compactor(member: MemberState, state: ClusterState, history: int) -> _Compactor | None:
    """Return a member's auto-compaction; None if it is off. See parseCompactionRetention in embed/etcd.go."""
    retention = member.flag(RETENTION)
    number = int(retention) if re.fullmatch(r"\+?[0-9]{1,18}", retention) else None
    if member.flag(MODE) == "revision":
        # In this mode, etcd keeps one revision for each nanosecond of a duration, so it never compacts.
        if not number:
            return None
        patience = math.inf if history <= number else OVERDUE_SECONDS
    else:
        seconds = float(parse_seconds(retention.removeprefix("+")) or 0) if number is None else number * HOUR
        if not seconds:
            return None
        patience = seconds + min(seconds, HOUR) + OVERDUE_SECONDS  # Allow for the first compaction and one interval.
    flag = f"--{RETENTION}={retention}"
    if member.name == state.leader or not state.leader or state.member(state.leader).flag(RETENTION) == retention:
        return _Compactor(patience, f"that is left to etcd's {flag}: lower it to keep less")
    return _Compactor(
        patience, f"{member.name} has {flag}, but only the leader's setting counts: set it on every member"
    )


def _seconds_without_compaction(state: ClusterState) -> float | None:
    """Return a lower bound for the seconds since the last compaction; None if the metrics do not show it."""
    since_compaction = []
    since_start = []
    for member in state.members:
        metrics = member.endpoint.metrics
        if isinstance(metrics, Unknown) or isinstance(metrics.compacted_at, Unknown):
            continue
        now = member.host.clock or state.observation.taken_at
        if metrics.compacted_at:
            since_compaction.append(now - metrics.compacted_at)
        elif not isinstance(metrics.started_at, Unknown):
            since_start.append(now - metrics.started_at)
    return min(since_compaction) if since_compaction else max(since_start, default=None)

"""Decides whether a member's next flags or certificate would stop the cluster from serving.

A trial start shows that etcd starts, and the proof after a restart shows that it answers a read. Neither shows that it
accepts a write, or that its peers and the API servers can still connect. With a quota below the size of the database,
every member passes both, and then all writes fail.

Each rule compares what the member will have with what the observation shows, and needs two things:

- The observation proves the fault. What is unknown refuses nothing.
- The change causes the fault. So a quota may be raised although it stays too small, and a member of a full cluster may
  be repaired.

This module has the rules about limits, and `connections` those about URLs and TLS. Plans, the gate and `verify` all
call `serving_faults`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.pod import find_container, parse_pod
from nornir_etcd.etcd.metrics import HEAP, MIN_RELIABLE_PROBES, PUT_BYTES, PUTS
from nornir_etcd.etcd.numbers import QUOTA, number_in, quota_in
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.fault import Fault
from nornir_etcd.plan.apiserver.reliance import endpoint_lists
from nornir_etcd.plan.space import has_room, roomy_quota
from nornir_etcd.plan.start import connections, service
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.quantities import parse_bytes

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.start.change import MemberChange

REQUEST_LIMIT = "max-request-bytes"
TRANSACTION_LIMIT = "max-txn-ops"
ELECTION_TIMEOUT = "election-timeout"

LOCK_REQUEST_BYTES = 1024
"""The size of a request that always suffices for the lock of nornir-etcd. No run could undo a limit that rejects it."""
OBJECT_REQUEST_BYTES = 8192
"""The size of a request that every API server needs: a Node or a Pod with its managed fields has several KiB."""


def serving_faults(
    changes: Sequence[MemberChange], state: ClusterState, client: bytes | None = None
) -> Iterator[tuple[str, Fault]]:
    """Yield each way in which these changes would stop the cluster from serving, with the member's host.

    Args:
        changes: the members that change together.
        state: their cluster. Some rules need its metrics: see `needs_metrics`.
        client: the controller's client certificate in PEM; None if it is not known.
    """
    for change in changes:
        faults = [rule(change, state) for rule in (_quota_fault, _request_fault, _election_fault, _memory_fault)]
        faults += connections.faults(change, changes, state, client)
        yield from ((change.member.name, fault) for fault in faults if fault)


def needs_metrics(change: MemberChange) -> bool:
    """Whether a change lowers a limit that can only be judged with the members' metrics."""
    lowers_flag = any(_lowered(change, flag) is not None for flag in (REQUEST_LIMIT, ELECTION_TIMEOUT))
    return lowers_flag or bool(_lowered_memory_limit(change))


def lowered_quota(change: MemberChange) -> int:
    """Return a member's next quota in bytes, unless it is known to be no lower than the present one; otherwise 0."""
    quota = quota_in(change.flags)
    if isinstance(quota, Unknown) or quota < 0 or not change.keeps_database:
        return 0
    former = _former_quota(change)
    return quota if former is None or former < 0 or quota < former else 0


def _former_quota(change: MemberChange) -> int | None:
    """Return the quota that a member has now. What etcd reports counts most, because its files may have changed."""
    member = change.member
    quotas = [member.quota] if member.status else []
    quotas += [quota_in(change.former)] if change.former else []
    return next((quota for quota in quotas if not isinstance(quota, Unknown)), None)


def _quota_fault(change: MemberChange, _state: ClusterState) -> Fault | None:
    """Return a fault if the database fills the new quota. One such member raises the alarm NOSPACE for all."""
    quota = lowered_quota(change)
    size = change.database_bytes
    if not quota or not size or has_room(size, quota):
        return None
    former = _former_quota(change)
    advised = former if former and former > 0 and has_room(size, former) else roomy_quota(size)
    problem = f"a quota of {quota} bytes leaves its database of {size} bytes no room, so etcd would reject all writes"
    return Fault(problem, change.how_to_set(QUOTA, advised))


def _lowered(change: MemberChange, flag: str) -> int | None:
    """Return the next number of a flag if it is lower than the present one; otherwise None."""
    number = number_in(change.flags, flag)
    former = number_in(change.former, flag)
    if isinstance(number, Unknown) or isinstance(former, Unknown):
        return None
    return number if number < former else None


def _request_fault(change: MemberChange, state: ClusterState) -> Fault | None:
    """Return a fault if etcd would reject the usual writes. For both flags, 0 does not mean "no limit"."""
    if _lowered(change, TRANSACTION_LIMIT) == 0:
        problem = f"with --{TRANSACTION_LIMIT}=0, etcd would reject every transaction"
        return Fault(problem, change.how_to_keep(TRANSACTION_LIMIT))
    limit = _lowered(change, REQUEST_LIMIT)
    if limit is None:
        return None
    average = max(map(_average_write_bytes, state.members))
    needs = {
        f"the writes of its clients, which have {average} bytes on average": average,
        "the API servers' writes of Nodes and Pods": OBJECT_REQUEST_BYTES if endpoint_lists(state) else 0,
        "nearly all writes, including the lock of nornir-etcd": LOCK_REQUEST_BYTES,
    }
    for writes, needed in needs.items():
        if limit < needed:
            problem = f"with --{REQUEST_LIMIT}={limit}, etcd would reject {writes}"
            return Fault(problem, change.how_to_keep(REQUEST_LIMIT))
    return None


def _gauges(member: MemberState) -> Mapping[str, int]:
    metrics = member.endpoint.metrics
    return {} if isinstance(metrics, Unknown) or metrics.scrape is None else metrics.scrape.gauges


def _average_write_bytes(member: MemberState) -> int:
    """Return the average size of the keys and values that a member has stored since its start; 0 if unknown."""
    gauges = _gauges(member)
    return gauges.get(PUT_BYTES, 0) // gauges[PUTS] if gauges.get(PUTS) else 0


def _election_fault(change: MemberChange, state: ClusterState) -> Fault | None:
    """Return a fault if no voter hears from a quorum within the election timeout. A leader steps down then."""
    timeout_ms = _lowered(change, ELECTION_TIMEOUT)
    voters = [state.by_id.get(info.id) for info in state.voters]
    if timeout_ms is None or not voters:
        return None
    fastest_ms = min(_quorum_round_trip_ms(voter, state) if voter else 0.0 for voter in voters)
    if fastest_ms < timeout_ms:
        return None
    problem = (
        f"a round trip to a quorum takes at least {fastest_ms:.0f} ms, "
        f"so no leader would last with an election timeout of {timeout_ms} ms"
    )
    return Fault(problem, change.how_to_set(ELECTION_TIMEOUT, number_in(change.former, ELECTION_TIMEOUT)))


def _quorum_round_trip_ms(voter: MemberState, state: ClusterState) -> float:
    """Return how long a voter waits for the answers of a quorum. A round trip that is not measured counts as 0."""
    metrics = voter.endpoint.metrics
    medians = metrics if isinstance(metrics, Unknown) else metrics.peer_round_trip
    if isinstance(medians, Unknown):
        return 0.0
    seconds = {int(peer, 16): trip.seconds for peer, trip in medians.items() if trip.samples >= MIN_RELIABLE_PROBES}
    trips = sorted(seconds.get(info.id, 0.0) for info in state.voters)
    return 1000 * trips[quorum(len(trips)) - 1]


def _memory_limit(member: MemberState, definition: str) -> int:
    """Return the memory limit in a manifest or unit in bytes; 0 if it has none that can be read."""
    if not member.deploy_mode.is_run_by_kubelet:
        return service.memory_limit(definition)
    with suppress(ValueError):
        match find_container(parse_pod(definition), "etcd"):
            case {"resources": {"limits": {"memory": limit}}}:
                return parse_bytes(limit) or 0
    return 0


def _lowered_memory_limit(change: MemberChange) -> int:
    member = change.member
    limit = _memory_limit(member, change.definition) if change.definition else 0
    former = _memory_limit(member, member.definition or "") if limit else 0
    return limit if not former or limit < former else 0


def _memory_fault(change: MemberChange, _state: ClusterState) -> Fault | None:
    """Return a fault if the heap exceeds the new limit. The resident size proves nothing: it has the page cache too."""
    limit = _lowered_memory_limit(change)
    heap = _gauges(change.member).get(HEAP, 0)
    if not limit or heap < limit:
        return None
    problem = f"it uses {heap} bytes of memory, so the kernel would kill it under a limit of {limit} bytes"
    return Fault(problem, f"raise the limit in the template of the {change.member.deploy_mode.noun}")

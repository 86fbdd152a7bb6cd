"""Reads the members' hashes, as far as no client notices it.

A member serves no write while it scans its database for a hash, and if a quorum scans, the whole cluster waits
(etcd#8910). So a deep observation takes the first of these that applies:

1. The hashes that all members have kept from a recent compaction, if they are equal. They cost nothing.
2. A scan, if every database is small.
3. The kept hashes, if they differ. Otherwise no hash is known: `NotScanned`.

`observe.snapshots` can compare any cluster without a pause, but it has to download each member's database.
"""

import time
from collections.abc import Collection, Mapping

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.answers import HashKv, NotScanned
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.access import check_root_access
from nornir_etcd.etcd_client.compaction import find_past_compaction, read_kept_hash
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.route import Route
from nornir_etcd.exceptions import EtcdRefused
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.denial import Denial
from nornir_etcd.model.member_state import known_status
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown, read_or_unknown

MAX_SCANNED_BYTES = 2**20
"""The bytes in use up to which a member is asked to scan its database.

Without the page cache, it reads one page at a time, and writes wait about 25 ms for each MiB (benchmarks/reading.py).
"""
MAX_COMPACTION_AGE_SECONDS = 3600
"""The time after a compaction for which its hashes count. An API server compacts every five minutes."""
MAX_HASH_REPEATS = 2
"""The first repeat may be at each member's newest revision. If a client writes just then, a second one is needed."""
NOT_SCANNED = NotScanned("clients would have to wait while the members scan their databases")

Endpoints = Mapping[str, EndpointObservation]
Hashes = Mapping[str, Maybe[HashKv]]


def with_hashes(nr: Nornir, cluster: Cluster, endpoints: Endpoints) -> dict[str, EndpointObservation]:
    """Return the observations with hashes, except those that already say why there is none. Read the metrics first."""
    reached = {name: endpoint for name, endpoint in endpoints.items() if endpoint.hash is NOT_READ}
    statuses = {name: status for name, endpoint in reached.items() if (status := known_status(endpoint))}
    hashes: dict[str, Maybe[HashKv]] = {
        name: endpoint.status for name, endpoint in reached.items() if isinstance(endpoint.status, Unknown)
    }
    answering = {name: reached[name] for name in statuses}
    kept = _read_kept_hashes(nr, cluster, answering)
    distinct = set(filter(None, kept.values()))
    have_same = len(distinct) == 1 and all(kept.values())
    have_different = len(distinct) > len({answer.compact_revision for answer in distinct})
    if not have_same and all(status.db_size_in_use <= MAX_SCANNED_BYTES for status in statuses.values()):
        hashes |= _scan(nr, cluster, answering, min((status.revision for status in statuses.values()), default=0))
    elif have_same or have_different:
        hashes |= {name: answer or NOT_SCANNED for name, answer in kept.items()}
    else:
        hashes |= dict.fromkeys(answering, NOT_SCANNED)
    hashed = {name: reached[name]._replace(hash=answer) for name, answer in hashes.items()}
    return {**endpoints, **hashed, **_with_denials(nr, cluster, hashed)}


def _route(task: Task, cluster: Cluster) -> Route:
    return Route(task.host, task.nornir.config, cluster.member(task.host.name), existing_tunnel(task.host))


def _read_kept_hashes(nr: Nornir, cluster: Cluster, endpoints: Endpoints) -> dict[str, HashKv | None]:
    """Return the hash that each member has kept from one recent compaction by an API server, if it has one."""

    def find_compaction(task: Task) -> int | None:
        route = _route(task, cluster)
        return find_past_compaction(route.client(), timeout=route.timeout)

    def read_hash(task: Task, revision: int) -> HashKv | None:
        route = _route(task, cluster)
        return read_kept_hash(route.client(), revision, timeout=route.timeout)

    # The member that knows the oldest compaction decides, because the others may be about to compact.
    compacting = [name for name, endpoint in endpoints.items() if _may_have_compacted(endpoint)]
    revisions = run_on_hosts(nr, find_compaction, lambda *_: None, compacting).values()
    if revision := min(filter(None, revisions), default=0):
        return run_on_hosts(nr, read_hash, lambda *_: None, endpoints, revision=revision)
    return dict.fromkeys(endpoints)


def _may_have_compacted(endpoint: EndpointObservation) -> bool:
    """Return whether a member may have compacted recently. The hashes of older compactions say little about today."""
    compacted_at = endpoint.metrics if isinstance(endpoint.metrics, Unknown) else endpoint.metrics.compacted_at
    return isinstance(compacted_at, Unknown) or time.time() - compacted_at < MAX_COMPACTION_AGE_SECONDS


def _scan(nr: Nornir, cluster: Cluster, endpoints: Endpoints, revision: int) -> Hashes:
    """Let the members hash their data at a revision, and again if a compaction has made the hashes incomparable.

    If that does not help, the first hashes stay, because two of them may already show that members have different data.
    """
    first = run_on_hosts(nr, scan_for_hash, hosts=endpoints, cluster=cluster, endpoints=endpoints, revision=revision)
    latest = {name: answer for name, answer in first.items() if isinstance(answer, HashKv)}
    for repeats_left in range(MAX_HASH_REPEATS, -1, -1):
        again = revision_to_hash_again([endpoints[name]._replace(hash=answer) for name, answer in latest.items()])
        if again is None:
            return first | latest
        if repeats_left:
            latest = run_on_hosts(nr, scan_for_hash, hosts=latest, cluster=cluster, endpoints=endpoints, revision=again)
        if any(isinstance(answer, Unknown) for answer in latest.values()):
            break
    return first


def scan_for_hash(task: Task, cluster: Cluster, *, endpoints: Endpoints, revision: int) -> Maybe[HashKv]:
    """Ask a member for its hash at a revision, or at its newest one for 0."""
    alarms = endpoints[task.host.name].alarms
    is_full = not isinstance(alarms, Unknown) and any(alarm.kind == "NOSPACE" for alarm in alarms)
    return read_or_unknown(lambda: _query_hash(_route(task, cluster), revision, is_full=is_full))


def _query_hash(route: Route, revision: int, *, is_full: bool) -> HashKv:
    """Return the hash at a revision, or at the member's newest revision if the given one was just compacted.

    For the compacted revision, older releases refuse the request, and 3.5.30 repeats the hash and the compact revision
    from before the compaction. A full database stays at that revision during its repair, and the repair needs a hash of
    the current data.
    """
    timeout = route.timeout
    if is_full and (newest := rpc.hash_kv(route.client(), revision=0, timeout=timeout)).revision == revision:
        return newest
    try:
        return rpc.hash_kv(route.client(), revision=revision, timeout=timeout)
    except EtcdRefused as error:
        if not is_refusal(error, COMPACTED):
            raise
    return rpc.hash_kv(route.client(), revision=0, timeout=timeout)


def revision_to_hash_again(endpoints: Collection[EndpointObservation]) -> int | None:
    """Return the revision at which members whose hashes cannot be compared should hash again; 0 means their newest.

    Hashes cannot be compared if a compaction ran between them. The same happens at the compacted revision itself:
    members repeat the hash from that compaction, unless they have restarted since (hashStorage.HashByRev in
    server/storage/mvcc/hash.go). A request for revision 0 avoids that, and suits a cluster without later writes.

    Returns:
        None if the hashes can be compared, or if a member has failed a linearizable read, and so may stay behind.
    """
    hashes = [endpoint.hash for endpoint in endpoints if isinstance(endpoint.hash, HashKv)]
    is_comparable = len({(answer.revision, answer.compact_revision) for answer in hashes}) <= 1
    if is_comparable or any(isinstance(endpoint.read_seconds, Unknown) for endpoint in endpoints):
        return None
    compacted = max(answer.compact_revision for answer in hashes)
    return min((answer.revision for answer in hashes if answer.revision > compacted), default=0)


def _with_denials(nr: Nornir, cluster: Cluster, endpoints: Endpoints) -> Endpoints:
    """Return the members that deny the controller a hash. That needs the role root, which even a reader can lack."""

    def find_denial(task: Task) -> Denial | None:
        route = _route(task, cluster)
        return check_root_access(route.client(), route.certificate, timeout=route.timeout)

    doubtful = [
        name
        for name, endpoint in endpoints.items()
        if isinstance(endpoint.hash, Unknown)
        and endpoint.auth is not False
        and endpoint.refusal is None
        and not isinstance(endpoint.read_seconds, Unknown)
    ]
    denials = run_on_hosts(nr, find_denial, lambda *_: None, doubtful)
    return {name: endpoints[name]._replace(refusal=denial) for name, denial in denials.items()}

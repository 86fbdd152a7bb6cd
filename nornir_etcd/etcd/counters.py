"""The counters and gauges in a member's /metrics that show what it is busy with. 3.4 to 3.6 use the same names."""

from typing import NamedTuple

from nornir_etcd.etcd.metrics import (
    BACKEND_COMMIT,
    LEADER_CHANGES,
    MAX_VALUE,
    SLOW_WATCHERS,
    STARTED_AT,
    WAL_FSYNC,
    WATCHERS,
    optional_samples,
)
from nornir_etcd.unknown import Maybe, Unknown


class Counters(NamedTuple):
    """The figures that only grow while a member runs."""

    cpu_seconds: float = 0
    fsyncs: float = 0
    fsync_seconds: float = 0
    commits: float = 0
    commit_seconds: float = 0
    proposals: float = 0
    puts: float = 0
    put_bytes: float = 0
    deletes: float = 0
    expired_leases: float = 0
    ranges: float = 0
    watch_events: float = 0
    sent_bytes: float = 0
    slow_requests: float = 0
    failed_proposals: float = 0
    leader_changes: float = 0
    defragmentation_seconds: float = 0
    compaction_milliseconds: float = 0
    snapshot_seconds: float = 0
    hash_seconds: float = 0
    snapshots_started: float = 0
    snapshots_ended: float = 0
    streamed_reads: float = 0  # the calls of RangeStream (from 3.7), which etcd never logs as slow

    def minus(self, earlier: Counters) -> Counters:
        """Return how much each counter has grown."""
        return Counters(*(max(0.0, now - before) for now, before in zip(self, earlier, strict=True)))


class Gauges(NamedTuple):
    """The figures that describe one moment."""

    started_at: float = 0
    is_leader: float = 0
    has_leader: float = 0
    pending_proposals: float = 0
    watchers: float = 0
    slow_watchers: float = 0
    defragmentations: float = 0
    peer_snapshots: float = 0
    database_bytes: float = 0


_FIELDS = {
    "process_cpu_seconds_total": "cpu_seconds",
    f"{WAL_FSYNC}_count": "fsyncs",
    f"{WAL_FSYNC}_sum": "fsync_seconds",
    f"{BACKEND_COMMIT}_count": "commits",
    f"{BACKEND_COMMIT}_sum": "commit_seconds",
    "etcd_server_proposals_committed_total": "proposals",
    "etcd_mvcc_put_total": "puts",
    "etcd_debugging_mvcc_total_put_size_in_bytes": "put_bytes",
    "etcd_mvcc_delete_total": "deletes",
    "etcd_debugging_server_lease_expired_total": "expired_leases",
    "etcd_mvcc_range_total": "ranges",
    "etcd_debugging_mvcc_events_total": "watch_events",
    "etcd_network_client_grpc_sent_bytes_total": "sent_bytes",
    "etcd_server_slow_apply_total": "slow_requests",
    "etcd_server_proposals_failed_total": "failed_proposals",
    LEADER_CHANGES: "leader_changes",
    "etcd_disk_backend_defrag_duration_seconds_sum": "defragmentation_seconds",
    # A compaction runs in batches. These two count only the time in which it keeps requests waiting.
    "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_sum": "compaction_milliseconds",
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_sum": "compaction_milliseconds",
    "etcd_disk_backend_snapshot_duration_seconds_sum": "snapshot_seconds",
    "etcd_mvcc_hash_duration_seconds_sum": "hash_seconds",
    "etcd_mvcc_hash_rev_duration_seconds_sum": "hash_seconds",
    "grpc_server_started_total": "snapshots_started",
    "grpc_server_handled_total": "snapshots_ended",
    STARTED_AT: "started_at",
    "etcd_server_is_leader": "is_leader",
    "etcd_server_has_leader": "has_leader",
    "etcd_server_proposals_pending": "pending_proposals",
    WATCHERS: "watchers",
    SLOW_WATCHERS: "slow_watchers",
    "etcd_disk_defrag_inflight": "defragmentations",
    "etcd_network_snapshot_send_inflights_total": "peer_snapshots",
    "etcd_mvcc_db_total_size_in_bytes": "database_bytes",
}
"""The field to which each metric is added."""
# gRPC's metrics have 700 lines, of which only those about snapshots and streamed reads are parsed.
_METHODS = {"grpc_server_started_total": "(?:Snapshot|RangeStream)", "grpc_server_handled_total": "Snapshot"}
_PATTERNS = [f'{name}(?=.{{0,100}}"{_METHODS[name]}")' if name in _METHODS else name for name in _FIELDS]


def parse_counters(body: bytes) -> Maybe[tuple[Counters, Gauges]]:
    """Parse one response of /metrics. A figure is zero if it is missing, as some are until their first event."""
    values: dict[str, float] = {}
    for sample in optional_samples(body, _PATTERNS):
        field = "streamed_reads" if sample.labels.get("grpc_method") == "RangeStream" else _FIELDS.get(sample.name)
        if field and 0 <= sample.value <= MAX_VALUE:
            values[field] = values.get(field, 0) + sample.value
    if "fsyncs" not in values:
        return Unknown(f"/metrics has no {WAL_FSYNC}")
    counters = Counters(*(values.get(field, 0) for field in Counters._fields))
    return counters, Gauges(*(values.get(field, 0) for field in Gauges._fields))

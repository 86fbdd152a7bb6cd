"""These helpers build the text that a member serves as its metrics."""

from __future__ import annotations

from nornir_etcd.etcd.metrics import BACKEND_COMMIT, ROUND_TRIP, WAL_FSYNC


def histogram(name: str, counts: dict[str, int], labels: str = "") -> str:
    """Return a histogram as etcd prints it; counts are cumulative, by bound."""
    lines = [f"# HELP {name} Some latency.", f"# TYPE {name} histogram"]
    lines += [f'{name}_bucket{{{labels}le="{bound}"}} {count}' for bound, count in counts.items()]
    return "\n".join([*lines, f"{name}_sum {1.5}", f"{name}_count {max(counts.values())}", ""])


def text(
    *,
    fsync: dict[str, int] | None = None,
    trips: dict[str, dict[str, int]] | None = None,
    changes: int = 3,
    started: str = "1.7e+09",
) -> bytes:
    """Return what a member may say."""
    trips = trips if trips is not None else {"8e9e05c52164694d": {"0.001": 9, "+Inf": 9}}
    parts = [
        histogram(WAL_FSYNC, fsync or {"0.001": 0, "0.002": 90, "0.004": 100, "+Inf": 100}),
        histogram(BACKEND_COMMIT, {"0.001": 0, "0.002": 200, "+Inf": 200}),
        *(histogram(ROUND_TRIP, counts, f'To="{to}",') for to, counts in trips.items()),
        f"# TYPE etcd_server_leader_changes_seen_total counter\netcd_server_leader_changes_seen_total {changes}\n",
        f"# TYPE process_start_time_seconds gauge\nprocess_start_time_seconds {started}\n",
        "# TYPE etcd_server_quota_backend_bytes gauge\netcd_server_quota_backend_bytes 2.147483648e+09\n",
        'go_gc_duration_seconds{quantile="0"} NaN\n',
    ]
    return "".join(parts).encode()

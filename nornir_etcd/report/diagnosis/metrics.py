"""The gauges of a diagnosis. No label has a key or a process, so clients of etcd cannot create series."""

from collections.abc import Iterator

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.diagnosis.text import is_slow

PREFIX = "nornir_etcd_diagnosis"
MEANINGS = {
    "read_seconds": "90th percentile of a linearizable read.",
    "write_seconds": "90th percentile of a write of --write.",
    "fsync_seconds": "Mean time of a WAL fsync.",
    "commit_seconds": "Mean time of a backend commit.",
    "cores": "CPU cores that etcd has used.",
    "writes_per_second": "Rate at which keys were put or deleted.",
    "sent_bytes_per_second": "Rate at which the member has sent to clients.",
}
"""The description of the gauge for each field of `MemberFigures`."""


def diagnosis_samples(cluster: ClusterData) -> Iterator[tuple[str, str, float | None, dict[str, str]]]:
    """Yield the name, description, value and labels of each sample. An unknown value is None."""
    if (diagnosis := cluster.diagnosis) is None:
        return
    slow = None if diagnosis.verdict == "unknown" else is_slow(cluster)
    yield f"{PREFIX}_slow", "Whether the cluster was found slow: 1 or 0.", slow, {}
    yield f"{PREFIX}_watched_seconds", "How long members and hosts were watched.", diagnosis.watched_seconds, {}
    yield f"{PREFIX}_unread", "Sources that could not be read or measured.", len(diagnosis.unread), {}
    for member in diagnosis.members:
        for field, meaning in MEANINGS.items():
            yield f"{PREFIX}_{field}", meaning, getattr(member, field), {"member": member.name}

"""A member, with its certificates and the counters of its disk."""

from datetime import datetime
from typing import Annotated, Literal

from pydantic import Field

from nornir_etcd.report.part import Part
from nornir_etcd.report.usage.model import MemberUsage


class CertificateReport(Part):
    """A certificate of a member or of the controller."""

    place: Annotated[str, Field(description='"client" or "peer" (as served), or its path')]
    subject: str
    issuer: str
    serial: str
    not_before: datetime
    not_after: datetime
    is_ca: bool = False
    sans: Annotated[list[str], Field(description="DNS names, then IP addresses")] = []
    usages: Annotated[list[str], Field(description="Extended key usages: serverAuth, clientAuth, or the OID")] = []
    served: Annotated[list[int], Field(description="Ports of the member that serve it")] = []


class Histogram(Part):
    """How long an operation of a member took, from its start on."""

    counts: Annotated[dict[str, int], Field(description="Operations by the seconds that they took at most, or inf")]
    seconds: Annotated[float, Field(description="Of all operations together")]


class DiskCounters(Part):
    """The counters of a member's disk. A later run measures the disk from here on."""

    read_at: Annotated[float, Field(description="Seconds since the epoch")]
    started_at: Annotated[float, Field(description="When the member started, in seconds since the epoch")]
    wal_fsync: Histogram
    backend_commit: Histogram


class MemberReport(Part):
    """A member in the inventory, even if it was unreachable. An empty string or null means unknown."""

    name: str
    address: str
    ssh: Annotated[str, Field(description='"ok", or why the host could not be read')]
    changed: bool = False
    member_id: Annotated[str, Field(description="Hexadecimal, as etcdctl prints it")] = ""
    role: Literal["leader", "follower", "learner", "unknown"] = "unknown"
    healthy: bool | None = None
    version: str = ""
    db_size: Annotated[int | None, Field(description="Bytes")] = None
    container: str = ""
    container_state: str = ""
    restarts: int | None = None
    certificate_days_left: int | None = None
    certificates: list[CertificateReport] = []
    db_size_in_use: Annotated[int | None, Field(description="Bytes")] = None
    db_quota: Annotated[int | None, Field(description="Bytes")] = None
    raft_term: int | None = None
    raft_index: int | None = None
    raft_applied_index: int | None = None
    read_seconds: Annotated[float | None, Field(description="Latency of a linearizable read")] = None
    hash: Annotated[str, Field(description="HashKV, hexadecimal")] = ""
    hash_revision: Annotated[int | None, Field(description="Revision at which the hash was computed")] = None
    alarms: list[str] = []
    leader_changes: Annotated[int | None, Field(description="Since the member started")] = None
    wal_fsync_p99_seconds: float | None = None
    backend_commit_p99_seconds: float | None = None
    disk_window_seconds: Annotated[
        float, Field(description="Time span of both percentiles; 0: since the member started")
    ] = 0.0
    clock_offset_seconds: Annotated[
        float | None, Field(description="Host's clock minus the controller's: middle of the possible range")
    ] = None
    image: Annotated[str, Field(description="Tag, or digest if the tag is unknown")] = ""
    disk_counters: DiskCounters | None = None
    usage: Annotated[MemberUsage | None, Field(description="Watchers and memory; null if metrics were not read")] = None
    deployed: Annotated[
        bool | None, Field(description="False if it is certain that the member does not exist yet; null if unknown")
    ] = None

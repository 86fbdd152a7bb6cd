"""The part of a report that describes a member, with its certificates and the counters of its disk."""

from typing import Annotated, Literal

from pydantic import Field

from nornir_etcd.report.part import Part, Time
from nornir_etcd.report.usage.model import MemberUsage


class CertificateReport(Part):
    """A certificate of a member or of the controller."""

    place: Annotated[str, Field(description='"client" or "peer" (as served), or its path')]
    subject: Annotated[str, Field(description="Common name of its subject")]
    issuer: Annotated[str, Field(description="Common name of its issuer")]
    serial: Annotated[str, Field(description="Serial number")]
    not_before: Annotated[Time, Field(description="Start of its validity")]
    not_after: Annotated[Time, Field(description="End of its validity")]
    is_ca: Annotated[bool, Field(description="Whether it is a CA")] = False
    sans: Annotated[list[str], Field(description="DNS names, then IP addresses")] = []
    usages: Annotated[list[str], Field(description="Extended key usages: serverAuth, clientAuth, or the OID")] = []
    served: Annotated[list[int], Field(description="Ports of the member that serve it")] = []


class Histogram(Part):
    """The durations of one kind of disk operation, counted since the member started."""

    counts: Annotated[
        dict[str, int], Field(description="Number of operations that took at most this many seconds, or inf")
    ]
    seconds: Annotated[float, Field(description="Duration of all operations together")]


class DiskCounters(Part):
    """A reading of a member's disk metrics. A later run compares with it, to measure only the time in between."""

    read_at: Annotated[float, Field(description="When they were read, in seconds since the epoch")]
    started_at: Annotated[float, Field(description="When the member started, in seconds since the epoch")]
    wal_fsync: Annotated[Histogram, Field(description="Durations of WAL fsyncs")]
    backend_commit: Annotated[Histogram, Field(description="Durations of backend commits")]


class MemberReport(Part):
    """A member in the inventory, even if it was unreachable. An empty string or null means unknown."""

    name: Annotated[str, Field(description="Name of its host in the inventory")]
    address: Annotated[str, Field(description="Its etcd_address")]
    ssh: Annotated[str, Field(description='"ok", or why the host could not be read')]
    changed: Annotated[bool, Field(description="Whether the run has changed its host")] = False
    member_id: Annotated[str, Field(description="Its ID in hexadecimal, as etcdctl prints it")] = ""
    role: Annotated[Literal["leader", "follower", "learner", "unknown"], Field(description="Its role in raft")] = (
        "unknown"
    )
    healthy: Annotated[bool | None, Field(description="Whether it answers a read through the quorum")] = None
    version: Annotated[str, Field(description="The release of etcd that it reports")] = ""
    db_size: Annotated[int | None, Field(description="Bytes of its database file")] = None
    container: Annotated[str, Field(description="ID of its newest container, or run of its service")] = ""
    container_state: Annotated[str, Field(description="State of that container")] = ""
    restarts: Annotated[int | None, Field(description="Restarts of its container or service")] = None
    certificate_days_left: Annotated[int | None, Field(description="Days left of the certificate for its clients")] = (
        None
    )
    certificates: Annotated[list[CertificateReport], Field(description="Its certificates: served, and in files")] = []
    db_size_in_use: Annotated[int | None, Field(description="Bytes of its database without free pages")] = None
    db_quota: Annotated[int | None, Field(description="Bytes at which etcd rejects writes")] = None
    raft_term: Annotated[int | None, Field(description="Its raft term")] = None
    raft_index: Annotated[int | None, Field(description="Its raft index")] = None
    raft_applied_index: Annotated[int | None, Field(description="The last raft index that it has applied")] = None
    read_seconds: Annotated[float | None, Field(description="Latency of a linearizable read")] = None
    hash: Annotated[str, Field(description="Hash of its keys (HashKV), in hexadecimal")] = ""
    hash_revision: Annotated[int | None, Field(description="Revision at which the hash was computed")] = None
    alarms: Annotated[list[str], Field(description="The alarms that it has raised")] = []
    leader_changes: Annotated[int | None, Field(description="Leader changes since the member started")] = None
    wal_fsync_p99_seconds: Annotated[float | None, Field(description="99th percentile of a WAL fsync")] = None
    backend_commit_p99_seconds: Annotated[float | None, Field(description="99th percentile of a backend commit")] = None
    disk_window_seconds: Annotated[
        float, Field(description="Time span of both percentiles; 0: since the member started")
    ] = 0.0
    clock_offset_seconds: Annotated[
        float | None, Field(description="Host's clock minus the controller's: middle of the possible range")
    ] = None
    image: Annotated[str, Field(description="Its image: the tag, or the digest if the tag is unknown")] = ""
    disk_counters: Annotated[
        DiskCounters | None, Field(description="Its metrics, from which a later run measures the disk")
    ] = None
    usage: Annotated[MemberUsage | None, Field(description="Watchers and memory; null if metrics were not read")] = None
    deployed: Annotated[
        bool | None, Field(description="False if it is certain that the member does not exist yet; null if unknown")
    ] = None

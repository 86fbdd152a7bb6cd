"""A member's responses, as plain data."""

from dataclasses import dataclass, field
from typing import NamedTuple

from nornir_etcd.etcd.urls import normal_url
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown


@dataclass(frozen=True)
class MemberInfo:
    """An entry in etcd's member list."""

    id: int
    name: str  # Empty if the member was added but has never started.
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool
    # The peer URLs as etcd stores them, for each URL that is not stored in its normalised spelling.
    spellings: tuple[str, ...] = field(default=(), repr=False, compare=False)

    def __post_init__(self) -> None:
        """Normalise the peer URLs, because they are compared with the inventory to identify the member."""
        if spellings := tuple(url for url in self.peer_urls if url != normal_url(url)):
            object.__setattr__(self, "spellings", spellings)
            object.__setattr__(self, "peer_urls", tuple(map(normal_url, self.peer_urls)))

    @property
    def spelled_peer_urls(self) -> tuple[str, ...]:
        """The peer URLs as etcd stores them. A member that joins must repeat them letter by letter."""
        spelled = {normal_url(url): url for url in self.spellings}
        return tuple(spelled.get(url, url) for url in self.peer_urls)

    @property
    def label(self) -> str:
        """The member's name for messages. A member without a name is shown by its peer URL, or else its ID."""
        return self.name or next(iter(self.peer_urls), f"{self.id:x}")

    @property
    def started(self) -> bool:
        """Whether the member has ever started: until it publishes itself, its name in etcd's list is empty."""
        return bool(self.name)


class MemberList(NamedTuple):
    """The response to MemberList."""

    cluster_id: int
    answered_by: int  # ID of the member that answered
    members: tuple[MemberInfo, ...]


class MemberStatus(NamedTuple):
    """An endpoint's response to Status."""

    cluster_id: int
    member_id: int
    version: str
    db_size: int  # bytes
    db_size_in_use: int  # bytes
    leader: int  # The leader's member ID, or 0 if the member knows no leader.
    raft_term: int
    raft_index: int
    raft_applied_index: int
    is_learner: bool
    errors: tuple[str, ...]
    revision: int = 0  # The revision of the key-value store, from the response's header.
    storage_version: str = ""  # Only etcd 3.6 and later report this field.
    db_size_quota: int = 0  # The quota in bytes. Only etcd 3.6 and later report it.
    downgrade: str = ""  # The target version of a downgrade in progress. Only etcd 3.6 and later report it.


class HashKv(NamedTuple):
    """The response to HashKV: a hash of all keys up to a revision. Only hashes of the same revision are comparable."""

    hash: int
    revision: int  # The revision up to which the hash was computed.
    compact_revision: int
    is_kept: bool = False  # Whether the member computed it during a past compaction, and has only remembered it.


class NotScanned(Unknown):
    """The reason for a missing hash if the member was not asked for it, because its clients would have to wait."""


class DamagedDatabase(Unknown):
    """The reason for a missing value if a member's snapshot or files arrived whole, but are not valid."""


IGNORED_SLOWEST_SAMPLES = 3
"""The number of slowest samples that a percentile ignores. They may be chance, such as a pause of the machine."""


class Quantile(NamedTuple):
    """The 99th percentile of a histogram in /metrics.

    With few samples the percentile is lower, so that the `IGNORED_SLOWEST_SAMPLES` never count.
    """

    seconds: float
    samples: int
    window: float  # The seconds between the two scrapes, or 0 if the samples date from the member's start.


class Median(NamedTuple):
    """The median of a histogram in /metrics since the member's start."""

    seconds: float
    samples: int


Buckets = dict[float, float]
"""A cumulative Prometheus histogram: the number of samples for each upper bound in seconds."""


class Scrape(NamedTuple):
    """The values from one response to GET /metrics."""

    histograms: dict[tuple[str, str], Buckets]  # The key is the metric's name and its label `To`, if any.
    singles: dict[str, float]  # The metrics that have a single value, by name.
    at: float = 0.0  # The time of the scrape in seconds since the epoch, by the controller's clock.
    connected: Maybe[frozenset[int]] = NOT_READ  # The IDs of the peers that the member is connected to.
    gauges: dict[str, int] = {}  # noqa: RUF012 - never changed; watchers, memory and writes, by name


class Metrics(NamedTuple):
    """The values from a member's /metrics that checks use."""

    wal_fsync: Maybe[Quantile] = NOT_READ  # etcd_disk_wal_fsync_duration_seconds
    backend_commit: Maybe[Quantile] = NOT_READ  # etcd_disk_backend_commit_duration_seconds
    leader_changes: Maybe[int] = NOT_READ  # etcd_server_leader_changes_seen_total, since start
    peer_round_trip: Maybe[dict[str, Median]] = NOT_READ  # by ID of the peer (hexadecimal)
    started_at: Maybe[float] = NOT_READ  # process_start_time_seconds, since the epoch
    quota: Maybe[int] = NOT_READ  # etcd_server_quota_backend_bytes; negative: no quota
    scrape: Scrape | None = None  # The newest scrape, which a later run uses as its baseline.
    connected: Maybe[frozenset[int]] = NOT_READ  # etcd_network_active_peers: the IDs of the connected peers
    # When the last compaction ended, in seconds since the epoch; 0 if there was none since the member's start.
    compacted_at: Maybe[float] = NOT_READ


class Probes(NamedTuple):
    """The member's answers to a kubelet's probes: HTTP status by path (/livez, /readyz, /health).

    Status 0 means that the path was requested, but no response came in time.
    """

    answers: dict[str, int]


class Alarm(NamedTuple):
    """An alarm that a member has raised."""

    member_id: int
    kind: str  # NOSPACE, CORRUPT, or the number of a type that this program does not know

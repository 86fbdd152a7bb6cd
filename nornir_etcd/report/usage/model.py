"""The part of a report that shows what fills a database. It has names of keys, and never their values."""

from typing import Annotated

from pydantic import Field

from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.report.part import Part, Time

OTHER = "(other)"
"""The name of the entry that sums up all resources or namespaces that are too small to be listed."""


class Share(Part):
    """The space that a group of keys takes: the keys of a namespace, of a resource, or of the whole database."""

    name: Annotated[str, Field(description=f"Empty for keys without a namespace; {OTHER} for all that are not listed")]
    key_count: Annotated[int, Field(ge=0, description="Keys that exist")]
    size: Annotated[int, Field(ge=0, description="Bytes of their newest revisions, with their names")]
    former_revisions: Annotated[int, Field(ge=0, description="Other revisions that are kept; if estimated: at least")]
    former_size: Annotated[int, Field(ge=0, description="Bytes of those revisions; may be estimated")]
    added_keys: Annotated[int | None, Field(description="Keys added since the earlier report; null if unknown")] = None
    added_size: Annotated[int | None, Field(description="Bytes added since the earlier report; null if unknown")] = None

    @property
    def total_size(self) -> int:
        """The bytes of the newest and the previous revisions together."""
        return self.size + self.former_size


class KeyUsage(Part):
    """The space that one key takes, with its previous revisions."""

    key: Annotated[str, Field(description="Shortened if it is long; other bytes than printable text are escaped")]
    size: Annotated[int, Field(ge=0, description="Bytes of its newest revision; 0 if it is deleted")]
    revisions: Annotated[
        int, Field(ge=1, description="Revisions that are kept, with the newest one; if estimated: at least")
    ]
    former_size: Annotated[int, Field(ge=0, description="Bytes of its other revisions; may be estimated")]


class ResourceUsage(Share):
    """The space that a Kubernetes resource takes. Other keys are grouped by their first segment, with its slashes."""

    namespaces: Annotated[list[Share], Field(description="The largest first; of other keys: the second segment")] = []
    busiest: Annotated[KeyUsage | None, Field(description="Its key whose former revisions take the most")] = None
    advice: Annotated[list[str], Field(description="What to do; only for the three largest, if they are large")] = []
    prefix: Annotated[str, Field(description="The --etcd-prefix of its API servers; empty for other keys")] = ""
    kubectl_name: Annotated[str, Field(description="What `kubectl get` takes; empty unless that is certain")] = ""


class MemberUsage(Part):
    """The watchers and the memory of a member, from its metrics. Null means unknown."""

    name: str
    watchers: Annotated[int | None, Field(ge=0)] = None
    slow_watchers: Annotated[int | None, Field(ge=0, description="Watchers that are behind the newest revision")] = None
    watch_streams: Annotated[int | None, Field(ge=0, description="gRPC streams; each can have many watchers")] = None
    memory: Annotated[int | None, Field(ge=0, description="Resident bytes, with mapped pages of the database")] = None


class UsageReport(Part):
    """The usage of a cluster's database: which resources, namespaces and keys take its space."""

    source: Annotated[str, Field(description="The member, backup or file that was read")]
    live: Annotated[bool, Field(description="Whether a running member was read")]
    is_live_snapshot: Annotated[bool, Field(description="Whether that member sent a snapshot")] = False
    taken_at: Annotated[Time, Field(description="When the member was read, the backup begun, or the file written")]
    revision: Annotated[int, Field(description="The revision that was counted")]
    last_revision: Annotated[int, Field(description="Higher if etcd was compacted while it was read live")]
    compact_revision: Annotated[int, Field(description="0 if etcd was never compacted")]
    db_size: Annotated[int, Field(description="Bytes of the database")]
    db_size_in_use: Annotated[int | None, Field(description="Bytes without free pages; only live")] = None
    total: Share
    helm: Annotated[Share, Field(description="The secrets in which Helm keeps its releases")]
    resources: Annotated[list[ResourceUsage], Field(description="The largest first, with their former revisions")]
    namespaces: Annotated[list[Share], Field(description="Totals over all resources, the largest first")]
    largest: Annotated[list[KeyUsage], Field(description="The keys with the largest newest revision")]
    most_revised: Annotated[list[KeyUsage], Field(description="The keys with the most revisions")]
    since: Annotated[Time | None, Field(description="taken_at of the earlier report; null without one")] = None
    lease_count: Annotated[int | None, Field(ge=0, description="Leases of etcd itself; null if unknown")] = None
    is_lease_count_estimated: Annotated[bool, Field(description="Whether a member had too many leases to list")] = False
    members: Annotated[list[MemberUsage], Field(description="Watchers and memory of each member; only live")] = []
    advice: Annotated[list[str], Field(description="What to do about many leases or watchers, and plain Secrets")] = []
    encryption: Annotated[
        list[EncryptionCount] | None,
        Field(description="Encrypted values, and plain ones of the same resources and of Secrets; null if not counted"),
    ] = None

    @property
    def is_estimated(self) -> bool:
        """Whether a member was read page by page, which shows no deleted keys, and no sizes of former revisions."""
        return self.live and not self.is_live_snapshot

    def __repr__(self) -> str:
        return f"<UsageReport {self.source}: {self.total.key_count} keys, {self.total.size} bytes>"

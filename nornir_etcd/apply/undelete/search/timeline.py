"""Tracks which period each searched source covers, to work out when objects were deleted."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from nornir_etcd.apply.undelete.search.clock import RevisionClock
from nornir_etcd.apply.undelete.search.source import Lifetime, ObjectSource
from nornir_etcd.plan.undelete.accident import DeletionTimes
from nornir_etcd.report.figures import moment

Opener = Callable[[], AbstractContextManager[ObjectSource]]
"""A function that opens a backup or a snapshot file as a source."""


class RevisionTimeline(NamedTuple):
    """A source, with the context that tells whether and when its objects were deleted.

    Attributes:
        source: the database.
        clock: the times of its revisions.
        cluster: the running cluster's database, which shows what exists now. For etcd's history, it is `source`.
        followed_at: the time at which the next newer source begins. No source covers the gap before it.
    """

    source: ObjectSource
    clock: RevisionClock
    cluster: ObjectSource
    followed_at: datetime | None = None

    @property
    def begins_at(self) -> datetime | None:
        """The time of the source's oldest revision."""
        return self.clock.time_of(self.source.oldest)

    def has_ended(self, lifetime: Lifetime) -> bool:
        """Whether the cluster no longer has an object, or has another one under its name."""
        if self.source is self.cluster:
            return lifetime.last < self.source.revision
        present = self.cluster.version(lifetime.name)
        return present is None or present.created != lifetime.created

    def times(self, intact: int, content: int) -> DeletionTimes:
        """Return the times of an object, from the last revision before its deletion and the revision of its content."""
        content_at = self.clock.time_of(content)
        if intact < self.source.revision:
            return DeletionTimes(content_at, deleted_at=self.clock.time_of(intact + 1))
        ends_at = self.clock.time_of(intact)
        if ends_at and self.followed_at and self.followed_at >= ends_at:
            return DeletionTimes(content_at, deleted_before=self.followed_at)
        # The newer sources were not searched, or a restore has taken the cluster back to before this backup.
        return DeletionTimes(content_at, deleted_before=self.cluster.opened_at)


@dataclass
class Coverage:
    """The sources that have been searched so far, and how far back they reach.

    Attributes:
        cluster: the running cluster's database, which shows what exists now.
        names: the names of the sources, the newest first.
        reach: the time at which the oldest source begins.
    """

    cluster: ObjectSource
    names: list[str] = field(default_factory=list)
    reach: datetime | None = None

    def __str__(self) -> str:
        first, *backups = self.names
        sources = f"{first} and {len(backups)} backups" if backups[1:] else " and ".join(self.names)
        return f"{sources}, back to {moment(self.reach)}" if self.reach else sources

    def extend(self, source: ObjectSource, clock: RevisionClock) -> RevisionTimeline:
        """Add the next older source, and return its timeline."""
        timeline = RevisionTimeline(source, clock, self.cluster, self.reach)
        self.names.append(source.name)
        self.reach = timeline.begins_at
        return timeline

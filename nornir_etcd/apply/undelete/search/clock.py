"""Finds the time of a revision.

etcd stores no times. But the controller manager and the scheduler write the time into their Leases every 2 seconds,
and each API server every 10. So the Leases at a revision show when that revision was written.
"""

from bisect import bisect_right
from collections.abc import Callable
from datetime import datetime, timedelta

from nornir_etcd.apply.undelete.search.outline import LEASES, Outline, outline_of_value
from nornir_etcd.apply.undelete.search.source import KeyVersion, ObjectSource
from nornir_etcd.model.objects import ObjectId
from nornir_etcd.util.times import YEARS

_HOLDERS = ("kube-controller-manager", "kube-scheduler", "apiserver-")
_MAX_MICROSECONDS = 500_000
"""The limit on the offset that is added to a Lease's time. It is needed because a restore skips a billion revisions."""


class RevisionClock:
    """A converter between the etcd revisions of a source and times, based on the renewals of Leases.

    Each revision after a renewal counts as one more microsecond. So a time from a report names exactly one revision.

    Args:
        source: the database.
        read_outline: reads a stored Lease. The default cannot read an encrypted one.
    """

    def __init__(
        self, source: ObjectSource, read_outline: Callable[[ObjectId, bytes], Outline] = outline_of_value
    ) -> None:
        self._source = source
        self._read_outline = read_outline
        self._leases = [name for name in source.names(LEASES, "kube-system") if name.name.startswith(_HOLDERS)]
        self._times: dict[int, datetime | None] = {}

    def time_of(self, revision: int) -> datetime | None:
        """Return when a revision was written, usually up to 2 seconds too early; None if no Lease shows that."""
        if revision not in self._times:
            versions = ((lease, self._source.version(lease, revision)) for lease in self._leases)
            newest_first = sorted(
                ((lease, version) for lease, version in versions if version), key=lambda pair: -pair[1].modified
            )
            times = [self._time_from_lease(lease, version, revision) for lease, version in newest_first]
            # If the last renewal is unreadable, the other Leases may have been abandoned long ago.
            self._times[revision] = max(filter(None, times)) if times and times[0] else None
        return self._times[revision]

    def revision_at(self, time: datetime) -> int:
        """Estimate from Lease renewals the last revision written by `time`; 0 if the oldest kept revision is later."""
        revisions = range(self._source.oldest, self._source.revision + 1)
        count = bisect_right(revisions, time, key=lambda revision: self.time_of(revision) or time)
        return revisions[count - 1] if count else 0

    def _time_from_lease(self, lease: ObjectId, version: KeyVersion, revision: int) -> datetime | None:
        renewed_at = self._read_outline(lease, version.value).renewed_at
        if renewed_at is None or renewed_at.year not in YEARS:
            return None
        return renewed_at + timedelta(microseconds=min(revision - version.modified, _MAX_MICROSECONDS))

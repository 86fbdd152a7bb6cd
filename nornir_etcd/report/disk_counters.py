"""Converts a member's disk metrics to and from a report, so that a later run can measure the time since this one."""

from collections.abc import Iterable
from contextlib import suppress

from nornir_etcd.etcd.answers import Scrape
from nornir_etcd.etcd.metrics import BACKEND_COMMIT, STARTED_AT, WAL_FSYNC
from nornir_etcd.report.model import DiskCounters, Histogram, MemberReport


def disk_counters(scrape: Scrape | None) -> DiskCounters | None:
    """Return the disk histograms and start time from a scrape of a member's metrics, or None if any is missing."""
    if scrape is None:
        return None
    try:
        fsync, commit = (_histogram(scrape, name) for name in (WAL_FSYNC, BACKEND_COMMIT))
        started_at = scrape.singles[STARTED_AT]
    except KeyError:
        return None
    return DiskCounters(read_at=scrape.at, started_at=started_at, wal_fsync=fsync, backend_commit=commit)


def _histogram(scrape: Scrape, name: str) -> Histogram:
    counts = {str(bound): int(count) for bound, count in scrape.histograms[name, ""].items()}
    return Histogram(counts=counts, seconds=scrape.singles[f"{name}_sum"])


def scrapes_in(members: Iterable[MemberReport]) -> dict[str, Scrape]:
    """Return the disk counters that a report has saved as metrics scrapes, by host name."""
    scrapes = {}
    for member in members:
        if counters := member.disk_counters:
            with suppress(ValueError):  # In an edited report, a bucket's bound may not be a number.
                scrapes[member.name] = _scrape(counters)
    return scrapes


def _scrape(counters: DiskCounters) -> Scrape:
    scrape = Scrape({}, {STARTED_AT: counters.started_at}, counters.read_at)
    for name, histogram in ((WAL_FSYNC, counters.wal_fsync), (BACKEND_COMMIT, counters.backend_commit)):
        scrape.histograms[name, ""] = {float(bound): count for bound, count in histogram.counts.items()}
        scrape.singles[f"{name}_sum"] = histogram.seconds
    return scrape

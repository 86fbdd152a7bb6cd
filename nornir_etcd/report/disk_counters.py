"""Keeps the counters of a member's disk in a report, and reads them from it again."""

from collections.abc import Iterable
from contextlib import suppress

from nornir_etcd.etcd.answers import Scrape
from nornir_etcd.etcd.metrics import BACKEND_COMMIT, STARTED_AT, WAL_FSYNC
from nornir_etcd.report.model import DiskCounters, Histogram, MemberReport


def disk_counters(scrape: Scrape | None) -> DiskCounters | None:
    """Return what a later run needs of a scrape; None if it lacks any of that."""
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
    """Return the scrapes that a report has kept, by host name."""
    scrapes = {}
    for member in members:
        if counters := member.disk_counters:
            with suppress(ValueError):  # a bound was edited
                scrapes[member.name] = _scrape(counters)
    return scrapes


def _scrape(counters: DiskCounters) -> Scrape:
    scrape = Scrape({}, {STARTED_AT: counters.started_at}, counters.read_at)
    for name, histogram in ((WAL_FSYNC, counters.wal_fsync), (BACKEND_COMMIT, counters.backend_commit)):
        scrape.histograms[name, ""] = {float(bound): count for bound, count in histogram.counts.items()}
        scrape.singles[f"{name}_sum"] = histogram.seconds
    return scrape

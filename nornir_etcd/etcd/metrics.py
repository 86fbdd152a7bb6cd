"""Parses a member's /metrics, and computes percentiles from its histograms.

Names and buckets are etcd's (https://etcd.io/docs/v3.5/metrics/). Invalid input raises no error: a value that cannot be
read is returned as `Unknown`, with the reason.
"""

import math
import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice, pairwise
from typing import NamedTuple

from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample

from nornir_etcd.etcd.answers import IGNORED_SLOWEST_SAMPLES, Buckets, Median, Metrics, Quantile, Scrape
from nornir_etcd.unknown import Maybe, Unknown

WAL_FSYNC = "etcd_disk_wal_fsync_duration_seconds"
BACKEND_COMMIT = "etcd_disk_backend_commit_duration_seconds"
LEADER_CHANGES = "etcd_server_leader_changes_seen_total"
ROUND_TRIP = "etcd_network_peer_round_trip_time_seconds"
STARTED_AT = "process_start_time_seconds"
QUOTA = "etcd_server_quota_backend_bytes"
ACTIVE_PEERS = "etcd_network_active_peers"
COMPACTED_AT = "etcd_debugging_mvcc_db_compaction_last"
COMPACTIONS = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count"
WATCHERS = "etcd_debugging_mvcc_watcher_total"
SLOW_WATCHERS = "etcd_debugging_mvcc_slow_watcher_total"
WATCH_STREAMS = "etcd_debugging_mvcc_watch_stream_total"
MEMORY = "process_resident_memory_bytes"
HEAP = "go_memstats_heap_inuse_bytes"
PUTS = "etcd_mvcc_put_total"
PUT_BYTES = "etcd_debugging_mvcc_total_put_size_in_bytes"
CLUSTER_VERSION = "etcd_cluster_version"
SERVER_ID = "etcd_server_id"

QUANTILE = 0.99
MIN_SAMPLES = 10
"""Minimum number of samples between two scrapes for a percentile of that interval."""
BUSY_SHARE = 0.5
"""If disk operations took more than this share of the time between two scrapes, fewer than `MIN_SAMPLES` are enough:
the disk is so slow that there cannot be more.
"""
MIN_SUSPECT_SAMPLES = 1000
"""Minimum number of samples since etcd's start for suspecting a slow disk. With fewer, the start-up dominates."""
COMMIT_INTERVAL_SECONDS = 0.1
"""Seconds between two commits of a member that gets writes (--backend-batch-interval)."""
MIN_ROUND_TRIPS = 3
"""Minimum number of round trips to a peer for a median. The first round trip includes a TLS handshake."""
MIN_RELIABLE_PROBES = 17
"""The number of probes from which one stall cannot decide their median. A member has that many after four minutes.

Members that start together may listen for many seconds before they answer, because each waits for the others' hashes.
etcd records a moving average, which falls to 37 % in 30 s. So each of its 2 probers has at most 4 values above 100 ms
after a stall of up to 30 s.
"""
MAX_LINES = 10_000
"""Maximum number of relevant lines in /metrics. A histogram has about 20, and there is a histogram for each peer."""
MAX_LINE_CHARACTERS = 1024
"""Maximum length of a relevant line in /metrics. etcd's lines have fewer than 150 characters."""

_HISTOGRAMS = (WAL_FSYNC, BACKEND_COMMIT, ROUND_TRIP)
_SINGLES = (LEADER_CHANGES, STARTED_AT, QUOTA, COMPACTED_AT, COMPACTIONS, f"{WAL_FSYNC}_sum", f"{BACKEND_COMMIT}_sum")
_RELEVANT = (*(f"{name}_bucket" for name in _HISTOGRAMS), *_SINGLES)
_GAUGES = (WATCHERS, SLOW_WATCHERS, WATCH_STREAMS, MEMORY, HEAP, PUTS, PUT_BYTES)
_MEMBER_ID = r"[0-9a-f]{1,16}"
_MINOR_VERSION = r"[0-9]{1,5}\.[0-9]{1,5}"
MAX_VALUE = 2.0**63
"""The highest valid value of a sample. A quota may be the highest int64, which equals this as a float."""


def parse_metrics(body: bytes, at: float = 0.0) -> Maybe[Scrape]:
    """Parse one response of /metrics. Return `Unknown` if it is not in etcd's format.

    Args:
        body: text in Prometheus' format, or anything else.
        at: when it arrived, in seconds since the epoch.
    """
    try:
        return _build_scrape(body)._replace(at=at, connected=connected_peers(body), gauges=_gauges(body))
    except ValueError as error:
        return Unknown(f"/metrics is not in the format of etcd: {error}")


def connected_peers(body: bytes) -> Maybe[frozenset[int]]:
    """Return the IDs of the peers that a member is connected to. etcd omits peers to which it never connected."""
    peers = _values_by_label(body, ACTIVE_PEERS, "Remote", _MEMBER_ID)
    if not peers:
        return Unknown(f"/metrics has no {ACTIVE_PEERS}")
    return frozenset(int(peer, 16) for peer, count in peers if count >= 1)


def _gauges(body: bytes) -> dict[str, int]:
    """Return the gauges for watchers, memory and writes. They are optional, so an impossible value is skipped."""
    values = {sample.name: sample.value for sample in optional_samples(body, _GAUGES) if not sample.labels}
    return {name: int(value) for name, value in values.items() if 0 <= value <= MAX_VALUE}


def cluster_version_in(body: bytes) -> str:
    """Return the cluster's version in a member's metrics, as /version has it; empty unless they show exactly one."""
    versions = _values_by_label(body, CLUSTER_VERSION, "cluster_version", _MINOR_VERSION)
    current = [version for version, value in versions if value == 1]
    return f"{current[0]}.0" if len(current) == 1 else ""


def server_id(body: bytes) -> int | None:
    """Return the ID of the member that served these metrics; None if they do not include it."""
    ids = _values_by_label(body, SERVER_ID, "server_id", _MEMBER_ID)
    return next((int(member_id, 16) for member_id, value in ids if value == 1), None)


def _build_scrape(body: bytes) -> Scrape:
    histograms: dict[tuple[str, str], Buckets] = defaultdict(dict)
    singles: dict[str, float] = {}
    for name, labels, value in _read_samples(body):
        if name in _SINGLES:
            if name in singles or labels:
                raise ValueError(f"{name} more than once")
            singles[name] = value
            continue
        buckets = histograms[name.removesuffix("_bucket"), labels.get("To", "")]
        bound = float(labels.get("le", "nan"))
        if math.isnan(bound) or bound in buckets:
            raise ValueError(f"a bucket of {name} without a bound of its own")
        if bound != math.inf and abs(bound) > MAX_VALUE:
            raise ValueError(f"a bucket of {name} with the bound {bound:g}")
        buckets[bound] = value
    return Scrape(dict(histograms), singles)


def read_metrics(last: Scrape, first: Scrape | None = None, *, window: float = 0.0) -> Metrics:
    """Compute the disk latencies, peer round trips and counters that checks use, from one or two scrapes.

    Args:
        last: the newest scrape.
        first: an earlier scrape. Percentiles then cover the time between the two. If there were few samples in that
            time, they cover the whole time since the start, with window 0.
        window: seconds between the two scrapes.
    """
    by_peer = {to: _median(buckets) for (name, to), buckets in last.histograms.items() if name == ROUND_TRIP}
    medians = {to: median for to, median in by_peer.items() if isinstance(median, Median)}
    unclear = [median for median in by_peer.values() if isinstance(median, Unknown) and median != _NO_SAMPLE]
    return Metrics(
        wal_fsync=_percentile(WAL_FSYNC, last, first, window),
        backend_commit=_percentile(BACKEND_COMMIT, last, first, window),
        leader_changes=_read_count(last, LEADER_CHANGES),
        peer_round_trip=unclear[0] if unclear else medians,
        started_at=last.singles.get(STARTED_AT, Unknown(f"/metrics has no {STARTED_AT}")),
        quota=_read_count(last, QUOTA),
        scrape=last,
        connected=last.connected,
        compacted_at=_compacted_at(last),
    )


def _compacted_at(scrape: Scrape) -> Maybe[float]:
    """Return when the last compaction ended; 0 if there was none since etcd started. etcd 3.4 reports only a count."""
    if scrape.singles.get(COMPACTIONS) == 0:
        return 0.0
    return scrape.singles.get(COMPACTED_AT, Unknown(f"/metrics has no {COMPACTED_AT}"))


def is_continuation(last: Scrape, first: Scrape) -> bool:
    """Return whether `last` is a later scrape of the same process as `first`, so that their counters are comparable."""
    return first.at <= last.at and not any(_was_reset(name, last, first) for name in (WAL_FSYNC, BACKEND_COMMIT))


def may_be_slow(name: str, limit: float, last: Scrape, first: Scrape | None) -> bool:
    """Return whether a disk should be measured for longer, because an operation between two scrapes was slow.

    There may be only one scrape, or two so close together that a slow disk has finished nothing between them. Then the
    percentile since etcd's start decides.

    Args:
        name: the name of the histogram.
        limit: the seconds above which an operation counts as slow.
        last: the newest scrape.
        first: an earlier scrape of the same process.
    """

    def slow_count(scrape: Scrape) -> float:
        buckets = scrape.histograms.get((name, ""), {})
        return buckets.get(math.inf, 0) - max((buckets[bound] for bound in buckets if bound <= limit), default=0)

    if first is not None and slow_count(last) > slow_count(first):
        return True
    if first is not None and last.at - first.at >= COMMIT_INTERVAL_SECONDS:
        return False
    overall = _percentile(name, last, None, 0)
    return isinstance(overall, Quantile) and overall.samples >= MIN_SUSPECT_SAMPLES and overall.seconds > limit


class SlowSamples(NamedTuple):
    """A number of samples that all took more than `seconds`."""

    samples: int
    seconds: float


def slow_majority(buckets: Buckets, limit: float) -> SlowSamples | None:
    """Return the highest bound that most samples exceed; None if it is below `limit`, which is in seconds.

    Unlike a percentile, this does not interpolate within a bucket, so it is certain even with few samples.
    """
    total = buckets.get(math.inf, 0)
    exceeded = [bound for bound, count in buckets.items() if bound >= limit and count < total / 2]
    if not exceeded:
        return None
    highest = max(exceeded)
    return SlowSamples(int(total - buckets[highest]), highest)


def _was_reset(name: str, last: Scrape, first: Scrape) -> bool:
    buckets, before = (scrape.histograms.get((name, ""), {}) for scrape in (last, first))
    restarted = first.singles.get(STARTED_AT) != last.singles.get(STARTED_AT)
    return restarted or any(buckets.get(bound, 0) < count for bound, count in before.items())


def histogram_quantile(quantile: float, buckets: Mapping[float, float]) -> Maybe[float]:
    """Return a quantile of a histogram. Like Prometheus' histogram_quantile, it interpolates linearly within a bucket.

    The last bucket has no upper bound. A quantile in it is the highest finite bound
    (bucketQuantile, https://github.com/prometheus/prometheus/blob/v2.53.0/promql/quantile.go).

    Args:
        quantile: above 0 and at most 1.
        buckets: cumulative counts by upper bound; one bound is infinite.
    """
    bounds = sorted(buckets)
    counts = [buckets[bound] for bound in bounds]
    if len(bounds) < 2 or bounds[-1] != math.inf:  # noqa: PLR2004 - one with a bound and the one without
        return Unknown("a histogram without buckets")
    if any(count < 0 for count in counts) or any(low > high for low, high in pairwise(counts)):
        return Unknown("a histogram whose buckets do not add up")
    if counts[-1] < 1:  # With a tiny fraction of a sample, the rank would be rounded to 0.
        return _NO_SAMPLE
    rank = quantile * counts[-1]
    bucket = bisect_left(counts, rank)
    if bucket == len(counts) - 1:
        return bounds[-2]
    if bucket == 0 and bounds[0] <= 0:
        return bounds[0]
    start, below = (bounds[bucket - 1], counts[bucket - 1]) if bucket else (0.0, 0.0)
    return start + (bounds[bucket] - start) * (rank - below) / (counts[bucket] - below)


_NO_SAMPLE = Unknown("nothing was measured yet")


def _percentile(name: str, last: Scrape, first: Scrape | None, window: float) -> Maybe[Quantile]:
    buckets = last.histograms.get((name, ""))
    if buckets is None:
        return Unknown(f"/metrics has no {name}")
    covered = 0.0  # A window of 0 stands for the whole time since etcd started.
    if first is not None:
        before = first.histograms.get((name, ""), {})
        if _was_reset(name, last, first):
            return Unknown(f"{name} went down between two scrapes: the member was restarted meanwhile")
        between = {bound: count - before.get(bound, 0) for bound, count in buckets.items()}
        spent = last.singles.get(f"{name}_sum", 0.0) - first.singles.get(f"{name}_sum", 0.0)
        if between.get(math.inf, 0) >= MIN_SAMPLES or spent > BUSY_SHARE * window:
            buckets = between
            covered = window
    samples = int(buckets.get(math.inf, 0))
    seconds = histogram_quantile(max(0.5, min(QUANTILE, 1 - IGNORED_SLOWEST_SAMPLES / max(samples, 1))), buckets)
    return seconds if isinstance(seconds, Unknown) else Quantile(seconds, samples, covered)


def _median(buckets: Buckets) -> Maybe[Median]:
    """Return a histogram's median since etcd started. A high percentile would show one network outage for hours."""
    seconds = histogram_quantile(0.5, buckets)
    total = int(buckets.get(math.inf, 0))
    if isinstance(seconds, Unknown):
        return seconds
    return Median(seconds, total) if total >= MIN_ROUND_TRIPS else _NO_SAMPLE


def _read_samples(body: bytes) -> Iterator[tuple[str, Mapping[str, str], float]]:
    """Return name, labels and value of the relevant samples. Most lines are irrelevant and are not parsed.

    Raises:
        ValueError: the text is invalid; the message has one line.
    """
    lines = list(_metric_lines(body, _RELEVANT))
    if len(lines) > MAX_LINES:
        raise ValueError(f"{len(lines)} lines of etcd's own metrics")
    if any(len(line) > MAX_LINE_CHARACTERS for line in lines):
        raise ValueError(f"a line of more than {MAX_LINE_CHARACTERS} characters")
    for sample in map(_parse_line, lines):
        lowest = -1 if sample.name == QUOTA else 0
        if not lowest <= sample.value <= MAX_VALUE:
            raise ValueError(f"{sample.name} is {sample.value:g}")
        yield sample.name, sample.labels, sample.value


def _values_by_label(body: bytes, name: str, label: str, pattern: str) -> list[tuple[str, float]]:
    """Return (label value, sample value) for each sample of a metric whose label matches the pattern."""
    pairs = [(sample.labels.get(label, ""), sample.value) for sample in optional_samples(body, [name])]
    return [(text, value) for text, value in pairs if re.fullmatch(pattern, text) and 0 <= value <= MAX_VALUE]


def optional_samples(body: bytes, names: Sequence[str]) -> Iterator[Sample]:
    """Yield the samples of these metrics. An invalid line is skipped, so that the valid lines can still be used."""
    for line in islice(_metric_lines(body, names), MAX_LINES):
        if len(line) <= MAX_LINE_CHARACTERS:
            with suppress(ValueError):
                yield _parse_line(line)


def _metric_lines(body: bytes, names: Sequence[str]) -> Iterator[str]:
    """Yield the lines that begin with the name of one of these metrics."""
    pattern = rf"\n((?:{'|'.join(names)})\b.*)"
    for line in re.finditer(pattern.encode(), b"\n" + body):
        yield line[1].decode(errors="replace")


def _parse_line(line: str) -> Sample:
    """Return the sample in a line, with its value as a float.

    Raises:
        ValueError: the line is invalid. The message does not quote it, because a member may send anything.
    """
    with suppress(ValueError, IndexError, OverflowError):
        (family,) = text_string_to_metric_families(line)
        (sample,) = family.samples
        if re.fullmatch(r"\w+", sample.name):  # prometheus_client accepts any text before the labels as a name.
            return sample._replace(value=float(sample.value))
    raise ValueError("a line that cannot be read")


def _read_count(scrape: Scrape, name: str) -> Maybe[int]:
    return int(scrape.singles[name]) if name in scrape.singles else Unknown(f"/metrics has no {name}")

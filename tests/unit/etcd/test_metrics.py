"""Figures out of /metrics: quantiles as Prometheus computes them, windows, and texts that are no metrics."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.etcd import metrics
from nornir_etcd.etcd.answers import Metrics, Quantile
from nornir_etcd.etcd.metrics import (
    BACKEND_COMMIT,
    WAL_FSYNC,
    histogram_quantile,
    parse_metrics,
    read_metrics,
)
from nornir_etcd.report.disk_counters import disk_counters, scrapes_in
from nornir_etcd.report.model import MemberReport
from nornir_etcd.unknown import Unknown
from tests.effort import examples
from tests.unit.etcd.metric_samples import text

if TYPE_CHECKING:
    from nornir_etcd.etcd.answers import Scrape

INF = math.inf


def parsed(body: bytes) -> Scrape:
    """Return a scrape that must be one."""
    scrape = parse_metrics(body)
    assert not isinstance(scrape, Unknown), scrape
    return scrape


def test_every_figure_is_read() -> None:
    read = read_metrics(parsed(text()))
    assert isinstance(read.wal_fsync, Quantile)
    # The three slowest do not count. The 97th of 100 lies 7 of 10 into the bucket from 2 to 4 ms.
    assert read.wal_fsync.seconds == pytest.approx(0.0034)
    assert (read.wal_fsync.samples, read.wal_fsync.window) == (100, 0)
    assert isinstance(read.backend_commit, Quantile)
    assert read.backend_commit.seconds == pytest.approx(0.001985)
    assert (read.leader_changes, read.started_at, read.quota) == (3, 1.7e9, 2**31)
    assert not isinstance(read.peer_round_trip, Unknown)
    assert set(read.peer_round_trip) == {"8e9e05c52164694d"}
    assert read.peer_round_trip["8e9e05c52164694d"].samples == 9


def test_a_member_without_peers_has_no_round_trip() -> None:
    assert read_metrics(parsed(text(trips={}))).peer_round_trip == {}


def test_a_missing_metric_is_unknown_and_named() -> None:
    read = read_metrics(parsed(b"go_goroutines 9\n"))
    for found, name in (
        (read.wal_fsync, WAL_FSYNC),
        (read.backend_commit, BACKEND_COMMIT),
        (read.leader_changes, "etcd_server_leader_changes_seen_total"),
        (read.started_at, "process_start_time_seconds"),
        (read.quota, "etcd_server_quota_backend_bytes"),
    ):
        assert found == Unknown(f"/metrics has no {name}")


@pytest.mark.parametrize(
    ("counts", "expected"),
    [
        # Values of Prometheus' own tests and formula: promql/quantile.go, bucketQuantile.
        ({0.1: 1, 0.2: 2, INF: 2}, 0.198),
        ({0.1: 100, INF: 100}, 0.099),
        ({0.1: 50, 0.2: 99, INF: 100}, 0.2),
        ({0.1: 50, 0.2: 60, INF: 100}, 0.2),  # in the bucket without a bound: the highest bound
        ({0.1: 0, INF: 7}, 0.1),
        ({0.1: 1, 0.2: 1, 0.4: 1, INF: 1}, 0.099),
        ({-0.1: 5, 0.1: 5, INF: 5}, -0.1),
    ],
)
def test_a_quantile_is_what_prometheus_computes(counts: dict[float, float], expected: float) -> None:
    assert histogram_quantile(0.99, counts) == pytest.approx(expected)


@pytest.mark.parametrize(
    ("counts", "reason"),
    [
        ({}, "a histogram without buckets"),
        ({INF: 3}, "a histogram without buckets"),
        ({0.1: 3, 0.2: 3}, "a histogram without buckets"),
        ({0.1: 3, INF: 2}, "a histogram whose buckets do not add up"),
        ({0.1: -1, INF: 2}, "a histogram whose buckets do not add up"),
        ({0.1: 0, INF: 0}, "nothing was measured yet"),
        ({0.001: 0, 0.002: 5e-324, INF: 5e-324}, "nothing was measured yet"),
    ],
)
def test_a_histogram_that_gives_no_quantile_is_unknown(counts: dict[float, float], reason: str) -> None:
    assert histogram_quantile(0.99, counts) == Unknown(reason)


@given(st.lists(st.tuples(st.integers(1, 10**6), st.integers(0, 1000)), min_size=1, max_size=20), st.integers(0, 5))
@examples(60)
def test_a_quantile_lies_between_nothing_and_the_highest_bound(buckets: list[tuple[int, int]], above: int) -> None:
    counts: dict[float, float] = {}
    total = 0
    for bound, count in sorted(dict(buckets).items()):
        total += count
        counts[bound] = float(total)
    counts[INF] = float(total + above)
    found = histogram_quantile(0.99, counts)
    if total + above == 0:
        assert isinstance(found, Unknown)
    else:
        assert not isinstance(found, Unknown)
        assert 0 <= found <= max(bound for bound in counts if bound < INF)
        # At least 99 % of all samples lie in the buckets up to it, but for those above every bound.
        last = min(bound for bound in counts if bound >= found - 1e-3)
        assert counts[last] >= 0.99 * (total + above) - 1e-6 or last == sorted(counts)[-2]


def test_a_window_covers_what_came_between_two_scrapes() -> None:
    first = parsed(text(fsync={"0.001": 1000, "0.512": 1000, "+Inf": 1000}))
    last = parsed(text(fsync={"0.001": 1000, "0.512": 1100, "+Inf": 1100}))
    fsync = read_metrics(last, first, window=30).wal_fsync
    assert isinstance(fsync, Quantile)
    assert (fsync.samples, fsync.window) == (100, 30)
    assert fsync.seconds == pytest.approx(0.001 + 0.511 * 0.97)


@pytest.mark.parametrize(("more", "window"), [(0, 0), (9, 0), (10, 30)])
def test_a_window_with_few_samples_covers_everything_since_the_start_and_is_marked_so(more: int, window: int) -> None:
    first, last = (parsed(text(fsync={"0.001": 50 + extra, "+Inf": 50 + extra})) for extra in (0, more))
    fsync = read_metrics(last, first, window=30).wal_fsync
    assert isinstance(fsync, Quantile)
    assert (fsync.window, fsync.samples) == (window, more if window else 50 + more)


@pytest.mark.parametrize(
    "last",
    [
        text(fsync={"0.001": 0, "0.002": 5, "0.004": 5, "+Inf": 5}),  # the counts began anew
        text(fsync={"0.001": 0, "0.002": 89, "0.004": 200, "+Inf": 200}),  # one of them did, which is none of etcd's
        text(fsync={"0.001": 0, "0.002": 500, "0.004": 500, "+Inf": 500}, started="1.8e+09"),
    ],
)
def test_a_restart_between_two_scrapes_is_detected(last: bytes) -> None:
    found = read_metrics(parsed(last), parsed(text()), window=30).wal_fsync
    assert isinstance(found, Unknown)
    assert "the member was restarted meanwhile" in found.reason


def test_a_peer_that_was_not_measured_yet_is_left_out_and_one_in_doubt_makes_all_unknown() -> None:
    body = text(trips={"a": {"0.1": 0, "+Inf": 0}, "b": {"0.1": 4, "+Inf": 4}})
    trips = read_metrics(parsed(body)).peer_round_trip
    assert not isinstance(trips, Unknown)
    assert set(trips) == {"b"}
    wrong = text(trips={"a": {"0.1": 5, "+Inf": 4}, "b": {"0.1": 4, "+Inf": 4}})
    assert read_metrics(parsed(wrong)).peer_round_trip == Unknown("a histogram whose buckets do not add up")


def test_a_peer_that_was_measured_a_few_times_is_not_known_yet() -> None:
    """The first round trip includes a TLS handshake."""
    assert read_metrics(parsed(text(trips={"a": {"0.001": 1, "1": 2, "+Inf": 2}}))).peer_round_trip == {}


def test_a_cut_of_the_network_does_not_change_the_round_trip() -> None:
    """After a cut of 70 s, the smoothed round trip is high in five of the samples, which etcd takes every 30 s."""
    trips = read_metrics(parsed(text(trips={"a": {"0.001": 20, "0.8": 22, "+Inf": 25}}))).peer_round_trip
    assert not isinstance(trips, Unknown)
    assert (trips["a"].samples, trips["a"].seconds < 0.001) == (25, True)


@pytest.mark.parametrize(("said", "quota"), [("-1", -1), ("9.223372036854775807e+18", 2**63)])
def test_a_quota_may_be_none_or_the_greatest(said: str, quota: int) -> None:
    assert read_metrics(parsed(f"etcd_server_quota_backend_bytes {said}\n".encode())).quota == quota


BUCKET = f"{WAL_FSYNC}_bucket"


@pytest.mark.parametrize(
    "body",
    [
        f"{BUCKET} 5",
        f'{BUCKET}{{le="x"}} 5',
        f'{BUCKET}{{le="nan"}} 5',
        f'{BUCKET}{{le="1"}} 5\n{BUCKET}{{le="1.0"}} 6',
        f'{BUCKET}{{le="1"}} NaN',
        f'{BUCKET}{{le="1"}} -1',
        f'{BUCKET}{{le="1"}} 1e300',
        f'{BUCKET}{{le="1"}} +Inf',
        f'{BUCKET}{{le="1"}} {"9" * 400}',
        f'{BUCKET}{{le="1"}} five',
        f'{BUCKET}{{le="1',
        f'{BUCKET}{{le="1"}}',
        f"{BUCKET}{{",
        f'{BUCKET}{{le="1",le="2"}} 5',
        f'{BUCKET}{{le="{"1" * 2000}"}} 5',
        "".join(f'{BUCKET}{{le="{bound}"}} 5\n' for bound in range(10_001)),
        "process_start_time_seconds 1\nprocess_start_time_seconds 2",
        'process_start_time_seconds{a="b"} 1',
    ],
)
def test_a_line_that_is_not_etcds_is_reported_in_one_short_line(body: str) -> None:
    found = parse_metrics(body.encode())
    assert isinstance(found, Unknown)
    assert found.reason.startswith("/metrics is not in the format of etcd: ")
    assert "\n" not in found.reason
    assert len(found.reason) < 250


def test_what_is_not_requested_is_not_read() -> None:
    scrape = parsed(b"\xff\xfe\n{{{\nnonsense_metric \n" + text())
    assert read_metrics(scrape) == read_metrics(parsed(text()))


LINES = st.text(alphabet='{}",\\=#_ \tleTo019.+-eE\n#', max_size=40)


@given(st.lists(st.tuples(st.sampled_from((*metrics._RELEVANT, "# TYPE ", "")), LINES), max_size=6))  # its own names
@example([(BUCKET, '{"}')])
@examples(150)
def test_any_input_gives_figures_or_a_reason(lines: list[tuple[str, str]]) -> None:
    body = "\n".join(name + rest for name, rest in lines).encode()
    found = parse_metrics(body)
    if isinstance(found, Unknown):
        assert "\n" not in found.reason
    else:
        assert isinstance(read_metrics(found), Metrics)
        assert isinstance(read_metrics(found, found, window=1), Metrics)


@given(st.binary(max_size=300))
@examples(40)
def test_whatever_bytes_come_they_are_metrics_or_not(body: bytes) -> None:
    assert parse_metrics(body + b"\n" + text()) is not None


def counted(fast: int, slow: int, **others: str) -> Scrape:
    return parsed(text(fsync={"0.008": fast, "0.016": fast + slow, "+Inf": fast + slow}, **others))


@pytest.mark.parametrize(
    ("first", "last", "expected"),
    [
        ((100, 0), (200, 0), False),
        ((100, 0), (100, 1), True),
        ((1000, 1000), (1010, 1000), False),  # it was slow earlier
        (None, (1000, 1000), True),
        (None, (5, 20), False),  # only its start
        (None, (5000, 3), False),
    ],
)
def test_a_disk_is_worth_a_longer_look_if_it_was_just_slow_or_nothing_newer_is_known(
    first: tuple[int, int] | None, last: tuple[int, int], expected: bool
) -> None:
    assert metrics.may_be_slow(WAL_FSYNC, 0.01, counted(*last)._replace(at=1), first and counted(*first)) is expected


@pytest.mark.parametrize(("counts", "expected"), [((1000, 1000), True), ((5000, 3), False)])
def test_two_scrapes_right_after_each_other_do_not_clear_a_disk(counts: tuple[int, int], expected: bool) -> None:
    assert metrics.may_be_slow(WAL_FSYNC, 0.01, counted(*counts)._replace(at=0.02), counted(*counts)) is expected


def test_a_scrape_continues_only_an_earlier_one_of_its_own_process() -> None:
    first = counted(100, 0)._replace(at=10)
    assert metrics.is_continuation(counted(100, 1)._replace(at=11), first)
    assert not metrics.is_continuation(counted(100, 1)._replace(at=9), first)
    assert not metrics.is_continuation(counted(99, 0)._replace(at=11), first)
    assert not metrics.is_continuation(counted(200, 0, started="1.8e+09")._replace(at=11), first)


def test_a_scrape_that_a_saved_report_has_kept_measures_like_the_original() -> None:
    first = counted(100, 0)._replace(at=10)
    last = counted(150, 50)._replace(at=70)
    saved = MemberReport(name="a", address="", ssh="ok", disk_counters=disk_counters(first)).model_dump_json()
    kept = scrapes_in([MemberReport.model_validate_json(saved)])["a"]
    assert kept.at == 10
    assert read_metrics(last, kept, window=60) == read_metrics(last, first, window=60)
    assert disk_counters(parsed(b"go_goroutines 9\n")) is None

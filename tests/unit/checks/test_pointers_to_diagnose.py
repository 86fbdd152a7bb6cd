"""Checks that notice slowness advise `diagnose`, and a new cluster's first fsyncs can show a slow disk."""

import math
from collections.abc import Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd.answers import Buckets, Median, Probes, Quantile, Scrape
from nornir_etcd.etcd.metrics import BACKEND_COMMIT, WAL_FSYNC, read_metrics, slow_majority
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.unknown import Unknown
from tests.unit.builders import World, deployed
from tests.unit.checks.seen import OK, WARNING, bad, endpoint, found, metrics, status

BOUNDS = [*(0.001 * 2**power for power in range(14)), math.inf]


def histogram(seconds: Sequence[float]) -> Buckets:
    return {bound: sum(sample <= bound for sample in seconds) for bound in BOUNDS}


def new_cluster(fsync_seconds: Sequence[float], **settings: int) -> World:
    world = deployed(**settings)
    scrape = Scrape({(WAL_FSYNC, ""): histogram(fsync_seconds)}, {})
    metrics(world, "master-1", scrape=scrape, wal_fsync=read_metrics(scrape).wal_fsync)
    status(world, "master-1", raft_index=12, raft_applied_index=12, revision=1)
    return world


def test_every_sign_of_slowness_points_to_diagnose() -> None:
    world = deployed()
    slow = Quantile(0.3, 500, 2)
    trips = {hexadecimal(world.entry(world[number]).id): Median(0.5, 100) for number in (2, 3)}
    metrics(world, "master-1", wal_fsync=slow, backend_commit=slow, leader_changes=9000, peer_round_trip=trips)
    endpoint(world, "master-1", read_seconds=2.0, probes=Probes({"/health": 0}))
    status(world, "master-1", raft_index=9000, raft_applied_index=10)
    endpoint(world, "master-2", read_seconds=Unknown("no answer within 5 s"))
    signs = ("disk.fsync", "disk.commit", "elections", "round_trip", "slow", "probes", "lag")
    pointing = {key for key in bad(world) if "`nornir-etcd diagnose" in found(world, *key).remedy}
    assert pointing >= {("member.unhealthy", "master-2"), *((f"member.{sign}", "master-1") for sign in signs)}


@pytest.mark.parametrize("seconds", [[0.06] * 3, [0.001] * 4 + [0.02] * 5, [20.0] * 8])
def test_a_new_cluster_with_mostly_slow_fsyncs_should_be_measured(seconds: list[float]) -> None:
    finding = found(new_cluster(seconds), "member.disk.fsync")
    assert finding.severity is WARNING
    assert "`nornir-etcd diagnose --write`" in finding.remedy


@pytest.mark.parametrize("seconds", [[2.0], [2.0, 2.0, 0.001], [2.0] * 5 + [0.001] * 5, [0.009] * 12])
def test_a_stall_at_the_start_or_a_bucket_around_the_limit_is_no_alarm(seconds: list[float]) -> None:
    assert found(new_cluster(seconds), "member.disk.fsync").severity is OK


@pytest.mark.parametrize("field", ["raft_index", "revision"])
def test_the_first_fsyncs_no_longer_count_on_a_cluster_with_data(field: str) -> None:
    world = new_cluster([0.06] * 12)
    status(world, "master-1", **{field: 100})
    assert found(world, "member.disk.fsync").severity is OK


def test_a_higher_limit_or_a_measurement_overrules_the_first_fsyncs() -> None:
    assert found(new_cluster([0.06] * 12, etcd_wal_fsync_warning_ms=100), "member.disk.fsync").severity is OK
    world = new_cluster([0.06] * 12)
    metrics(world, "master-1", wal_fsync=Quantile(0.001, 10, 2))
    assert found(world, "member.disk.fsync").severity is OK


def test_the_first_commits_show_a_disk_whose_iops_limit_lets_single_fsyncs_pass() -> None:
    world = new_cluster([0.001] * 7)
    scrape = Scrape({(BACKEND_COMMIT, ""): histogram([0.001, *[0.09] * 5])}, {})
    metrics(world, "master-1", scrape=scrape, backend_commit=read_metrics(scrape).backend_commit)
    assert "`nornir-etcd diagnose --write`" in found(world, "member.disk.commit").remedy


@given(st.lists(st.floats(0, 20)), st.floats(0.001, 4))
def test_a_slow_majority_is_certain_and_is_missed_by_at_most_one_bucket(seconds: list[float], limit: float) -> None:
    slow = slow_majority(histogram(seconds), limit)
    if slow is None:
        assert sum(sample > 2 * limit for sample in seconds) <= len(seconds) / 2
    else:
        assert slow.seconds >= limit
        assert slow.samples == sum(sample > slow.seconds for sample in seconds) > len(seconds) / 2

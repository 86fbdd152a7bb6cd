"""`maintain` goes by whether compaction happens, and agrees with what `verify` advises."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.checks.data import database
from nornir_etcd.etcd.metrics import parse_metrics, read_metrics
from nornir_etcd.plan.data.maintenance import Maintenance
from nornir_etcd.unknown import Unknown
from tests.effort import examples
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, deployed
from tests.unit.checks.seen import endpoint, evidence, findings, found, metrics
from tests.unit.plan.maintenance import QUOTA, cluster, ids, planned

if TYPE_CHECKING:
    from tests.unit.builders import World

MINUTE = 60
COMPACT = "master-2/compact"
MAINTAIN = "nornir-etcd maintain"


def crowded(*flags: str, on: tuple[int, ...] = (1, 2, 3), environment: str = "") -> World:
    world = deployed(etcd_version="3.5.30-0")
    for number in on:
        pod = yaml.safe_load(world[number].manifest)
        etcd = pod["spec"]["containers"][0]
        etcd["command"] += [f"--auto-compaction-{flag}" for flag in flags]
        etcd["env"] = [{"name": "ETCD_AUTO_COMPACTION_RETENTION", "value": environment}] if environment else []
        world[number].manifest = yaml.safe_dump(pod)
    return cluster(1700, 1700, world=world)


def compacted(world: World, minutes_ago: float) -> World:
    for name in world.names:
        metrics(world, name, compacted_at=NOW.timestamp() - minutes_ago * MINUTE)
    return world


def why_not(world: World, *inputs: object, **options: object) -> str:
    assert COMPACT not in ids(world, *inputs, **options)
    (note,) = planned(world, *inputs, **options).notes
    assert note == Mentions("example", "quota", "not compacted")
    return note


@pytest.mark.costly
@pytest.mark.parametrize("retention", ["0", "00", "+0", "0s", "0m", "0h0m", "0.0h", "0ms"])
def test_a_retention_of_zero_is_off(retention: str) -> None:
    assert COMPACT in ids(crowded(f"retention={retention}"))
    assert COMPACT in ids(crowded(environment=retention))


@pytest.mark.parametrize("retention", ["8", "30m", "0h5m", "0.5h", "500ms"])
def test_another_retention_is_respected_and_named(retention: str) -> None:
    for world in (crowded(f"retention={retention}"), crowded(environment=retention)):
        assert why_not(world) == Mentions(f"--auto-compaction-retention={retention}", "lower")


@pytest.mark.costly
def test_a_duration_keeps_all_revisions_in_the_mode_revision() -> None:
    assert COMPACT in ids(crowded("mode=revision", "retention=1h"))
    assert "retention=9000" in why_not(compacted(crowded("mode=revision", "retention=9000"), 999))
    assert COMPACT in ids(compacted(crowded("mode=revision", "retention=100"), 16))


def test_the_flag_of_a_follower_compacts_nothing() -> None:
    assert "only the leader's setting counts" in why_not(compacted(crowded("retention=1", on=(1,)), 134))
    assert COMPACT in ids(compacted(crowded("retention=1", on=(1,)), 136))


def test_api_servers_are_trusted_until_their_compaction_is_overdue() -> None:
    assert why_not(compacted(crowded(), 14), Maintenance(is_compacted_by_clients=True)).endswith(
        "after 15 min without a compaction"
    )
    step = planned(compacted(crowded(), 600), Maintenance(is_compacted_by_clients=True)).steps[1]
    assert step.id == COMPACT
    assert step.reason == Mentions("compacted", "600 min")


def test_without_a_compaction_since_the_start_the_oldest_member_counts() -> None:
    world = crowded()
    for name in world.names:
        metrics(world, name, compacted_at=0.0, started_at=NOW.timestamp() - MINUTE)
    assert "API servers" in why_not(world, Maintenance(is_compacted_by_clients=True))
    metrics(world, "master-3", started_at=NOW.timestamp() - 16 * MINUTE)
    assert COMPACT in ids(world, Maintenance(is_compacted_by_clients=True))


def test_a_release_that_only_counts_compactions_shows_that_there_was_none() -> None:
    line = "\netcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count {}\n"
    assert read_metrics(parse_metrics(line.format(0).encode())).compacted_at == 0
    assert isinstance(read_metrics(parse_metrics(line.format(1).encode())).compacted_at, Unknown)


def test_too_few_revisions_and_a_selection_are_reasons_too() -> None:
    world = crowded()
    assert why_not(world, scope=frozenset({"master-1"})).endswith("leaves out master-2, master-3")
    endpoint(world, "master-1", compact_revision=3001)
    assert why_not(world) == Mentions("1999 revisions", "etcd_compaction_revisions", "1000")


@pytest.mark.costly
def test_verify_advises_to_compact_before_it_advises_a_higher_quota() -> None:
    world = compacted(crowded(), 600)
    assert found(world, "member.db.size").remedy.startswith(f"run `{MAINTAIN}`")
    assert MAINTAIN not in found(compacted(crowded("retention=8"), 1), "member.db.size").remedy


@pytest.mark.costly
@examples(200)
@given(st.integers(1, QUOTA), st.integers(0, 100), st.integers(1, 3), st.lists(st.booleans(), min_size=3, max_size=3))
def test_it_acts_or_explains_whatever_verify_sends_it_and_never_advises_itself(
    total: int, percent: int, size: int, choices: list[bool]
) -> None:
    alarm, by_clients, is_selected = choices
    world = cluster(total, total * percent // 100, size=size, alarm=alarm)
    result = planned(
        world, Maintenance(is_compacted_by_clients=by_clients), scope=world.names if is_selected else frozenset()
    )
    if any(MAINTAIN in finding.remedy for finding in findings(world).values()):
        assert result.steps or result.notes or result.refusals
    remedies = [finding.remedy for finding in database.check(replace(evidence(world), is_maintained=True))]
    assert not any(MAINTAIN in text for text in (*remedies, *result.notes, *as_lines(result.refusals)))

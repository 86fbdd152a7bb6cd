"""Whole runs on a cluster in memory: one without progress ends, and one that does harm does not exit with 0."""

from __future__ import annotations

from contextlib import nullcontext
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd import WholeInventory, move_leader
from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.locks.cluster import ClusterLocks
from nornir_etcd.apply.steps import step_report
from nornir_etcd.engine import changes, locking, readiness, reading
from nornir_etcd.etcd.answers import Alarm
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.report.model import StepStatus
from tests.mentions import Mentions
from tests.unit.builders import World, deployed
from tests.unit.engine.hosts import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

    from nornir_etcd.apply.stops import Stop
    from nornir_etcd.report.model import ClusterReport


def run(monkeypatch: pytest.MonkeyPatch, world: World, effect: Callable[[], object]) -> ClusterReport:
    """Run `move-leader`, which has no checks of its own. Its steps only have this effect."""

    def apply(_context: object, planned: Plan, _observation: object, **_: bool) -> Generator[Stop, None, Applied]:
        yield from ()
        effect()
        return Applied([step_report(step, status=StepStatus.DONE) for step in planned.steps])

    monkeypatch.setattr(reading, "observe", lambda *_, **__: world.observe())
    monkeypatch.setattr(reading, "observe_crash_logs", lambda *_: {})
    monkeypatch.setattr(reading, "observe_exposures", lambda *_, **__: {})
    monkeypatch.setattr(reading, "with_compact_revisions", lambda _, state: state.observation)
    monkeypatch.setattr("nornir_etcd.engine.outcome.observe_running_change", lambda *_: None)
    monkeypatch.setattr(changes, "apply_in_turns", apply)
    monkeypatch.setattr(locking, "hold_refusal", lambda *_: "")
    monkeypatch.setattr(locking, "cluster_locks", lambda *_, **__: nullcontext(ClusterLocks({})))
    monkeypatch.setattr(changes, "SETTLE_SECONDS", 0, raising=False)
    nr = nornir()
    nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    (cluster,) = move_leader(nr, leader="master-1").clusters
    return cluster


@pytest.mark.parametrize(
    ("change", "harm"),
    [
        (lambda world: setattr(world, "leads", "master-1"), ""),
        (lambda world: setattr(world[3], "up", False), "master-3 is no longer healthy"),
        (lambda world: [setattr(world[number], "up", False) for number in (2, 3)], "no quorum answers"),
        (lambda world: setattr(world, "alarms", (Alarm(1, "NOSPACE"),)), "etcd has raised the alarm NOSPACE"),
    ],
)
def test_a_run_that_leaves_a_cluster_worse_off_fails(change: Any, harm: str, monkeypatch: pytest.MonkeyPatch) -> None:
    world = deployed()
    cluster = run(monkeypatch, world, lambda: change(world))
    assert cluster.exit_code == (3 if harm else 0)
    assert cluster.error == (harm and Mentions("example", "worse off", f": {harm};", "`nornir-etcd verify`"))


def test_a_member_that_was_down_before_is_no_harm(monkeypatch: pytest.MonkeyPatch) -> None:
    world = deployed()
    world[3].up = False
    assert run(monkeypatch, world, lambda: None).exit_code == 0


@pytest.mark.parametrize("cycle", [1, 2])
def test_a_round_without_progress_ends_the_run(cycle: int, monkeypatch: pytest.MonkeyPatch) -> None:
    rounds: list[None] = []

    def plan(*_: object) -> Plan:
        step = Step(f"master-{1 + len(rounds) % cycle}", Action.AWAIT_MEMBER, "it does not answer yet")
        return Plan(((step,),), again=True)

    monkeypatch.setattr(readiness, "plan", plan)
    cluster = run(monkeypatch, deployed(), lambda: rounds.append(None))
    assert (len(rounds), cluster.exit_code) == (cycle, 3)
    (refusal,) = cluster.refused
    assert (refusal.code, refusal.host, refusal.problem) == (
        "plan.no_progress",
        "master-1",
        Mentions("await-member", "it does not"),
    )


def test_a_circle_ends_although_its_details_differ_each_time(monkeypatch: pytest.MonkeyPatch) -> None:
    rounds: list[None] = []

    def plan(*_: object) -> Plan:
        step = Step("master-1", Action.AWAIT_MEMBER, f"member {len(rounds)} does not answer", member_id=len(rounds))
        return Plan(((step,),), again=True)

    monkeypatch.setattr(readiness, "plan", plan)
    cluster = run(monkeypatch, deployed(), lambda: rounds.append(None))
    assert (len(rounds), cluster.exit_code) == (2, 3)
    assert "no progress" in cluster.refusals[0]

"""What the walk makes of tasks that fail."""

from __future__ import annotations

import threading
from dataclasses import replace
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest
from nornir.core import Nornir
from nornir.core.inventory import Defaults, Groups, Host, Hosts, Inventory
from nornir.core.task import Result, Task
from nornir.plugins.runners import SerialRunner

from nornir_etcd.apply import gate, waves
from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import ApplyContext, _RunningStep, error_line, step_report
from nornir_etcd.apply.stops import run_to_end
from nornir_etcd.engine.context import never_interrupted
from nornir_etcd.exceptions import BackupError, CommandFailed, EtcdUnreachable, StepFailed
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.model import StepStatus
from tests.mentions import Mentions
from tests.unit.builders import NOW, World, deployed
from tests.unit.commands import command_of, desired_by
from tests.unit.in_one_part import in_one_part
from tests.unit.report import samples

if TYPE_CHECKING:
    from collections.abc import Callable


def nested(task: Task, depth: int, error: Exception) -> Result:
    """Fail below `depth` subtasks, each after one that went well."""
    if not depth:
        raise error
    task.run(task=fine)
    task.run(task=nested, depth=depth - 1, error=error)
    return Result(task.host)


def fine(task: Task) -> Result:
    return Result(task.host)


@pytest.mark.parametrize("depth", [0, 1, 2, 3])
def test_the_error_of_the_innermost_subtask_is_reported(depth: int) -> None:
    nr = Nornir(Inventory(Hosts({"node-1": Host("node-1")}), Groups(), Defaults()), runner=SerialRunner())
    error = CommandFailed("push failed", host="node-1", found="no space")
    results = nr.run(task=nested, depth=depth, error=error)
    assert error_line("node-1", results["node-1"]) == "node-1: push failed: no space"


@pytest.mark.parametrize(
    ("error", "line"),
    [
        (EtcdUnreachable("etcd at 192.0.2.1:2379", found="refused"), "node-1: etcd at 192.0.2.1:2379: refused"),
        (EtcdUnreachable("no answer", host="node-1"), "node-1: no answer"),
        (BackupError("backups", found="no space"), "backups: no space"),
    ],
)
def test_an_error_of_etcd_names_its_host_once_and_one_of_the_controller_none(error: Exception, line: str) -> None:
    nr = Nornir(Inventory(Hosts({"node-1": Host("node-1")}), Groups(), Defaults()), runner=SerialRunner())
    results = nr.run(task=nested, depth=1, error=error)
    assert error_line("node-1", results["node-1"]) == line


def test_an_error_that_is_not_ours_is_one_line_with_its_host_and_kind() -> None:
    nr = Nornir(Inventory(Hosts({"node-1": Host("node-1")}), Groups(), Defaults()), runner=SerialRunner())
    results = nr.run(task=nested, depth=2, error=KeyError("a\nb"))
    assert error_line("node-1", results["node-1"]) == Mentions("node-1", "internal error", "KeyError: 'a\\nb'", lines=1)


def test_a_member_that_was_put_back_is_not_changed_nor_is_one_that_only_got_an_image() -> None:
    failed = {"status": StepStatus.FAILED, "started_at": NOW}
    steps = [
        samples.step("", "issue-client", "due"),
        *(samples.step(f"node-{number}", "pull-image", "absent") for number in (1, 2, 3, 4)),
        samples.step("node-2", "upgrade-member", "a follower"),
        samples.step("node-3", "upgrade-member", "a follower", **failed),
        samples.step("node-3", "roll-back-member", "it did not come up"),
        samples.step("node-4", "upgrade-member", "a follower", **failed),
        samples.step("node-4", "roll-back-member", "it did not come up", **failed),
    ]
    assert Applied(steps).changed == {"node-2", "node-4"}


def test_a_member_whose_step_was_refused_is_not_changed() -> None:
    refused = step_report(Step("node-1", Action.UPGRADE_MEMBER, "a follower"), status=StepStatus.FAILED)
    assert Applied([refused]).changed == set()


def test_a_learner_that_was_only_promoted_is_changed() -> None:
    assert Applied([samples.step("node-4", "promote-member", "it has caught up")]).changed == {"node-4"}


def context(interrupted: Callable[[], bool] = never_interrupted) -> ApplyContext:
    """Return a run's context without hosts."""
    return ApplyContext(None, None, Announcer(None, "deploy"), lambda: "", interrupted)  # type: ignore[arg-type]


def test_a_step_that_fails_reports_when_it_started_and_how_long_it_took() -> None:
    running = _RunningStep(Step("node-1", Action.AWAIT_MEMBER, "a reason"), context())
    with pytest.raises(ZeroDivisionError):
        running.run(lambda: 1 / 0)
    told = running.report()
    assert told.status is StepStatus.FAILED
    assert told.started_at is not None
    assert told.seconds > 0


def test_an_interrupt_ends_a_backup_but_no_other_transfer() -> None:
    run = context(interrupted=lambda: True)
    _RunningStep(Step("node-1", Action.PULL_IMAGE, "a reason"), run).report_progress(1, 2)
    with pytest.raises(StepFailed, match="node-1: the backup was interrupted"):
        _RunningStep(Step("node-1", Action.SAVE_BACKUP, "a reason"), run).report_progress(1, 2)


def test_a_learner_that_is_taken_back_keeps_its_data_whatever_is_purged(monkeypatch: pytest.MonkeyPatch) -> None:
    world = deployed(3)
    purged = []
    step = Step("master-3", Action.SET_DATA_ASIDE, "it did not start")

    def on_hosts(chosen: ApplyContext, steps: list[Step], _: object, applied: Applied) -> None:
        purged.append(chosen.desired.get(Removal).purge)
        applied.steps += [step_report(one, status=StepStatus.DONE) for one in steps]

    monkeypatch.setattr(gate, "observe_for_gate", lambda *_, **__: world.observe())
    monkeypatch.setattr(waves, "undo_join", lambda *_: (step,))
    monkeypatch.setattr(waves, "run_host_steps", on_hosts)
    purging = command_of("members_apply", purge=True)
    run = context()._replace(desired=desired_by(purging, world.cluster, world.expected, world.names, NOW))
    assert run.desired.get(Removal).purge
    assert waves.plan_and_run_rollback(run, replace(step, action=Action.START_LEARNER), Applied([])) == ""
    assert purged == [False]


@pytest.mark.parametrize(
    ("action", "done"),
    [
        (Action.PLACE_FILES, ["node-1"]),
        (Action.REPLACE_DATA, ["node-1", "node-2", "node-3"]),
        (Action.PUT_BACK, ["node-1", "node-2", "node-3"]),
        (Action.START_APISERVER, ["node-1", "node-2", "node-3"]),
    ],
)
def test_after_an_interrupt_no_wave_starts_unless_no_member_would_run(
    action: Action, done: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    world = deployed(3)
    worked_on = list[str]()

    def on_hosts(_: ApplyContext, steps: list[Step], __: object, applied: Applied) -> None:
        worked_on.extend(step.host for step in steps)
        applied.steps += [step_report(step, status=StepStatus.DONE) for step in steps]

    monkeypatch.setattr(waves, "run_in_parts", in_one_part(on_hosts))
    run = context(interrupted=lambda: bool(worked_on))._replace(
        desired=SimpleNamespace(cluster=world.cluster, definitions={})
    )  # type: ignore[arg-type]
    steps = [Step(f"node-{number}", action, "a reason") for number in (1, 2, 3)]
    applied = run_to_end(waves.apply_in_turns(run, Plan(tuple((step,) for step in steps)), world.observe()))
    assert worked_on == done
    assert applied.stopped is (done == ["node-1"])
    assert [step.status for step in applied.steps].count(StepStatus.SKIPPED) == 3 - len(done)


@pytest.mark.parametrize("failing", [None, Action.PULL_IMAGE, Action.PREPARE_MEMBER])
def test_a_new_host_gets_image_and_files_side_by_side_and_starts_only_with_both(
    failing: Action | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = World(3)
    both = threading.Barrier(2, timeout=20)

    def on_hosts(_: ApplyContext, steps: list[Step], __: object, applied: Applied) -> None:
        if steps[0].action is not Action.START_MEMBER:
            both.wait()
        status = StepStatus.FAILED if steps[0].action is failing else StepStatus.DONE
        applied.steps += [step_report(step, status=status) for step in steps]

    monkeypatch.setattr(waves, "run_in_parts", in_one_part(on_hosts))
    actions = [Action.PULL_IMAGE, Action.PREPARE_MEMBER, Action.START_MEMBER]
    run = context()._replace(desired=SimpleNamespace(cluster=world.cluster, accept_downtime=False, definitions={}))  # type: ignore[arg-type]
    applied = run_to_end(
        waves.apply_in_turns(run, Plan(tuple((Step("master-1", one, "new"),) for one in actions)), world.observe())
    )
    assert [step.action for step in applied.steps] == actions
    assert applied.steps[-1].status is (StepStatus.SKIPPED if failing else StepStatus.DONE)


@pytest.mark.parametrize("action", [Action.REPLACE_DATA, Action.START_MEMBER])
def test_the_outcome_of_a_rollback_is_added_to_the_step_that_failed(
    action: Action, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = deployed(3)
    monkeypatch.setattr(gate, "observe_for_gate", lambda *_, **__: world.observe())
    desired = desired_by(command_of("deploy"), world.cluster, world.expected, world.names, NOW)
    run = context()._replace(desired=desired, lost=lambda: "the lock is lost")
    failed = Step("master-1", action, "a reason")
    applied = Applied([step_report(failed, status=StepStatus.FAILED, error="no space")])
    applied.steps.append(step_report(replace(failed, host="master-2"), status=StepStatus.DONE))
    if action is Action.REPLACE_DATA:
        waves._roll_back_restore(run, applied, world.observe())
    else:
        waves.roll_back_failed_step(run, failed, applied)
    assert [step.error for step in applied.steps] == [Mentions("no space", "the lock is lost"), ""]


@pytest.mark.parametrize(("action", "is_tried"), [(Action.REPLACE_MANIFEST, True), (Action.START_LEARNER, False)])
def test_a_lease_that_cannot_be_renewed_only_prevents_a_rollback_that_needs_a_quorum(
    action: Action, is_tried: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(waves, "plan_and_run_rollback", lambda *_: "tried")
    run = context()._replace(lost=lambda: "not renewed", lost_for_repair=lambda: "")
    failed = Step("master-1", action, "a reason")
    applied = Applied([step_report(failed, status=StepStatus.FAILED)])
    waves.roll_back_failed_step(run, failed, applied)
    assert (applied.steps[0].error == "tried") is is_tried


def test_of_members_that_start_together_the_failed_one_is_rolled_back(monkeypatch: pytest.MonkeyPatch) -> None:
    world = deployed(3)
    wave = [Step(host, Action.START_MEMBER, "a reason") for host in ("master-1", "master-2", "master-3")]

    def on_hosts(_: ApplyContext, steps: list[Step], __: object, applied: Applied) -> None:
        statuses = (StepStatus.DONE, StepStatus.FAILED, StepStatus.DONE)
        applied.steps += [step_report(step, status=status) for step, status in zip(steps, statuses, strict=True)]

    monkeypatch.setattr(waves, "run_in_parts", in_one_part(on_hosts))
    monkeypatch.setattr(waves, "needs_new_observation", lambda *_: False)
    monkeypatch.setattr(waves, "pass_gate", lambda *_: None)
    monkeypatch.setattr(waves, "plan_and_run_rollback", lambda _, step, *__: f"tried on {step.host}")
    desired = desired_by(command_of("deploy"), world.cluster, world.expected, world.names, NOW)
    applied = Applied()
    run_to_end(waves._run_wave(context()._replace(desired=desired), (wave,), world.observe(), applied))
    assert [step.error for step in applied.steps] == ["", "tried on master-2", ""]

"""What the walk makes of an upgrade: stages, pauses, who leads by now, and a member that does not come up.

Hosts are a fake here, the cluster in memory of the planner's tests: `observe` shows it and `carry_out` changes it. What
is tried is the walk's own: the tasks and what they see of a host are tried in the lab.
"""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.task import Result, Task

from nornir_etcd.apply import gate, steps, waves
from nornir_etcd.apply.locks.cluster import ClusterLocks
from nornir_etcd.apply.steps import ApplyContext
from nornir_etcd.apply.stops import run_to_end
from nornir_etcd.checks.selection import Selection
from nornir_etcd.engine import changes, locking, one_cluster, outcome, reading, situation
from nornir_etcd.engine.context import RunContext, never_interrupted
from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.engine.options import RunOptions
from nornir_etcd.engine.outcome import cluster_report
from nornir_etcd.engine.situation import ClusterProgress, Situation
from nornir_etcd.exceptions import CommandFailed, EtcdError, LocksRefused, StepFailed
from nornir_etcd.model.facts import Fact
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.backup_reason import OwnBackups
from nornir_etcd.plan.deployment.rolling_restart import move_leader_first
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.plan.step import Step
from nornir_etcd.plan.upgrade.rehearsal import Rehearsal
from nornir_etcd.plan.upgrade.rollback import undo_definition
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.model import Severity, StepStatus
from nornir_etcd.workspace import templates
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, World, deployed, differ
from tests.unit.commands import UPGRADE, desired_by
from tests.unit.engine.hosts import nornir
from tests.unit.plan.rollout import planned

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_etcd.apply.actions import StepWork
    from nornir_etcd.apply.applied import Applied
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.report.events import Event
    from nornir_etcd.report.model import ClusterReport

DONE = StepStatus.DONE
FAILED = StepStatus.FAILED
SKIPPED = StepStatus.SKIPPED


class Ground:
    """The hosts, and faults that are made on them."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, world: World) -> None:
        self.world = world
        self.faults: dict[str, Exception] = {}  # by step, before it changes anything
        self.after: dict[str, Callable[[], None]] = {}  # by step
        self.lost = ""
        monkeypatch.setattr(gate, "observe_for_gate", self.observe)
        monkeypatch.setattr(steps, "FUNCTIONS", dict.fromkeys(Action, self.carry_out))
        monkeypatch.setattr(steps, "container_log", self.container_log)

    def observe(self, *_: object, **__: object) -> ClusterObservation:
        return self.world.observe()

    @staticmethod
    def container_log(task: Task, cluster: object) -> Result:
        assert cluster is not None
        return Result(task.host, result=["the last words"])

    def carry_out(self, task: Task, work: StepWork) -> Result:
        name = task.host.name
        action = work.step.action
        key = f"{name}/{action}"
        if key in self.faults:
            raise self.faults[key]
        state = self.world.state
        known = [
            *planned(self.world).steps,
            Step(name, Action.REHEARSE_AGAIN, ""),
            move_leader_first(name, state.healthy),
        ]
        if action == "roll-back-member":
            known = [undo_definition(self.world.state, self.world.expected, name)]  # type: ignore[list-item]  # else the test fails
        self.world.carry_out_step(next(step for step in known if (step.host, step.action) == (name, action)))
        self.after.get(key, lambda: None)()
        if not self.world.nodes[name].up:
            raise StepFailed("the member does not answer", host=name, expected="a read", found="none")
        return Result(task.host, changed=True)

    def apply(self, pause: Callable[[str], bool] | None = None) -> Applied:
        """Carry the plan out, and return what became of it."""
        world = self.world
        desired = desired_by(UPGRADE, world.cluster, world.expected, world.names, NOW).with_inputs(
            OwnBackups(world.backups)
        )
        plan = planned(world)
        assert not plan.refusals
        announce = Announcer(None, "upgrade", world.cluster.name)
        context = ApplyContext(nornir(len(world.nodes)), desired, announce, lambda: self.lost, never_interrupted, pause)
        return run_to_end(waves.apply_in_turns(context, plan, world.observe()))


def told(applied: Applied) -> list[tuple[str, StepStatus]]:
    return [(step.id.removeprefix("master-"), step.status) for step in applied.steps]


@pytest.fixture
def ground(monkeypatch: pytest.MonkeyPatch) -> Ground:
    """Three healthy members that are to be changed, with their images and a snapshot."""
    world = deployed(etcd_version="3.5.30-0")
    world.want(etcd_version="3.5.37-0")
    world.backups = (NOW,)
    world.inputs = (Rehearsal("skip"),)
    for node in world.nodes.values():
        node.images = frozenset({node.image, node.member.settings.etcd_image})
    return Ground(monkeypatch, world)


@pytest.mark.costly
def test_every_member_is_changed_with_the_leader_last(ground: Ground) -> None:
    assert told(ground.apply()) == [
        ("1/upgrade-member", DONE),
        ("3/upgrade-member", DONE),
        ("2/move-leader", DONE),
        ("2/upgrade-member", DONE),
    ]


@pytest.mark.costly
def test_a_member_that_does_not_come_up_is_put_back_and_nothing_else_is_begun(ground: Ground) -> None:
    ground.world.broken = {("master-3", ground.world[3].member.settings.etcd_image)}
    applied = ground.apply()
    assert told(applied) == [
        ("1/upgrade-member", DONE),
        ("3/upgrade-member", FAILED),
        ("3/roll-back-member", DONE),
        ("2/move-leader", SKIPPED),
        ("2/upgrade-member", SKIPPED),
    ]
    assert applied.failed
    assert applied.steps[1].error == Mentions("master-3", "not answer", "found none", without=["rolled", "roll"])
    assert applied.steps[1].log == ["the last words"]
    assert ground.world.running == ground.world.names
    assert (ground.world[2].version, ground.world[3].version) == ("3.5.30", "3.5.30")


@pytest.mark.costly
def test_one_that_was_begun_before_is_put_back_as_well(ground: Ground) -> None:
    ground.world.broken = {("master-1", ground.world[1].member.settings.etcd_image)}
    ground.world.write(ground.world[1])
    ground.world.crash(ground.world[1])
    assert told(ground.apply())[:3] == [
        ("1/finish-upgrade", FAILED),
        ("1/roll-back-member", DONE),
        ("3/upgrade-member", SKIPPED),
    ]


@pytest.mark.costly
def test_if_no_rollback_is_possible_the_error_shows_why(ground: Ground) -> None:
    ground.world.broken = {("master-3", ground.world[3].member.settings.etcd_image)}

    def forget() -> None:
        ground.world[3].former = None

    ground.after["master-3/upgrade-member"] = forget
    applied = ground.apply()
    assert "3/roll-back-member" not in dict(told(applied))
    assert applied.steps[1].error == Mentions("master-3", "not answer", "found none", "not rolled")


def test_a_member_that_was_not_touched_is_not_put_back(ground: Ground) -> None:
    """What lies beside the manifest is of an earlier upgrade."""
    ground.faults["master-1/upgrade-member"] = CommandFailed("push failed", host="master-1", found="no space")
    ground.world[1].former = "kind: Pod"
    applied = ground.apply()
    assert applied.steps[0].started_at is not None
    assert applied.steps[0].seconds > 0
    assert applied.steps[0].error == Mentions(
        "master-1", "push failed: no space", "nothing to roll back", "/etc/kubernetes/manifests/etcd.yaml"
    )
    assert ground.world.running == ground.world.names


@pytest.mark.costly
def test_a_manifest_that_somebody_edits_during_the_upgrade_is_not_overwritten(ground: Ground) -> None:
    """The plan did not show that the edit would be lost."""
    ground.after["master-1/upgrade-member"] = lambda: differ(ground.world[3])
    applied = ground.apply()
    assert told(applied)[:2] == [("1/upgrade-member", DONE), ("3/upgrade-member", FAILED)]
    assert applied.steps[1].error == Mentions("master-3", "edited", "same command", without=["rolled", "roll"])
    assert told(ground.apply())[0] == ("3/upgrade-member", DONE)


@pytest.mark.costly
def test_a_member_that_comes_up_while_it_is_given_up_is_left(ground: Ground) -> None:
    world = ground.world
    world.broken = {("master-1", world[1].member.settings.etcd_image)}

    def late() -> None:
        raise StepFailed("the member does not answer", host="master-1", expected="a read", found="none")

    def come_up() -> None:
        world.broken = set()
        world.settle()
        late()

    ground.after["master-1/upgrade-member"] = come_up
    applied = ground.apply()
    assert told(applied)[:2] == [("1/upgrade-member", FAILED), ("3/upgrade-member", SKIPPED)]
    assert applied.steps[0].error == Mentions("not rolled back", "now answers", "same command")


def test_a_rollback_that_fails_is_reported_with_the_log(ground: Ground) -> None:
    ground.world.broken = {("master-1", ground.world[1].member.settings.etcd_image)}
    ground.faults["master-1/roll-back-member"] = StepFailed("it does not come up either", host="master-1")
    applied = ground.apply()
    assert told(applied)[:2] == [("1/upgrade-member", FAILED), ("1/roll-back-member", FAILED)]
    assert applied.steps[1].log == ["the last words"]


def test_nothing_is_put_back_without_the_locks(ground: Ground) -> None:
    ground.world.broken = {("master-1", ground.world[1].member.settings.etcd_image)}

    def lose() -> None:
        ground.lost = "the lease is gone"

    ground.after["master-1/upgrade-member"] = lose
    assert told(ground.apply())[:2] == [("1/upgrade-member", FAILED), ("3/upgrade-member", SKIPPED)]


@pytest.mark.costly
def test_a_member_that_has_come_to_lead_hands_that_over_first(ground: Ground) -> None:
    def elect() -> None:
        ground.world.leads = "master-3"

    ground.after["master-1/upgrade-member"] = elect
    assert told(ground.apply()) == [
        ("1/upgrade-member", DONE),
        ("3/move-leader", DONE),
        ("3/upgrade-member", DONE),
        ("2/move-leader", DONE),
        ("2/upgrade-member", DONE),
    ]


def test_a_leader_that_cannot_hand_over_is_not_stopped(ground: Ground) -> None:
    def elect() -> None:
        ground.world.leads = "master-3"

    ground.after["master-1/upgrade-member"] = elect
    ground.faults["master-3/move-leader"] = EtcdError("no other voter", host="master-3")
    assert told(ground.apply())[1:3] == [("3/move-leader", FAILED), ("3/upgrade-member", SKIPPED)]
    assert ground.world.running == ground.world.names
    assert ground.world[3].version == "3.5.30"


class Operator:
    """Answers what is asked."""

    def __init__(self, *answers: bool) -> None:
        self.answers = list(answers)
        self.asked: list[str] = []

    def __call__(self, question: str) -> bool:
        self.asked.append(question)
        return self.answers.pop(0)


@pytest.mark.costly
def test_the_operator_is_asked_between_members(ground: Ground) -> None:
    operator = Operator(True, True)
    assert not ground.apply(operator).stopped
    margin = Margin(2, 3)
    assert operator.asked == [
        Mentions("example", "master-3", "3.5.37-0", "follower", margin),
        Mentions("example", "master-2", "3.5.37-0", "leader", margin),
    ]


@pytest.mark.costly
@pytest.mark.parametrize("yes", [0, 1])
def test_a_no_ends_the_run_between_two_members(ground: Ground, yes: int) -> None:
    applied = ground.apply(Operator(*[True] * yes, False))
    assert applied.stopped
    assert not applied.failed
    assert [status for _, status in told(applied)] == [DONE] * (1 + yes) + [SKIPPED] * (3 - yes)
    assert ground.world.leads == "master-2", "nor is leadership moved"
    assert ground.apply(Operator(*[True] * 2)).steps[-1].status is DONE, "the same command goes on"


def test_a_member_that_is_seen_through_counts_as_one(ground: Ground) -> None:
    ground.world.write(ground.world[1])
    operator = Operator(False)
    assert told(ground.apply(operator))[:2] == [("1/finish-upgrade", DONE), ("3/upgrade-member", SKIPPED)]
    assert operator.asked[0].startswith("example: next master-3: ")


def test_locks_that_are_lost_while_the_operator_thinks_end_the_run(ground: Ground) -> None:
    def think(_: str) -> bool:
        ground.lost = "the lease is gone"
        return True

    applied = ground.apply(think)
    assert told(applied)[:2] == [("1/upgrade-member", DONE), ("3/upgrade-member", FAILED)]
    assert applied.steps[1].error == Mentions("another operator", "the lease is gone")


# Stages


def look(
    monkeypatch: pytest.MonkeyPatch, world: World, overrides: dict[str, str] | None = None, **data: Any
) -> Situation:
    """Return the first look of a run; the controller's folder is empty."""
    monkeypatch.setattr(reading, "observe", lambda *_, **__: world.observe())
    monkeypatch.setattr("nornir_etcd.engine.consequences.observe_history", lambda *_: ([], []))
    nr = nornir(**data)
    options = RunOptions(overrides=overrides)
    run = RunContext(UPGRADE.name, options, world.names, False, templates(), Selection(), {}, changes_hosts=True)
    (cluster,), _ = clusters_in(nr.inventory, overrides)
    return reading.read_cluster(UPGRADE, nr, cluster, run, Fact.HOST | Fact.DEEP)


@pytest.fixture
def folder(tmp_path: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """A controller that has nothing."""
    monkeypatch.chdir(tmp_path)


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
def test_a_long_path_advances_one_stage_per_run(monkeypatch: pytest.MonkeyPatch) -> None:
    world = deployed(etcd_version="3.4.35-0")
    found = look(monkeypatch, world, {"etcd_version": "3.6.14-0"})
    assert [member.settings.etcd_version for member in found.cluster.members] == ["3.5.37-0"] * 3
    assert all("ikubeops/etcd:3.5.37-0" in text for text in found.desired.definitions.values())
    assert found.notes == (Mentions("stage 1 of 2", "3.4.35 -> 3.5.37 -> 3.6.14", "same command"),)
    assert reading.read_again(UPGRADE, found, Fact.HOST | Fact.DEEP).notes == found.notes, (
        "the second look, with the locks, is at the stage"
    )


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
def test_the_step_that_kubeadm_takes_to_3_7_is_refused_with_the_right_releases(monkeypatch: pytest.MonkeyPatch) -> None:
    found = look(monkeypatch, deployed(etcd_version="3.6.8-0"), {"etcd_version": "3.7.0-0"})
    planned, _ = changes.ChangeRunner(UPGRADE, UPGRADE.plans).make_plan(found)
    assert planned.steps == ()
    told = " ".join(as_lines(planned.refusals))
    assert "upgrade to 3.6.18 or later first" in told
    assert "choose 3.7.5 or later" in told


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
@pytest.mark.parametrize("version", ["3.5.37-0", "3.5.16-0"])
def test_one_minor_is_not_a_long_path(monkeypatch: pytest.MonkeyPatch, version: str) -> None:
    found = look(monkeypatch, deployed(etcd_version=version), etcd_version="3.5.37-0")
    assert (found.cluster.members[0].settings.etcd_version, found.notes) == ("3.5.37-0", ())


@pytest.mark.usefixtures("folder")
def test_a_stage_that_was_interrupted_is_resumed(monkeypatch: pytest.MonkeyPatch) -> None:
    world = deployed(etcd_version="3.4.35-0")
    world.want(etcd_version="3.5.37-0")
    for node in world.nodes.values():
        node.images = frozenset({node.image, node.member.settings.etcd_image})
    world.write(world[1])
    world.settle()
    found = look(monkeypatch, world, {"etcd_version": "3.6.14-0"})
    assert found.cluster.members[0].settings.etcd_version == "3.5.37-0"


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
def test_what_hangs_on_the_version_is_that_of_the_stage(monkeypatch: pytest.MonkeyPatch) -> None:
    image = "{{ registry }}/for-{{ etcd_version }}/etcd:{{ etcd_version }}"
    found = look(monkeypatch, deployed(etcd_version="3.4.35-0"), {"etcd_version": "3.6.14-0"}, etcd_image=image)
    assert found.cluster.members[0].settings.etcd_image == "registry.ikubeops.local/for-3.5.37-0/etcd:3.5.37-0"


@pytest.mark.usefixtures("folder")
def test_a_stage_that_the_inventory_does_not_allow_is_refused_with_its_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    """An image that is written out names the last stage alone."""
    image = {"etcd_image": "registry.ikubeops.local/ikubeops/etcd:3.6.14-0", "etcd_version": "3.6.14-0"}
    found = look(monkeypatch, deployed(etcd_version="3.4.35-0"), **image)
    planned, _ = changes.ChangeRunner(UPGRADE, UPGRADE.plans).make_plan(found)
    assert planned.steps == ()
    said = [line for line in as_lines(planned.refusals) if line.startswith("example: upgrade stage 3.5.37-0: ")]
    assert len(said) == 1
    assert "etcd_image: expected the tag 3.5.37-0" in said[0]


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
def test_a_version_that_all_members_run_is_to_be_set_in_the_inventory_as_well(monkeypatch: pytest.MonkeyPatch) -> None:
    expected = Mentions("etcd_version", "3.5.37-0", "inventory")
    named = {"etcd_version": "3.5.37-0"}
    unchecked = UPGRADE._replace(checks=())
    world = deployed(etcd_version="3.5.37-0")
    for inventory, shown in (({}, True), ({"etcd_version": "3.5.30-0"}, True), (named, False)):
        seen = look(monkeypatch, world, named, **inventory)
        assert (expected in cluster_report(unchecked, ClusterProgress(seen)).notes) == shown
    world[1].version = "3.5.30"
    assert expected not in cluster_report(unchecked, ClusterProgress(look(monkeypatch, world, named))).notes, (
        "the upgrade is not complete"
    )


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
@pytest.mark.parametrize("upgraded", [0, 1, 2, 3])
def test_members_that_an_upgrade_has_not_reached_are_held_to_their_own_release(
    monkeypatch: pytest.MonkeyPatch, upgraded: int
) -> None:
    world = deployed(etcd_version="3.5.30-0")
    world.want(etcd_version="3.5.37-0")
    for number, node in enumerate(world.nodes.values()):
        node.images = frozenset({node.image, node.member.settings.etcd_image})
        if number < upgraded:
            world.write(node)
            world.settle()
    facts = look(monkeypatch, world, {"etcd_version": "3.5.37-0"}).evidence
    findings = [finding for check in UPGRADE.checks for finding in check(facts)]
    codes = {one.code for one in findings if one.severity in (Severity.WARNING, Severity.CRITICAL)}
    assert not codes & {"manifest.drift", "flags.unequal", "member.version", "container.image", "image.digest"}
    assert ("version.skew" in codes) == (upgraded in (1, 2))


# The whole run on one cluster


@pytest.fixture
def run_whole(ground: Ground, monkeypatch: pytest.MonkeyPatch) -> Callable[..., ClusterReport]:
    """Return a function that upgrades the cluster in memory, with locks and a controller's folder that are fakes."""
    store = SimpleNamespace(read=lambda: ground.world.store, controller_files=lambda _: {})
    for module in (reading, outcome):
        monkeypatch.setattr(module, "store_of", lambda _: store)
    monkeypatch.setattr(reading, "observe", ground.observe)
    monkeypatch.setattr("nornir_etcd.engine.consequences.observe_history", lambda *_: ([], []))
    monkeypatch.setattr(situation, "named_ca", lambda *_: None)
    monkeypatch.setattr(
        locking, "cluster_locks", lambda *_, **__: nullcontext(ClusterLocks(hosts={}, etcd=None, notes=("a note",)))
    )
    monkeypatch.setitem(steps.FUNCTIONS, Action.SAVE_BACKUP, lambda task, **_: Result(task.host))

    def run(**expected: Any) -> ClusterReport:
        nr = nornir(etcd_version="3.5.37-0")
        ground.world.inputs = ()
        (cluster,), _ = clusters_in(nr.inventory)
        dry_run = expected.get("dry_run", False)
        names = ground.world.names
        common = RunContext(
            UPGRADE.name, RunOptions(**expected), names, dry_run, templates(), Selection(), {}, changes_hosts=True
        )
        return one_cluster.run_cluster(UPGRADE, nr, cluster, common)

    return run


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
def test_a_run_observes_and_plans_again_with_the_locks_then_applies_and_verifies(
    run_whole: Callable[..., ClusterReport],
) -> None:
    events: list[Event] = []
    report = run_whole(events=events.append)
    assert (report.outcome, report.refusals, report.notes[0]) == ("changed", [], "a note")
    assert [step.id for step in report.plan if step.action == "upgrade-member"] == [
        f"master-{number}/upgrade-member" for number in (1, 3, 2)
    ]
    boundaries = [one.event for one in events if one.event in {"observed", "planned", "locked", "verified"}]
    assert boundaries[:5] == ["observed", "planned", "locked", "observed", "planned"]
    assert boundaries[-2:] == ["observed", "verified"]
    (_, planned) = [one.steps for one in events if one.event == "planned"]
    assert list(planned) == [one.step for one in events if one.event == "step-finished"]


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
def test_a_dry_run_plans_and_changes_nothing(run_whole: Callable[..., ClusterReport], ground: Ground) -> None:
    report = run_whole(dry_run=True)
    assert report.outcome == "planned"
    assert {step.status for step in report.plan} == {"planned"}
    assert {node.version for node in ground.world.nodes.values()} == {"3.5.30"}


@pytest.mark.costly
@pytest.mark.usefixtures("folder")
def test_nothing_is_changed_without_the_locks(
    run_whole: Callable[..., ClusterReport], monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise LocksRefused("example: another run has the locks")

    monkeypatch.setattr(locking, "cluster_locks", refuse)
    report = run_whole()
    assert (report.outcome, report.plan) == ("refused", [])
    assert report.refusals == ["example: another run has the locks"]

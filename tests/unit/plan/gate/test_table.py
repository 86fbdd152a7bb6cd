"""Every action, in every danger. The rows are the list of actions, so a new one is covered without being named here."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING
from unittest.mock import patch

import pytest

from nornir_etcd.apply import gate, waves
from nornir_etcd.apply.steps import ApplyContext, step_report
from nornir_etcd.apply.stops import run_to_end
from nornir_etcd.engine.context import never_interrupted
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.gate.apiservers import api_refusal
from nornir_etcd.plan.gate.dangers import DANGERS
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.steps import gate_plan
from nornir_etcd.plan.safe_to_stop import evaluate_stop
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.model import StepStatus
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW
from tests.unit.commands import DEPLOY, desired_by
from tests.unit.in_one_part import in_one_part
from tests.unit.plan.gate.situations import FOLLOWER, LEADER, OTHER, SITUATIONS, cluster, observed, with_probe

if TYPE_CHECKING:
    from nornir_etcd.apply.applied import Applied
    from nornir_etcd.model.observation import ClusterObservation
    from tests.unit.builders import World

DISTURBING = [action for action in Action if action.disturbance]
UNDISTURBING = {
    Action.PUT_MANIFEST_BACK: "the member is already stopped",
    Action.FINISH_DEFRAGMENTATION: "it only starts the member",
    Action.START_LEARNER: "a learner has no vote",
    Action.ADD_LEARNER: "a learner has no vote",
    Action.PROMOTE_MEMBER: "etcd only promotes a learner that has caught up",
    Action.KEEP_FORMER_DATA: "it renames data that is not in use",
    Action.SETTLE_DATA: "it renames data that is not in use",
    Action.DISARM_ALARM: "an RPC that blocks nothing",
    Action.DISARM_NOSPACE: "an RPC that blocks nothing",
    Action.COMPACT: "etcd compacts in batches, and serves in between",
}
"""Why an action that touches a member does not disturb it."""


@cache
def made(name: str) -> tuple[World, ClusterObservation]:
    world = cluster()
    return world, SITUATIONS[name].make(world)


@cache
def healthy(size: int) -> ClusterObservation:
    return observed(cluster(size))


def step_of(action: Action, host: str = "") -> Step:
    """Return a step as a careless planner would make it: not even marked as disruptive."""
    return Step(host or (FOLLOWER if action.disturbance == "take-over" else LEADER), action, "a reason")


def refusal(step: Step, world: World, seen: ClusterObservation) -> str:
    """Run a step that was planned for a healthy cluster, which now looks like this. Return why it was not begun."""
    begun: list[Step] = []

    def on_hosts(_: ApplyContext, wave: list[Step], __: object, applied: Applied) -> None:
        begun.extend(wave)
        applied.steps += [step_report(each, status=StepStatus.DONE) for each in wave]

    desired = desired_by(DEPLOY, world.cluster, world.expected, world.names, NOW)
    context = ApplyContext(None, desired, Announcer(None, "any"), lambda: "", never_interrupted)  # type: ignore[arg-type]  # no host is reached
    with (
        patch.object(gate, "observe_for_gate", lambda *_, **__: seen),
        patch.object(waves, "run_host_steps", on_hosts),
        patch.object(waves, "run_in_parts", in_one_part(on_hosts)),
        patch.object(gate, "run_host_steps", on_hosts),
        patch.object(gate, "await_apiservers", lambda *_: seen),
        patch.object(gate, "step_refusal", lambda *_: ""),  # maintenance can wait, so it asks for more than the gate
    ):
        (report,) = run_to_end(waves.apply_in_turns(context, Plan(((step,),)), healthy(len(world.nodes)))).steps
    assert (step in begun) == (not report.error)
    return report.error


def test_every_danger_has_a_situation() -> None:
    assert {danger.find for danger in DANGERS} == {situation.danger for situation in SITUATIONS.values()} - {None}


def test_every_action_that_touches_a_member_asks_the_gate_or_has_a_reason() -> None:
    touching = {action for action in Action if action.touches in {"manifest", "data", "membership", "running"}}
    assert {action for action in touching if action.effect == "none"} == set(UNDISTURBING)


@pytest.mark.parametrize("name", SITUATIONS)
@pytest.mark.parametrize("action", DISTURBING)
def test_a_step_begins_exactly_if_the_danger_does_not_concern_it(action: Action, name: str) -> None:
    situation = SITUATIONS[name]
    step = step_of(action)
    line = refusal(step, *made(name))
    # This is the only restart that writes no definition.
    needs_files = (action, name) == (Action.RESTART_MEMBER, "it has lost its manifest")
    assert bool(line) == (action.disturbance in situation.forbids.split() or needs_files), line
    if line:
        assert line.startswith(f"{step.host}: ")
        assert line == situation.reason
        assert "\n" not in line


@pytest.mark.parametrize("name", SITUATIONS)
def test_a_plan_is_refused_as_a_whole_for_the_same_dangers(name: str) -> None:
    world, seen = made(name)
    for action in DISTURBING:
        step = step_of(action)
        planned = gate_plan(Plan(((step,),)), cluster_state(world.cluster, seen), world.expected, accept_downtime=False)
        desired = desired_by(DEPLOY, world.cluster, world.expected, world.names, NOW)
        if stops_api := api_refusal(planned, desired, cluster_state(world.cluster, seen)):
            planned = Plan(refusals=(stops_api,))
        line = "" if name == "their link cannot be seen" else refusal(step, world, seen)  # read again at its turn
        assert (as_lines(planned.refusals), planned.steps) == (((line,), ()) if line else ((), (step,)))


@pytest.mark.parametrize("name", SITUATIONS)
def test_a_machine_may_stop_exactly_if_the_danger_does_not_concern_it(name: str) -> None:
    situation = SITUATIONS[name]
    (world, seen) = made(name)
    question = Question("machine", cluster_state(world.cluster, seen), LEADER)
    safe, reason = evaluate_stop(question, accept_unknown=False)
    assert bool(safe) == ("machine" not in situation.forbids.split()), reason
    assert safe or reason == situation.reason
    accepted = evaluate_stop(question, accept_unknown=True)
    if reason.endswith(" to accept that"):
        assert (safe, accepted.safe) == (None, True)
        assert " not checked" in accepted.reason
    else:
        assert accepted == (safe, reason)


@pytest.mark.parametrize("action", [action for action in DISTURBING if action.disturbance != "take-over"])
def test_a_member_that_is_down_may_be_repaired_or_removed_beside_any_other_danger(action: Action) -> None:
    world = cluster(5)
    world[5].up = False
    world.alarms = made("another one is corrupt")[0].alarms
    seen = with_probe(world, observed(world), OTHER, FOLLOWER, "silent")
    assert refusal(step_of(action, "master-5"), world, seen) == ""


@pytest.mark.parametrize("action", [action for action in DISTURBING if action.disturbance != "take-over"])
def test_one_of_two_members_that_do_not_reach_each_other_may_go(action: Action) -> None:
    assert refusal(step_of(action, FOLLOWER), *made("a firewall between the followers")) == ""


@pytest.mark.parametrize("action", [action for action in Action if action.effect == "replace-cluster"])
def test_a_restore_does_not_ask_the_gate(action: Action) -> None:
    assert refusal(step_of(action), *made("no read is answered")) == ""

"""Carries out a plan's waves in order. Before a wave disturbs a member, the gate must allow it on a new observation.

If a step fails, it is undone if that is safe; otherwise the step's error explains why not.
"""

from collections.abc import Generator, Sequence
from itertools import takewhile

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.gate import (
    AGAIN,
    Trials,
    apiserver_away,
    blocked,
    needs_new_observation,
    observe_again,
    observe_and_try,
    pass_gate,
)
from nornir_etcd.apply.steps import Context, on_controller, on_hosts, step_report
from nornir_etcd.apply.turns import Turn, between, changes_member, finished, whose_turn
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.recovery import Recovery
from nornir_etcd.plan.data.restore import EXCHANGE
from nornir_etcd.plan.data.restore import undo_restore as former_state
from nornir_etcd.plan.deployment import moves
from nornir_etcd.plan.deployment.images import image_digests
from nornir_etcd.plan.members.planner import Removal, withdrawal
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.plan.upgrade.rollback import undo_definition
from nornir_etcd.report.model import StepStatus
from nornir_etcd.report.refusal import refusal_report
from nornir_etcd.util.threads import ThreadPool

JOINS = (Action.START_LEARNER, Action.PROMOTE_MEMBER)
"""If one of these steps fails, the learner is removed again."""


def apply_in_turns(context: Context, plan: Plan, observation: ClusterObservation) -> Generator[Turn, None, Applied]:
    """Carry out the waves in order, up to the plan's horizon, and stop at the first failure.

    It yields before and after each member's turn, where a runbook can run its own tasks.

    Args:
        context: the run on its cluster.
        plan: the plan, without refusals.
        observation: the observation that the plan is based on.
    """
    applied = Applied(images=image_digests(cluster_state(context.cluster, observation)))
    numbers = range(len(plan.waves))
    if first := _before_first_start(plan):
        (pull,) = (number for number in first if plan.waves[number][0].action is Action.PULL_IMAGE)
        others = [number for number in first if number != pull]
        pulled = Applied()
        with ThreadPool(max_workers=1, thread_name_prefix="pull") as pool:
            pulling = pool.submit(finished, _in_order(context, plan, [pull], observation, pulled))
            finished(_in_order(context, plan, others, observation, applied))
        pulling.result()
        position = sum(map(len, plan.waves[:pull]))
        applied.steps[position:position] = pulled.steps
        applied.images |= pulled.images
        applied.stopped |= pulled.stopped
    yield from _in_order(context, plan, numbers[len(first) :], observation, applied)
    return applied


def _before_first_start(plan: Plan) -> range:
    """Return the waves that give new hosts image, certificates and files, if the plan begins with all of these.

    No member runs there yet, and only its start needs the image. So it is pulled beside the others.
    """
    actions = [wave[0].action for wave in plan.waves[: plan.horizon]]
    issuing = len(list(takewhile(lambda action: action.touches == "controller", actions)))
    return range(issuing + 2 if actions[issuing : issuing + 2] == [Action.PULL_IMAGE, Action.PREPARE_MEMBER] else 0)


def _in_order(
    context: Context, plan: Plan, numbers: Sequence[int], observation: ClusterObservation, applied: Applied
) -> Generator[Turn, None, None]:
    """Carry out the waves with these numbers."""
    changed_hosts: set[str] = set()
    turn = ""
    for number in numbers:
        wave = plan.waves[number]
        if number == plan.horizon and not applied.has_ended:  # later waves are planned again
            break
        host = whose_turn(context.cluster, wave)
        if host != turn:
            yield from between(turn, "", applied)
            turn = ""
        hosts = {step.host for step in wave if changes_member(step)}
        if context.pause is not None and not applied.has_ended and changed_hosts and hosts - changed_hosts:
            applied.stopped = not context.pause(_question(context, plan, wave))
        if not applied.has_ended and not context.interrupted():
            yield from between(turn, host, applied)
            turn = host
        if context.interrupted() and not any(step.action in EXCHANGE for step in applied.steps):  # no member runs then
            applied.stopped = True
        if applied.has_ended:
            _not_started(context, wave, applied, StepStatus.SKIPPED)
            continue
        changed_hosts |= hosts
        context.announce("wave-started")
        observation = _run_wave(context, wave, observation, applied)
    yield from between(turn, "", applied)


def _run_wave(
    context: Context, wave: Sequence[Step], observation: ClusterObservation, applied: Applied
) -> ClusterObservation:
    """Carry out a wave if nothing prevents it; return the latest observation."""
    if refusal := apiserver_away(context, wave[0]) or blocked(context, wave, applied):
        _not_started(context, wave, applied, StepStatus.FAILED, refusal)
        return observation
    trials: Trials = {}
    if needs_new_observation(wave, observation):
        observation, trials = observe_and_try(context, wave, observation)
    if refusal := pass_gate(context, wave, observation, trials, applied):
        _not_started(context, wave, applied, StepStatus.FAILED, refusal)
        return observation
    if applied.failed:  # leadership could not be transferred, so the leader is not stopped
        _not_started(context, wave, applied, StepStatus.SKIPPED)
    elif wave[0].host:
        on_hosts(context, wave, observation, applied)
        if applied.failed and wave[0].action in EXCHANGE:
            _restore_former_state(context, applied, observation)
        elif applied.failed:
            take_back(context, wave[0], applied)
    else:
        for step in wave:
            on_controller(context, step, observation, applied)
    context.announce("wave-finished")
    return observation


def _question(context: Context, plan: Plan, wave: Sequence[Step]) -> str:
    """Return the question for the operator. It names the restart, not the transfer of leadership before it."""
    host = wave[0].host
    restart = next((step for step in plan.steps if step.host == host and step.disruptive), wave[0])
    return f"{context.cluster.name}: next {host}: {restart.reason}" + (f"; {restart.margin}" if restart.margin else "")


def _not_started(
    context: Context, wave: Sequence[Step], applied: Applied, status: StepStatus, refusal: Refusal | None = None
) -> None:
    fields = refusal_report(refusal, context.cluster.name) if refusal else None
    for step in wave:
        applied.steps.append(step_report(step, status=status, error=str(refusal or ""), refusal=fields))
        context.announce("step-finished", host=step.host, step=step.id, status=status.value)


def take_back(context: Context, failed: Step, applied: Applied) -> None:
    """Roll back a member that did not start with a new manifest, or remove a learner that could not become a voter."""
    rolls_back = _can_roll_back(failed)
    if not rolls_back and failed.action not in JOINS:
        return
    if lost := context.lost():
        undone = "rolled back" if rolls_back else "removed again"
        reason = f"not {undone}, since another operator may be changing the cluster: {lost}; {AGAIN}"
    else:
        reason = undo(context, failed, applied)
    if reason:
        applied.add_details(reason)


def _restore_former_state(context: Context, applied: Applied, before: ClusterObservation) -> None:
    """After a failed restore, put the former state back on all hosts. If that is not safe, the error says so.

    Args:
        context: the run on its cluster.
        applied: what the run has done; new steps are added to it.
        before: the observation from before the restore.
    """
    failed = len(applied.steps) - 1
    observation, state = observe_again(context)
    lost_hosts = context.desired.get(Recovery, default=Recovery()).lost
    unread = [
        member.name for member in state.members if member.host.error is not None and member.name not in lost_hosts
    ]
    if reason := context.lost() or (f"{', '.join(unread)} cannot be read" if unread else ""):
        applied.add_details(f"the former state was not put back: {reason}; {AGAIN}")
        return
    was_live = cluster_state(context.cluster, before).life == "live"
    outcome = "the former state was put back on all hosts"
    for wave in former_state(state, lived=was_live):
        on_hosts(context, wave, observation, applied)
        if any(step.status is StepStatus.FAILED for step in applied.steps[-len(wave) :]):
            outcome = f"the former state could not be put back; {AGAIN}"
            break
    applied.add_details(outcome, failed)


def _can_roll_back(failed: Step) -> bool:
    """Whether a step has replaced a manifest, or continues after one was replaced."""
    if failed.action in {Action.REPLACE_MANIFEST, Action.START_MEMBER}:
        return not failed.creates_definition
    return failed.action in {Action.MOVE_MEMBER, Action.UPGRADE_MEMBER, Action.FINISH_UPGRADE, Action.PUT_MANIFEST_BACK}


def undo(context: Context, failed: Step, applied: Applied) -> str:
    """Roll back a member that did not start, or remove a learner that cannot become a voter.

    Args:
        context: the run on its cluster.
        failed: the step that failed or was refused: a start with a new manifest, or part of a join.
        applied: what the run has done; new steps are added to it.

    Returns:
        Why nothing was undone, in one line; empty if it was.
    """
    rolls_back = _can_roll_back(failed)
    observation, state = observe_again(context, deep=rolls_back)
    steps: Step | tuple[Step, ...] | str
    if failed.action is Action.MOVE_MEMBER:
        steps = moves.undo_move(state, failed.host)
    elif rolls_back:
        steps = undo_definition(state, context.desired.definitions, failed.host)
    else:
        steps = withdrawal(state, failed)
    if isinstance(steps, str):
        return steps
    # The data may show why it failed. Only removed members are purged.
    context = context._replace(desired=context.desired.with_inputs(Removal(purge=False)))
    for step in steps if isinstance(steps, tuple) else (steps,):
        on_hosts(context, [step], observation, applied)
        if applied.steps[-1].status is StepStatus.FAILED:
            break  # without the learner, its data would belong to no member, and no run would change it
    return ""

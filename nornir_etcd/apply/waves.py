"""Carries out the waves of a plan in order, and rolls back a step that fails.

A wave is a group of steps that may run in parallel. The plan was safe when it was made, but the cluster may have
changed by the time a wave is due, and any step may fail halfway.

These invariants hold:

- Before a wave disturbs a member that serves clients, the gate must allow it on a new observation.
- After a step has failed or was refused, all later waves are reported as skipped.
- After a runbook has skipped a member, only the turns of the other members still run.
- A failed start, join or restore is rolled back if that is safe. Otherwise the step's error explains why it is not.
- A signal stops the run between two waves. But a restore, recovery or retirement that has begun to stop members, or
  continues an unfinished one, runs to its end: the cluster does not serve in between.

For example, a plan gives the members a, b and c a new manifest, and b does not start with it:

    a  replace the manifest   done
    b  replace the manifest   failed
    b  roll back              done      (this step was not in the plan)
    c  replace the manifest   skipped

Only one member was down at a time. Member a keeps its new manifest, and the next run plans from that state.

A plan may have a horizon: the index of the first wave that is only a forecast. This module stops there, and the caller
observes and plans again.
"""

from collections.abc import Generator, Sequence
from functools import partial
from itertools import takewhile

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.gate import (
    RERUN_REMEDY,
    Trials,
    lock_or_image_refusal,
    needs_new_observation,
    observe_again,
    observe_and_try_starts,
    pass_gate,
)
from nornir_etcd.apply.steps import ApplyContext, run_controller_step, run_host_steps, run_in_parts, step_report
from nornir_etcd.apply.stops import Stop, run_to_end
from nornir_etcd.apply.trial_start.first import first_start_refusal
from nornir_etcd.apply.turns import changes_member, turn_host
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.disks import with_stored_version
from nornir_etcd.plan.actions import DEFRAGMENTS, Action
from nornir_etcd.plan.data.disks import Recovery
from nornir_etcd.plan.data.exchange import ACTIONS_WITH_ROLLBACK, restart_waves, return_waves
from nornir_etcd.plan.data.progress import interrupted_hosts, unfinished_replacement
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.deployment import moves
from nornir_etcd.plan.deployment.images import image_digests
from nornir_etcd.plan.member_data import suspects
from nornir_etcd.plan.members.planner import Removal, undo_join
from nornir_etcd.plan.step import Plan, Step, Waves
from nornir_etcd.plan.upgrade.rollback import undo_definition
from nornir_etcd.report.model import StepStatus
from nornir_etcd.report.refusal import refusal_report
from nornir_etcd.util.threads import ThreadPool

ROLLBACK_STAGES = 3
"""The stages in which a restore is undone: the new members stop, the old data returns, and the old members start."""
JOIN_ACTIONS = (Action.START_LEARNER, Action.PROMOTE_MEMBER)
"""The actions of a join after whose failure the learner is removed again."""
_RESTORE_ACTIONS = (
    *ACTIONS_WITH_ROLLBACK,
    Action.SETTLE_DATA,
    Action.RETURN_DATA,
    Action.PUT_BACK,
    Action.START_APISERVER,
    Action.KEEP_FORMER_DATA,
)
"""The actions that stop a cluster for a restore or recovery, or bring it back afterwards."""


def apply_in_turns(
    context: ApplyContext, plan: Plan, observation: ClusterObservation, *, must_finish: bool = False
) -> Generator[Stop, None, Applied]:
    """Carry out the waves in order, up to the plan's horizon, and stop at the first failure.

    It yields before each wave and at the end of each member's turn, where a runbook can run its own tasks.

    Args:
        context: the run on its cluster.
        plan: the plan, without refusals.
        observation: the observation that the plan is based on.
        must_finish: whether an earlier plan of the run has begun a restore or recovery.
    """
    applied = Applied(images=image_digests(cluster_state(context.cluster, observation)), must_finish=must_finish)
    indexes = range(len(plan.waves))
    preparation = range(0) if context.is_stepwise else _preparation_waves(plan)
    if preparation:
        (pull_index,) = (index for index in preparation if plan.waves[index][0].action is Action.PULL_IMAGE)
        other_indexes = [index for index in preparation if index != pull_index]
        pull_outcome = Applied(must_finish=must_finish)
        with ThreadPool(max_workers=1, thread_name_prefix="pull") as pool:
            pull_future = pool.submit(run_to_end, _run_waves(context, plan, [pull_index], observation, pull_outcome))
            run_to_end(_run_waves(context, plan, other_indexes, observation, applied))
        pull_future.result()
        position = sum(map(len, plan.waves[:pull_index]))
        applied.steps[position:position] = pull_outcome.steps
        applied.images |= pull_outcome.images
        applied.stopped |= pull_outcome.stopped
    yield from _run_waves(context, plan, indexes[len(preparation) :], observation, applied)
    return applied


def _preparation_waves(plan: Plan) -> range:
    """Return the indexes of the first waves, if they issue certificates, pull the image and prepare new hosts.

    No member runs on those hosts yet, and only its start needs the image. So the pull can run in parallel with the
    other waves in this range. The range is empty if the plan begins differently.
    """
    actions = [wave[0].action for wave in plan.waves[: plan.horizon]]
    issuing = len(list(takewhile(lambda action: action.touches == "controller", actions)))
    return range(issuing + 2 if actions[issuing : issuing + 2] == [Action.PULL_IMAGE, Action.PREPARE_MEMBER] else 0)


def _run_waves(
    context: ApplyContext, plan: Plan, indexes: Sequence[int], observation: ClusterObservation, applied: Applied
) -> Generator[Stop]:
    """Carry out the waves at these indexes of the plan, and yield the stops between them."""
    cluster = context.cluster
    changed_hosts: set[str] = set()
    turn = ""
    continues_restore = _continues_restore(context, cluster_state(cluster, observation))
    for index in indexes:
        wave = plan.waves[index]
        due = plan.waves[index:]
        is_forecast = plan.is_forecast(index)
        if is_forecast and not applied.leaves_out("", is_forecast=True):  # The later waves will be planned again.
            yield Stop(waves=due, applied=applied, ends_round=True, plans_again=True)
            return
        host = turn_host(cluster, wave)
        is_left_out = partial(applied.leaves_out, host, is_forecast=is_forecast)
        if not host or host != turn:
            yield Stop(waves=due, applied=applied)
        turn = host
        hosts = {step.host for step in wave if changes_member(step)}
        _stop_if_interrupted(context, applied)
        if context.pause is not None and not is_left_out() and changed_hosts and hosts - changed_hosts:
            is_declined = not context.pause(_pause_prompt(context, plan, wave))
            _stop_if_interrupted(context, applied)  # A signal ends the question, as if the answer were no.
            applied.stopped |= is_declined
        if host and not is_left_out():
            yield Stop(waves=due, turn=host, applied=applied)
        _stop_if_interrupted(context, applied)
        if is_left_out():
            _record_not_started(context, wave, applied, StepStatus.SKIPPED)
            continue
        changed_hosts |= hosts
        applied.must_finish |= continues_restore or wave[0].action in _RESTORE_ACTIONS
        context.announce("wave-started", status="must-finish" if applied.must_finish else "")
        observation = yield from _run_wave(context, due, observation, applied)
    yield Stop(applied=applied, ends_round=True, plans_again=plan.again)


def _continues_restore(context: ApplyContext, state: ClusterState) -> bool:
    """Return whether the command restores or recovers a cluster that an earlier restore or recovery has stopped."""
    return bool(interrupted_hosts(state)) and any(
        context.desired.find(kind) is not None for kind in (Restoration, Recovery)
    )


def _stop_if_interrupted(context: ApplyContext, applied: Applied) -> None:
    """Stop the run before the wave that is due, if a signal has asked for that and the run may stop."""
    if not applied.has_ended and not applied.must_finish and context.interrupted():
        applied.stopped = True


def _run_wave(
    context: ApplyContext, due: Waves, observation: ClusterObservation, applied: Applied
) -> Generator[Stop, None, ClusterObservation]:
    """Run the safety checks, carry out the first wave, and roll it back if it fails. Return the latest observation."""
    wave = due[0]
    if refusal := lock_or_image_refusal(context, wave, applied):
        _record_not_started(context, wave, applied, StepStatus.FAILED, refusal)
        return observation
    trials: Trials = {}
    if needs_new_observation(wave, observation):
        observation, trials = observe_and_try_starts(context, wave, observation)
    state = cluster_state(context.cluster, observation)
    refusal = pass_gate(context, wave, observation, trials, applied)
    if refusal := refusal or first_start_refusal(context.nr, wave, state, context.desired.definitions):
        _record_not_started(context, wave, applied, StepStatus.FAILED, refusal)
        return observation
    if applied.failed:  # The leadership could not be transferred, so the leader is not stopped.
        _record_not_started(context, wave, applied, StepStatus.SKIPPED)
    elif wave[0].host:
        _announce_restarts(context, wave, observation)
        for _ in run_in_parts(context, wave, observation, applied):
            yield Stop(waves=due[1:], turn=turn_host(context.cluster, wave), applied=applied, is_waiting=True)
        # A user's task may have failed between the parts, which is no reason to roll a member back.
        failed_hosts = {step.host for step in applied.steps[-len(wave) :] if step.status is StepStatus.FAILED}
        if failed_hosts and wave[0].action in ACTIONS_WITH_ROLLBACK:
            _roll_back_restore(context, applied, observation)
        elif failed_hosts:
            failed, *others = [step for step in wave if step.host in failed_hosts]
            roll_back_failed_step(context, failed, applied, others)
    else:
        for step in wave:
            run_controller_step(context, step, observation, applied)
    context.announce("wave-finished")
    return observation


def _announce_restarts(context: ApplyContext, wave: Sequence[Step], observation: ClusterObservation) -> None:
    hosts = [step.host for step in wave if step.action.disturbance in {"restart", "offline", "pause", "readdress"}]
    if hosts:
        state = cluster_state(context.cluster, observation)
        settings = context.cluster.member(hosts[0]).settings
        context.announce_restart(
            state, hosts, settings.etcd_maintenance_timeout if wave[0].action in DEFRAGMENTS else 0
        )


def _pause_prompt(context: ApplyContext, plan: Plan, wave: Sequence[Step]) -> str:
    """Return the prompt that asks whether to continue with the next member.

    The prompt describes the member's restart, even if the wave only transfers the leadership before that restart.
    """
    host = wave[0].host
    restart = next((step for step in plan.steps if step.host == host and step.disruptive), wave[0])
    return f"{context.cluster.name}: next {host}: {restart.reason}" + (f"; {restart.margin}" if restart.margin else "")


def _record_not_started(
    context: ApplyContext, wave: Sequence[Step], applied: Applied, status: StepStatus, refusal: Refusal | None = None
) -> None:
    fields = refusal_report(refusal, context.cluster.name) if refusal else None
    for step in wave:
        applied.steps.append(step_report(step, status=status, error=str(refusal or ""), refusal=fields))
        context.announce("step-finished", host=step.host, step=step.id, status=status.value)


def roll_back_failed_step(context: ApplyContext, failed: Step, applied: Applied, others: Sequence[Step] = ()) -> None:
    """Roll back a failed start or join, unless a lock may be lost. If that is not done, add why to the step's error.

    `others` are the further steps that have failed in the same wave.
    """
    rolls_back = _can_roll_back(failed)
    if not rolls_back and failed.action not in JOIN_ACTIONS:
        return
    failed_index = applied.failed_index
    # Removing a learner needs a quorum, and so a lease that can be renewed.
    if lost := _lost_for_repair(context) if rolls_back else context.lost():
        undone = "rolled back" if rolls_back else "removed again"
        reason = f"not {undone}, since another operator may be changing the cluster: {lost}; {RERUN_REMEDY}"
    else:
        reason = plan_and_run_rollback(context, failed, applied, others)
    if reason:
        applied.add_details(reason, failed_index)


def _lost_for_repair(context: ApplyContext) -> str:
    return (context.lost_for_repair or context.lost)()


def _roll_back_restore(context: ApplyContext, applied: Applied, before: ClusterObservation) -> None:
    """Roll back a failed restore on all hosts if that is safe, and add the outcome to the failed step's error.

    Args:
        context: the run on its cluster.
        applied: what the run has done; new steps are added to it.
        before: the observation from before the restore.
    """
    failed_index = applied.failed_index
    observation, state = observe_again(context)
    lost_hosts = context.desired.get(Recovery, default=Recovery()).lost
    unreadable_hosts = [
        member.name for member in state.members if member.host.error is not None and member.name not in lost_hosts
    ]
    unreadable = f"{', '.join(unreadable_hosts)} cannot be read" if unreadable_hosts else ""
    if reason := _lost_for_repair(context) or unreadable:
        applied.add_details(f"the old state was not put back: {reason}; {RERUN_REMEDY}", failed_index)
        return
    old_state = cluster_state(context.cluster, before)
    applied.add_details(_return_to_old_state(context, applied, observation, old_state), failed_index)


def _return_to_old_state(
    context: ApplyContext, applied: Applied, observation: ClusterObservation, old_state: ClusterState
) -> str:
    """Undo a restore or recovery stage by stage, each on a new observation. Return the outcome for the operator.

    The new members may have had a quorum although a step has failed. Only once they have stopped is it certain that no
    client has written to them.
    """
    for _ in range(ROLLBACK_STAGES):
        state = cluster_state(context.cluster, observation)
        if (replacement := unfinished_replacement(state)) and replacement.has_writes:
            return f"the old state was not put back, because clients may have written to the new data; {RERUN_REMEDY}"
        returning = return_waves(state, "the restore failed")[:1]
        awaited = [member for member in state.members if member.name in old_state.healthy and member.has_data]
        for wave in returning or restart_waves(state, awaited, suspects(old_state)):
            run_host_steps(context, wave, observation, applied)
            if any(step.status is StepStatus.FAILED for step in applied.steps[-len(wave) :]):
                return f"the old state could not be put back; {RERUN_REMEDY}"
        if not returning:
            return "the old state was put back on all hosts"
        observation, _ = observe_again(context)
    return f"the old state could not be put back; {RERUN_REMEDY}"


def _can_roll_back(failed: Step) -> bool:
    """Return whether a failed step leaves a previous manifest or unit to which the member can be rolled back."""
    if failed.action in {Action.REPLACE_MANIFEST, Action.START_MEMBER}:
        return not failed.creates_definition
    return failed.action in {Action.MOVE_MEMBER, Action.UPGRADE_MEMBER, Action.FINISH_UPGRADE, Action.PUT_MANIFEST_BACK}


def plan_and_run_rollback(context: ApplyContext, failed: Step, applied: Applied, others: Sequence[Step] = ()) -> str:
    """Roll back a member that did not start, or remove a learner that cannot become a voter.

    Args:
        context: the run on its cluster.
        failed: the step that failed or was refused: a start with a new manifest, or part of a join.
        applied: what the run has done; new steps are added to it.
        others: the starts that have failed in the same wave. Their members are rolled back at the same time, because
            none of them may be able to answer without the others.

    Returns:
        The reason why a rollback was not attempted, in one line; otherwise an empty string.
    """
    rolls_back = _can_roll_back(failed)
    observation, state = observe_again(context, Fact.GATE | Fact.DEEP if rolls_back else Fact.GATE)
    steps: Step | tuple[Step, ...] | str
    if failed.action is Action.MOVE_MEMBER:
        steps = moves.undo_move(state, failed.host)
    elif rolls_back:
        hosts = [step.host for step in (failed, *others) if _can_roll_back(step)]
        state = cluster_state(context.cluster, with_stored_version(context.nr, context.cluster, observation))
        undone = [undo_definition(state, context.desired.definitions, host) for host in hosts]
        if wave := [step for step in undone if isinstance(step, Step)]:
            run_host_steps(context, wave, observation, applied)
        return "; ".join(dict.fromkeys(reason for reason in undone if isinstance(reason, str)))
    else:
        steps = undo_join(state, failed)
    if isinstance(steps, str):
        return steps
    # Keep the data even with --purge, which is meant for removed members: it may show why the step failed.
    context = context._replace(desired=context.desired.with_inputs(Removal(purge=False)))
    for step in steps if isinstance(steps, tuple) else (steps,):
        run_host_steps(context, [step], observation, applied)
        if applied.steps[-1].status is StepStatus.FAILED:
            # The learner must stay listed. Otherwise its data would belong to no member, and no later run would touch
            # it.
            break
    return ""

"""Runs the safety checks before a wave disturbs a member: a new observation, trial starts, and the gate."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from nornir_etcd.apply.apiserver.turns import await_apiservers
from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import ApplyContext, run_host_steps
from nornir_etcd.apply.trial_start.run import FRESH_SECONDS, try_starts
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.member_state import known_status
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, cluster_state, quorum_member_list
from nornir_etcd.observe.apiserver import observe_readiness
from nornir_etcd.observe.gate import observe_for_gate
from nornir_etcd.observe.snapshots import with_snapshot_hashes
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.alarms import corrupt_alarms
from nornir_etcd.plan.apiserver.reliance import apiservers_failing_without, apiservers_starting_beside
from nornir_etcd.plan.data.maintenance import step_refusal
from nornir_etcd.plan.deployment.diffs import definition_diffs
from nornir_etcd.plan.deployment.images import image_difference, image_remedy
from nornir_etcd.plan.deployment.rolling_restart import move_leader_first, restart_refusals
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.gate import apiservers
from nornir_etcd.plan.gate.dangers import gate_facts
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.start import starts_to_try
from nornir_etcd.plan.gate.steps import ask_gate, wave_questions, wave_refusal
from nornir_etcd.plan.sides import needs_snapshots
from nornir_etcd.plan.start.verdict import TrialResult
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.unknown import Maybe

RESTART_ACTIONS = (Action.REPLACE_MANIFEST, Action.UPGRADE_MEMBER)
"""Actions that may start a healthy member with a different manifest."""
MAINTENANCE_ACTIONS = (Action.COMPACT, Action.DEFRAGMENT, Action.DEFRAGMENT_OFFLINE, Action.DISARM_NOSPACE)
"""The actions that require a new observation in which all members are healthy and have the same data."""
RERUN_REMEDY = "run the same command again"

Trials = Mapping[str, Maybe[TrialResult]]


def pass_gate(
    context: ApplyContext, wave: Sequence[Step], observation: ClusterObservation, trials: Trials, applied: Applied
) -> Refusal | None:
    """Run the safety checks for a wave. Return the refusal, or None if the wave may begin.

    If the member to stop has become the leader since planning, this also transfers the leadership.
    """
    if wave[0].action in apiservers.APISERVER_RESTARTS:
        restart = Plan((tuple(wave),))
        state = cluster_state(context.cluster, observation)
        return lock_or_image_refusal(context, wave, applied) or apiservers.api_refusal(restart, context.desired, state)
    if not any(step.action.disturbance or step.action in MAINTENANCE_ACTIONS for step in wave):
        return None
    state = cluster_state(context.cluster, observation)
    hand_over = _leader_transfer_steps(wave[0], state, applied)
    gate_refusal, notes = ask_gate(
        [replace(question, trials=trials) for question in _gate_questions(context, wave, state)]
    )
    refusal = (
        lock_or_image_refusal(context, wave, applied) or _maintenance_refusal(context, wave, state) or gate_refusal
    )
    refusal = refusal or _transfer_or_plan_refusal(context, wave, hand_over, state)
    if not refusal:
        applied.notes += tuple(notes)
    if hand_over and not refusal:
        run_host_steps(context, hand_over, observation, applied)
    return refusal


def _gate_questions(context: ApplyContext, wave: Sequence[Step], state: ClusterState) -> list[Question]:
    return wave_questions(wave, state, context.desired.definitions, accept_downtime=context.desired.accept_downtime)


def observe_and_try_starts(
    context: ApplyContext, wave: Sequence[Step], earlier: ClusterObservation
) -> tuple[ClusterObservation, Trials]:
    """Observe the cluster again, and run a trial start for each member whose next start is in doubt. Return both."""
    observation = _observe_before_step(context, wave[0], earlier)
    questions = _gate_questions(context, wave, cluster_state(context.cluster, observation))
    began = time.monotonic()
    trials = try_starts(context.nr, [start for question in questions for start in starts_to_try(question)])
    if time.monotonic() - began > FRESH_SECONDS:
        observation = _observe_before_step(context, wave[0], observation)
    return observation, trials


def needs_new_observation(wave: Sequence[Step], observation: ClusterObservation) -> bool:
    """Return whether the cluster must be observed again, because the wave may disturb a member that serves clients.

    Without a quorum, a plan only starts members that do not serve clients.
    """
    always = (*MAINTENANCE_ACTIONS, *apiservers.APISERVER_RESTARTS, Action.RESTART_MEMBER)
    if any(step.disruptive or step.action in always for step in wave):
        return True
    return any(step.action.disturbance for step in wave) and quorum_member_list(observation) is not None


def observe_again(context: ApplyContext, facts: Fact = Fact.GATE) -> tuple[ClusterObservation, ClusterState]:
    """Observe the cluster for the gate. Return the observation, and the cluster state that follows from it."""
    observation = observe_for_gate(context.nr, context.cluster, facts)
    if needs_snapshots(cluster_state(context.cluster, observation)):
        compared = with_snapshot_hashes(context.nr, context.cluster, observation)
        observation = _with_hashes_of(compared, observe_for_gate(context.nr, context.cluster, facts))
    context.announce("observed")
    return observation, cluster_state(context.cluster, observation)


def _with_hashes_of(compared: ClusterObservation, latest: ClusterObservation) -> ClusterObservation:
    """Return a new observation with the hashes of the same members, whose snapshots may have taken minutes."""
    endpoints = dict(latest.endpoints)
    for name, endpoint in latest.endpoints.items():
        before = known_status(compared.endpoints[name])
        now = known_status(endpoint)
        if before and now and before.member_id == now.member_id:
            endpoints[name] = endpoint._replace(hash=compared.endpoints[name].hash)
    return replace(latest, endpoints=endpoints)


def _observe_before_step(context: ApplyContext, step: Step, earlier: ClusterObservation) -> ClusterObservation:
    """Observe the cluster before a step. If the step interrupts an API server, first wait for the other API servers.

    An API server that does not come back in time only blocks the step if no other one is ready.
    """
    facts = gate_facts(step.action.disturbance)
    # It may take the members' hashes to tell whose data a CORRUPT alarm is about.
    if step.action in MAINTENANCE_ACTIONS or corrupt_alarms(earlier.endpoints.values()):
        facts |= Fact.DEEP
    observation, state = observe_again(context, facts)
    if not apiservers.stops_an_apiserver([step], state):
        return observation
    is_restarted = step.action in apiservers.APISERVER_RESTARTS
    host = step.host if is_restarted else min(apiservers_failing_without(state, {step.host}))
    starting = partial(apiservers_starting_beside, host)
    latest = await_apiservers(context.nr, context.cluster, observation, starting, context.announce)
    if not starting(cluster_state(context.cluster, latest)):
        lacking = partial(apiservers.lacking_apiservers, Plan(((step,),)), context.desired)
        latest = await_apiservers(context.nr, context.cluster, latest, lacking, context.announce)
    if latest.taken_at == observation.taken_at:
        return latest
    return observe_readiness(context.nr, observe_again(context, facts)[0])


def lock_or_image_refusal(context: ApplyContext, wave: Sequence[Step], applied: Applied) -> Refusal | None:
    """Return a refusal if a lock may be lost, or if the wave starts members and the hosts have different images."""
    name = context.cluster.name
    if lost := context.lost():
        return Refusal(
            "lock.lost", name, f"not started: another operator may be changing the cluster: {lost}", remedy=RERUN_REMEDY
        )
    differing = image_difference(applied.images) if any(step.action.starts for step in wave) else ""
    if differing:
        return Refusal(
            "image.differs",
            name,
            f"the image is not the same on all hosts: {differing}",
            remedy=image_remedy(applied.images),
        )
    return None


def _maintenance_refusal(context: ApplyContext, wave: Sequence[Step], state: ClusterState) -> Refusal | None:
    return step_refusal(wave[0], state, context.desired) if wave[0].action in MAINTENANCE_ACTIONS else None


def _transfer_or_plan_refusal(
    context: ApplyContext, wave: Sequence[Step], hand_over: Sequence[Step], state: ClusterState
) -> Refusal | None:
    """Return a refusal if the leadership cannot be transferred, or if the plan is outdated; otherwise None."""
    desired = context.desired
    if refusal := wave_refusal(hand_over, state, accept_downtime=desired.accept_downtime):
        return refusal
    restarts = [step for step in wave if step.disruptive and step.action.disturbance == "restart"]
    return _outdated_plan_refusal(restarts, state, desired) if restarts else None


def _outdated_plan_refusal(restarts: Sequence[Step], state: ClusterState, desired: DesiredState) -> Refusal | None:
    """Return a refusal if a change since planning, such as an edited manifest or a crash, forbids these restarts."""
    if state.member_list is None:
        return Refusal(
            "quorum.none", restarts[0].host, "not changed: the cluster has no quorum", remedy="check the other members"
        )
    hosts = frozenset(step.host for step in restarts)
    diffs = definition_diffs(state, desired.definitions, hosts)
    if edited := [step.host for step in restarts if step.diff and diffs.get(step.host, step.diff) != step.diff]:
        return Refusal(
            "plan.outdated",
            edited[0],
            "not changed: the file that starts etcd was edited after planning",
            remedy=RERUN_REMEDY,
        )
    # A member that was changed earlier may have crashed since. The next one could crash too.
    return next(iter(restart_refusals(state, hosts) if hosts & state.healthy else ()), None)


def _leader_transfer_steps(step: Step, state: ClusterState, applied: Applied) -> list[Step]:
    """Return the step that transfers leadership, if the member to stop has become the leader since planning."""
    candidates = state.healthy - {step.host}
    moved = any(report.id == f"{step.host}/move-leader" for report in applied.steps)
    is_interrupted = step.disruptive and step.action.disturbance in {"restart", "offline", "pause"}
    leads = is_interrupted and state.leader == step.host and candidates and not moved
    return [move_leader_first(step.host, candidates, step.action)] if leads else []

"""Asks the gate for steps: for a whole plan before it begins, and for each wave on a new observation. Pure: no I/O."""

from collections.abc import Sequence
from dataclasses import replace

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Disturbance
from nornir_etcd.plan.gate.dangers import objections
from nornir_etcd.plan.gate.question import Objection, Question
from nornir_etcd.plan.step import Plan, Step

NOT_DONE: dict[Disturbance, str] = {
    "restart": "not stopped",
    "offline": "not stopped",
    "pause": "not paused",
    "readdress": "not moved to its new address",
    "wipe": "not stopped",
    "remove": "not removed",
    "hand-over": "stays the leader",
    "take-over": "not made the leader",
}


def _refusal(question: Question, objection: Objection) -> Refusal:
    return objection.within(NOT_DONE[question.disturbance]).refusal(objection.code, question.host)


def _questions(wave: Sequence[Step], state: ClusterState, *, accept_downtime: bool) -> list[Question]:
    """Return a question for each step of a wave that disturbs a member. The steps of a wave run at the same time."""
    disturbing = [(step, step.action.disturbance) for step in wave if step.action.disturbance]
    hosts = frozenset(step.host for step, _ in disturbing)
    return [
        Question(
            disturbance,
            state,
            step.host,
            step.member_id,
            together=(hosts - {step.host}) & state.healthy,
            accept_downtime=accept_downtime,
            revives=disturbance == "restart" and not step.disruptive,
        )
        for step, disturbance in disturbing
    ]


def wave_refusal(wave: Sequence[Step], state: ClusterState, *, accept_downtime: bool = False) -> Refusal | None:
    """Return why a wave must not begin in this state; None if it may."""
    questions = _questions(wave, state, accept_downtime=accept_downtime)
    return next((_refusal(question, objection) for question in questions for objection in objections(question)), None)


def foreseen_refusal(question: Question) -> Refusal | None:
    """Return why a plan must not disturb a member. What is not seen yet is read before the member's turn."""
    foreseen = [objection for objection in objections(question) if objection.certainty != "unseen"]
    return _refusal(question, foreseen[0]) if foreseen else None


def stop_refusal(member: MemberState, state: ClusterState, *, accept_downtime: bool = False) -> Refusal | None:
    """Return why a member must not be restarted, for a planner that reports this with its other reasons."""
    return foreseen_refusal(Question("restart", state, member.name, accept_downtime=accept_downtime))


def gated(planned: Plan, state: ClusterState, *, accept_downtime: bool) -> Plan:
    """Return the plan; a refused one if the gate would end it on its way. Later plans of the run are asked in turn."""
    refusals: list[Refusal | None] = []
    for wave in planned.waves[: planned.horizon]:
        refusals += map(foreseen_refusal, _questions(wave, state, accept_downtime=accept_downtime))
        proven = {step.host for step in wave if step.action.starts}  # such a step ends when its member is healthy
        state = replace(state, healthy=state.healthy | proven, restarting=state.restarting - proven)
    if not any(refusals):
        return planned
    return Plan(refusals=tuple(dict.fromkeys(filter(None, refusals))), notes=planned.notes)

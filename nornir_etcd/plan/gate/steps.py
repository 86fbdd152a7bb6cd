"""Asks the gate about steps: about a whole plan before it begins, and about each wave on a new observation."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.gate.dangers import NO_RETURN, objections
from nornir_etcd.plan.gate.question import NOT_DONE, Objection, Question
from nornir_etcd.plan.start.rules import force_new_cluster_fault
from nornir_etcd.plan.step import Plan, Step

ROLLBACKS = (Action.ROLL_BACK_MEMBER, Action.MOVE_BACK)


def _refusal(question: Question, objection: Objection) -> Refusal:
    return objection.within(NOT_DONE[question.disturbance]).refusal(objection.code, question.host)


def wave_questions(
    wave: Sequence[Step], state: ClusterState, definitions: Mapping[str, str], *, accept_downtime: bool
) -> list[Question]:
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
            planned=definitions.get(step.host, "") if step.action.touches == "manifest" else "",
            judges_start=step.action not in ROLLBACKS,
        )
        for step, disturbance in disturbing
    ]


def wave_refusal(wave: Sequence[Step], state: ClusterState, *, accept_downtime: bool = False) -> Refusal | None:
    """Return why a wave that writes no definition must not begin in this state; None if it may."""
    return ask_gate(wave_questions(wave, state, {}, accept_downtime=accept_downtime))[0]


def ask_gate(questions: Sequence[Question]) -> tuple[Refusal | None, list[str]]:
    """Return why a wave must not begin, or else notes about the members whose next start could not be tried."""
    notes = []
    for question in questions:
        for objection in objections(question):
            if (objection.code, objection.certainty) != (NO_RETURN.code, "unseen"):
                return _refusal(question, objection), []
            notes.append(f"{question.host}: continued, although {objection.problem}")
    return None, notes


def foreseen_refusal(question: Question) -> Refusal | None:
    """Return the gate's refusal at planning time, or None. Unchecked dangers are left until the member's turn."""
    question = replace(question, judges_api=False)
    foreseen = [objection for objection in objections(question) if objection.certainty != "unseen"]
    return _refusal(question, foreseen[0]) if foreseen else None


def stop_refusal(member: MemberState, state: ClusterState, *, accept_downtime: bool = False) -> Refusal | None:
    """Return the gate's refusal to restart a member, or None, so that a planner can list it with its own refusals."""
    return foreseen_refusal(
        Question("restart", state, member.name, accept_downtime=accept_downtime, judges_start=False)
    )


def gate_plan(planned: Plan, state: ClusterState, definitions: Mapping[str, str], *, accept_downtime: bool) -> Plan:
    """Return the plan, or refusals if the gate would stop one of its waves. Waves past the horizon are not checked."""
    refusals: list[Refusal | None] = []
    with_new_files: set[str] = set()
    for wave in planned.waves[: planned.horizon]:
        for question in wave_questions(wave, state, definitions, accept_downtime=accept_downtime):
            checks_start = question.judges_start and question.host not in with_new_files
            refusals.append(foreseen_refusal(replace(question, judges_start=checks_start)))
        with_new_files |= {step.host for step in wave if step.action.touches == "files"}
        started = {step.host for step in wave if step.action.starts}  # These steps end once the member is healthy.
        state = replace(state, healthy=state.healthy | started, restarting=state.restarting - started)
    if not any(refusals):
        refusals += _forced_starts(planned, state, definitions)
    if not any(refusals):
        return planned
    return Plan(refusals=tuple(dict.fromkeys(filter(None, refusals))), notes=planned.notes)


def _forced_starts(planned: Plan, state: ClusterState, definitions: Mapping[str, str]) -> list[Refusal]:
    """Return refusals for members that would start with --force-new-cluster, even in a restore or a first start."""
    steps = [step for step in planned.steps if step.action.touches == "manifest" or step.action is Action.ADD_LEARNER]
    starting = state.on({step.host for step in steps if step.action not in ROLLBACKS})
    faults = {
        member.name: force_new_cluster_fault(member, state, definitions.get(member.name, "")) for member in starting
    }
    # A new member's definition is copied from another member, so the flag has to be removed from the original.
    sources = {member.name: force_new_cluster_fault(member, state) for member in state.members if any(faults.values())}
    faults = sources if any(sources.values()) else faults
    return [fault.refusal(NO_RETURN.code, host) for host, fault in faults.items() if fault]

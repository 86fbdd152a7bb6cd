"""Checks for the danger that a stopped member does not start again."""

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.plan.gate.machine import SSH_REMEDY, is_switched_off
from nornir_etcd.plan.gate.question import Objection, Question, main_objection
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.plan.start.verdict import BrokenTrial, needed_trial, start_fault
from nornir_etcd.unknown import Unknown


def no_return(question: Question) -> Objection | None:
    """Return an objection if a member that stops would not start again."""
    return main_objection(_start_objection(question, member) for member in _restarting_members(question))


def starts_to_try(question: Question) -> list[NextStart]:
    """Return the trial starts that the caller must run, and pass in `Question.trials`, before it asks the gate."""
    members = _restarting_members(question)
    starts = (needed_trial(member, question.state, question.disturbance, question.planned) for member in members)
    return [start for start in starts if start is not None]


def _restarting_members(question: Question) -> list[MemberState]:
    if not question.judges_start:
        return []
    if question.disturbance == "machine":
        return [member for member in question.state.on(question.hosts) if not is_switched_off(member)]
    return [question.member] if question.disturbance in {"restart", "offline"} and question.member else []


def _start_objection(question: Question, member: MemberState) -> Objection | None:
    fault = start_fault(
        member, question.state, question.disturbance, question.planned, question.trials.get(member.name)
    )
    if isinstance(fault, Unknown):
        when = "at boot" if question.disturbance == "machine" else "again"
        remedy = SSH_REMEDY if member.host.error else "check that on the host"
        problem = f"it is not known whether it starts {when}: {fault.reason}"
        if isinstance(fault, BrokenTrial):
            return Objection(problem, "correct that on the host, and run the same command again", "unclear")
        return Objection(problem, remedy, "unseen")
    return Objection(f"it would not come back: {fault.reason}", fault.remedy) if fault else None

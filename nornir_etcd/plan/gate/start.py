"""The danger that a member stops, and does not come back."""

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.plan.gate.machine import READABLE, is_switched_off
from nornir_etcd.plan.gate.question import Objection, Question, main_objection
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.plan.start.verdict import needed_trial, start_fault
from nornir_etcd.unknown import Unknown


def no_return(question: Question) -> Objection | None:
    """A member that stops would not run again."""
    return main_objection(_no_return(question, member) for member in _returning(question))


def starts_to_try(question: Question) -> list[NextStart]:
    """Return the starts whose trials the answer needs in `Question.trials`."""
    members = _returning(question)
    starts = (needed_trial(member, question.state, question.disturbance, question.planned) for member in members)
    return [start for start in starts if start is not None]


def _returning(question: Question) -> list[MemberState]:
    if question.disturbance == "machine":
        return [member for member in question.state.on(question.hosts) if not is_switched_off(member)]
    is_judged = question.disturbance in {"restart", "offline"} and question.judges_start
    return [question.member] if is_judged and question.member else []


def _no_return(question: Question, member: MemberState) -> Objection | None:
    fault = start_fault(
        member, question.state, question.disturbance, question.planned, question.trials.get(member.name)
    )
    if isinstance(fault, Unknown):
        when = "at boot" if question.disturbance == "machine" else "again"
        remedy = READABLE if member.host.error else "check that on the host"
        return Objection(f"it is not known whether it starts {when}: {fault.reason}", remedy, "unseen")
    return Objection(f"it would not come back: {fault.reason}", fault.remedy) if fault else None

"""Checks for the dangers of disturbing a cluster whose members do not all have the same data.

A divergent member serves and votes, so the quorum looks fine. But with etcd's initial corruption check, a member that
is stopped beside it does not start again. And a divergent leader sends its own data to every member that joins.
"""

from nornir_etcd.plan.alarms import corrupt_alarms
from nornir_etcd.plan.gate.question import Objection, Question
from nornir_etcd.plan.member_data import difference, suspects
from nornir_etcd.plan.remedies import repair_remedy
from nornir_etcd.unknown import Unknown

_REPAIRS = frozenset({"wipe", "remove"})


def corruption(question: Question) -> Objection | None:
    """Return an objection if a CORRUPT alarm is raised, or the alarms are unknown.

    The corrupt member itself may be wiped or removed, because that is how it is repaired.
    """
    state = question.state
    endpoints = state.observation.endpoints.values()
    if all(isinstance(endpoint.alarms, Unknown) for endpoint in endpoints):
        return Objection("no member returns its alarms", certainty="unclear")
    raised = corrupt_alarms(endpoints)
    if not raised:
        return None
    is_named = question.entry is not None and question.entry.id in raised
    if question.disturbance in _REPAIRS and (is_named or _is_divergent(question)):
        return None
    remedy = "run `nornir-etcd members apply` first, which repairs the corrupt member"
    return Objection("etcd has raised a CORRUPT alarm", repair_remedy(state) if suspects(state) else remedy)


def different_data(question: Question) -> Objection | None:
    """Return an objection while any member has other data, unless that member itself is replaced or switched off.

    The leadership may move, but not to such a member.
    """
    verdicts = suspects(question.state)
    if question.disturbance == "take-over":
        verdict = verdicts.get(question.host)
        return Objection(verdict.evidence, repair_remedy(question.state)) if verdict else None
    if not verdicts or (question.disturbance in {*_REPAIRS, "machine"} and _is_divergent(question)):
        return None
    risk = "a member with the right data would be missing"
    if question.disturbance in {"restart", "offline", "machine", "readdress"}:
        risk = "a member that stops may not start again"
    return Objection(f"{difference(verdicts)}, so {risk}", repair_remedy(question.state))


def _is_divergent(question: Question) -> bool:
    """Whether all members that are disturbed are known to have the wrong data."""
    divergent = {name for name, verdict in suspects(question.state).items() if verdict.state == "divergent"}
    return question.hosts <= divergent

"""Turns the gate's objections to stopping a machine into the answer of `safe-to-stop`."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.plan.boot import has_systemd
from nornir_etcd.plan.gate.dangers import API, BOOT, objections
from nornir_etcd.plan.gate.machine import serving_apiservers
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.voters import margin, without_quorum
from nornir_etcd.unknown import Unknown


class StopVerdict(NamedTuple):
    """The verdict on stopping a machine, with its reason. `safe` is None if the answer is unknown."""

    safe: bool | None
    reason: str


def evaluate_stop(question: Question, *, accept_unknown: bool) -> StopVerdict:
    """Return whether a machine may stop.

    Args:
        question: the question about the machine. Its states must include the ready API servers and the other etcds.
        accept_unknown: whether a danger that could not be checked is merely mentioned, and does not prevent the stop.
    """
    concerns = objections(question)
    is_live = any(part.state.member_list for part in (question, *question.neighbours))
    # Without a quorum, no hold can be stored, and this machine may have the last copy of the data.
    if not is_live and (lost := without_quorum(question)):
        concerns = [lost]
    if concerns and concerns[0].certainty != "unseen":
        return StopVerdict(False if concerns[0].certainty == "certain" else None, str(concerns[0]))
    if concerns and not accept_unknown:
        return StopVerdict(None, f"{concerns[0]}, or pass {argument('accept_unknown', '=True')} to accept that")
    return StopVerdict(True, "; ".join(_assurances(question, [objection.subject for objection in concerns])))


def _assurances(question: Question, unchecked: Sequence[str]) -> Iterator[str]:
    """Yield the explanation of a positive answer: what keeps serving, and what was not checked."""
    if question.state.member_list is not None:
        yield str(margin(question))
    for neighbour in question.neighbours:
        if neighbour.state.member_list is not None:
            yield f"in cluster {neighbour.state.name}, {margin(neighbour)}"
    member = question.state.member(question.host)
    for etcd in () if isinstance(member.host.other_etcds, Unknown) else member.host.other_etcds:
        yield f"it also runs {etcd.label}"
    subjects = list(unchecked)
    if member.host.error is None and not has_systemd(member):
        subjects.insert(0, BOOT)
    if subjects:
        *first, last = dict.fromkeys(subjects)
        listed = f"{', '.join(first)} and {last}" if first else last
        yield f"{listed} {'was' if listed == BOOT else 'were'} not checked"
    if serving := serving_apiservers(question):
        yield f"the Kubernetes API stays available on {', '.join(serving)}"
    elif API not in subjects:
        yield "no API server is known on the members' hosts"

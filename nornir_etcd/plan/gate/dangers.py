"""The table of all dangers of disturbing a member, and the function that checks them.

Many commands stop, pause or remove members. If each had its own safety checks, one of them would miss a danger. So each
action only declares its kind of disturbance, and this table says which dangers apply to that kind. For example, a
restart can lose the quorum, while a leadership transfer cannot:

>>> from nornir_etcd.plan.gate.dangers import DANGERS
>>> lost_quorum = next(danger for danger in DANGERS if danger.code == "quorum.lost")
>>> "restart" in lost_quorum.concerns, "hand-over" in lost_quorum.concerns
(True, False)

The gate refuses only what makes things worse. If one of three members is certainly down, that member may be restarted,
but the other two may not. `restore` and `recover` replace the whole cluster: they do not ask the gate, and need the
operator's confirmation instead.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import NamedTuple, get_args

from nornir_etcd.model.facts import Fact
from nornir_etcd.plan.actions import Disturbance
from nornir_etcd.plan.gate import apiservers, data, links, machine, start, voters
from nornir_etcd.plan.gate.question import Objection, Question


class Danger(NamedTuple):
    """One way in which a disturbance can do harm.

    Attributes:
        code: the code of the refusal that this danger causes.
        find: the function that checks for the danger, and returns an objection or None.
        concerns: the disturbances to which the danger applies.
        subject: the thing that is checked, for the message that lists what could not be checked.
    """

    code: str
    find: Callable[[Question], Objection | None]
    concerns: frozenset[Disturbance]
    subject: str = ""


ALL: frozenset[Disturbance] = frozenset(get_args(Disturbance))
MACHINE: frozenset[Disturbance] = frozenset({"machine"})
RESTARTS: frozenset[Disturbance] = MACHINE | {"restart", "offline"}
"""The disturbances in which the member's process ends and has to start again."""
INTERRUPTS: frozenset[Disturbance] = RESTARTS | {"pause"}
ABSENCE: frozenset[Disturbance] = INTERRUPTS | {"readdress", "wipe", "remove"}
"""The disturbances during which the cluster has to work without the member."""
LEADERSHIP: frozenset[Disturbance] = frozenset({"hand-over", "take-over"})
LINKS = "the links between the members"
BOOT = "the start at boot"
API = "API servers"


def gate_facts(disturbance: Disturbance | None) -> Fact:
    """Return the facts to read before a disturbance. If the member keeps running, its next start does not matter.

    A hand-over needs them all, because it prepares a stop, and the steps up to that use its observation.
    """
    return Fact.PEERS | Fact.SPACE if disturbance in {"pause", "take-over"} else Fact.GATE


def unread_facts(question: Question) -> Objection | None:
    """Object if the observation lacks facts that the other checks need. They might take them for absent."""
    if missing := gate_facts(question.disturbance) & ~question.state.observation.facts:
        names = ", ".join(str(fact.name).lower() for fact in missing)
        return Objection(f"the safety checks need facts that were not read: {names}", "report this bug", "unclear")
    return None


UNREAD = Danger("facts.unread", unread_facts, ALL)
NO_QUORUM = Danger("quorum.none", voters.without_quorum, ALL)
CLUSTER_DANGERS = (
    Danger("cluster.differing_lists", voters.differing_lists, ALL),
    # A corrupt leader must hand over before its repair.
    Danger("data.corrupt", data.corruption, ALL - {"hand-over"}),
    Danger("data.divergent", data.different_data, ALL - {"hand-over"}),
    Danger("runtime.silent", voters.silent_runtime, frozenset({"restart", "offline"})),
    Danger("member.joining", voters.unfinished_join, INTERRUPTS),
    Danger("quorum.lost", voters.lost_quorum, ABSENCE),
    Danger("leader.unfit", links.unfit_leader, frozenset({"take-over"})),
    Danger("links.parted", links.disconnected_voters, ABSENCE, LINKS),
    Danger("leader.cuts_off", links.cut_off_by_leader, LEADERSHIP, LINKS),
    Danger("links.shut_out", links.blocked_reconnection, RESTARTS),
    Danger("certificate.expired", machine.expired_peer, MACHINE | {"offline"}),
)
"""The dangers that are checked while a quorum answers. If a machine stops, they apply to each cluster on it."""
NO_RETURN = Danger("member.no_return", start.no_return, RESTARTS - MACHINE)
START_DANGERS = (NO_RETURN, Danger("machine.no_return", start.no_return, MACHINE, BOOT))
"""The dangers of a member's next start, in each affected cluster. They apply even to a member that is down."""
MACHINE_DANGERS = (
    Danger("machine.other_etcd", machine.other_etcds, MACHINE, "other etcds"),
    Danger("apiserver.last", apiservers.last_apiserver, ABSENCE, API),
)
"""The dangers to other services. If a machine stops, they apply even if the member itself is down."""
DANGERS = (UNREAD, NO_QUORUM, *CLUSTER_DANGERS, *START_DANGERS, *MACHINE_DANGERS)


def objections(question: Question) -> list[Objection]:
    """Return why a member must not be disturbed now; an empty list if it may be.

    The result is the first objection that an operator cannot override. If there is none, the result has an objection
    for each danger that could not be checked.
    """
    unseen = []
    for objection in _all_objections(question):
        if objection.certainty != "unseen":
            return [objection]
        unseen.append(objection)
    return unseen


def _all_objections(question: Question) -> Iterator[Objection]:
    yield from _cluster_objections(question)
    for neighbour in question.neighbours:
        for objection in _cluster_objections(neighbour):
            yield objection.within(f"it also runs {neighbour.host} of cluster {neighbour.state.name}")
    yield from _check_dangers(question, MACHINE_DANGERS)


def _cluster_objections(question: Question) -> Iterator[Objection]:
    yield from _check_dangers(question, (UNREAD,))
    if not question.is_harmless:
        yield from _check_dangers(question, CLUSTER_DANGERS if question.state.member_list else (NO_QUORUM,))
    yield from _check_dangers(question, START_DANGERS)


def _check_dangers(question: Question, dangers: tuple[Danger, ...]) -> Iterator[Objection]:
    for danger in dangers:
        if question.disturbance in danger.concerns and (objection := danger.find(question)):
            yield replace(objection, subject=danger.subject, code=danger.code)

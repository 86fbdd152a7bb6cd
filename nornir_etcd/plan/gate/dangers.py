"""All dangers of disturbing a member, and the one function that checks them.

The gate refuses only what makes things worse. `restore` and `recover` replace the whole cluster: they do not ask it,
and need a confirmation instead.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import NamedTuple, get_args

from nornir_etcd.plan.actions import Disturbance
from nornir_etcd.plan.gate import links, machine, start, voters
from nornir_etcd.plan.gate.question import Objection, Question


class Danger(NamedTuple):
    """One way in which a disturbance can do harm.

    Attributes:
        code: the code of a refusal because of it.
        find: returns its objection, or None.
        concerns: the disturbances for which it counts.
        subject: what it checks, for a line that names what was not checked.
    """

    code: str
    find: Callable[[Question], Objection | None]
    concerns: frozenset[Disturbance]
    subject: str = ""


ALL: frozenset[Disturbance] = frozenset(get_args(Disturbance))
MACHINE: frozenset[Disturbance] = frozenset({"machine"})
RETURNS: frozenset[Disturbance] = MACHINE | {"restart", "offline"}
"""The member's process ends, and has to start again."""
INTERRUPTS: frozenset[Disturbance] = RETURNS | {"pause"}
ABSENCE: frozenset[Disturbance] = INTERRUPTS | {"readdress", "wipe", "remove"}
"""The others have to do without the member."""
LEADERSHIP: frozenset[Disturbance] = frozenset({"hand-over", "take-over"})
LINKS = "the links between the members"
BOOT = "the start at boot"
API = "API servers"

NO_QUORUM = Danger("quorum.none", voters.without_quorum, ALL)
OF_A_CLUSTER = (
    Danger("cluster.differing_lists", voters.differing_lists, ALL),
    Danger("data.corrupt", voters.corruption, ALL - {"hand-over"}),  # a corrupt leader hands over first
    Danger("runtime.silent", voters.silent_runtime, frozenset({"restart", "offline"})),
    Danger("member.joining", voters.unfinished_join, INTERRUPTS),
    Danger("quorum.lost", voters.lost_quorum, ABSENCE),
    Danger("leader.unfit", links.unfit_leader, frozenset({"take-over"})),
    Danger("links.parted", links.parted_voters, ABSENCE, LINKS),
    Danger("leader.cuts_off", links.cut_off_by_leader, LEADERSHIP, LINKS),
    Danger("links.shut_out", links.shut_out, RETURNS),
    Danger("certificate.expired", machine.expired_peer, MACHINE | {"offline"}),
)
"""These are checked while a quorum answers, in each cluster on a machine that stops."""
NO_RETURN = Danger("member.no_return", start.no_return, RETURNS - MACHINE)
OF_A_START = (NO_RETURN, Danger("machine.no_return", start.no_return, MACHINE, BOOT))
"""These are checked in each cluster too. Even the start of a member that is down can do harm."""
OF_A_MACHINE = (
    Danger("machine.other_etcd", machine.other_etcds, MACHINE, "other etcds"),
    Danger("apiserver.last", machine.lost_api, MACHINE, API),
)
"""These also count if the member itself is down."""
DANGERS = (NO_QUORUM, *OF_A_CLUSTER, *OF_A_START, *OF_A_MACHINE)


def objections(question: Question) -> list[Objection]:
    """Return why a member must not be disturbed now; nothing if it may.

    The result is the first objection that nobody can accept. Without one, it is all dangers that could not be seen.
    """
    unseen = []
    for objection in _all_objections(question):
        if objection.certainty != "unseen":
            return [objection]
        unseen.append(objection)
    return unseen


def _all_objections(question: Question) -> Iterator[Objection]:
    yield from _of_its_cluster(question)
    for neighbour in question.neighbours:
        for objection in _of_its_cluster(neighbour):
            yield objection.within(f"it also runs {neighbour.host} of cluster {neighbour.state.name}")
    yield from _found(question, OF_A_MACHINE)


def _of_its_cluster(question: Question) -> Iterator[Objection]:
    if not question.is_harmless:
        yield from _found(question, OF_A_CLUSTER if question.state.live else (NO_QUORUM,))
    yield from _found(question, OF_A_START)


def _found(question: Question, dangers: tuple[Danger, ...]) -> Iterator[Objection]:
    for danger in dangers:
        if question.disturbance in danger.concerns and (objection := danger.find(question)):
            yield replace(objection, subject=danger.subject, code=danger.code)

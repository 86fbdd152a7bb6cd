"""Divides a plan into turns. A turn consists of the consecutive waves that disturb one member.

A user's runbook can run its own tasks before and after each turn.
"""

from collections.abc import Generator, Iterator, Sequence
from typing import NamedTuple, TypeVar

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import step_report
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.exchange import ACTIONS_WITH_ROLLBACK
from nornir_etcd.plan.step import Plan, Step

_Result = TypeVar("_Result")


class Turn(NamedTuple):
    """The point between two waves at which the work on one member (its turn) begins or ends.

    Attributes:
        host: the member that is disturbed next; empty at the end of a turn.
        applied: the steps so far. If the caller adds a failed step, or sets `stopped`, no further wave starts.
    """

    host: str
    applied: Applied


def run_to_end(turns: Generator[object, None, _Result]) -> _Result:
    """Run a generator of turns to its end, ignoring what it yields, and return its return value."""
    try:
        while True:
            next(turns)
    except StopIteration as end:
        result: _Result = end.value
        return result


def list_in_turns(cluster: Cluster, plan: Plan) -> Generator[Turn, None, Applied]:
    """Yield the turns of a dry run as `apply_in_turns` would, and return the steps as planned, without running them."""
    applied = Applied()
    turn = ""
    for wave in plan.waves:
        host = turn_host(cluster, wave)
        yield from turn_boundaries(turn, host, applied)
        turn = host
        applied.steps += map(step_report, wave)
    yield from turn_boundaries(turn, "", applied)
    return applied


def turn_host(cluster: Cluster, wave: Sequence[Step]) -> str:
    """Return the name of the single member that a wave disturbs; empty if the wave is not part of a member's turn.

    The waves that swap data in a restore belong to no turn, because no user task may run between them.
    """
    step = wave[0]
    is_member = any(member.name == step.host for member in cluster.members)
    is_turn = len(wave) == 1 and is_member and changes_member(step) and step.action not in ACTIONS_WITH_ROLLBACK
    return step.host if is_turn else ""


def turn_boundaries(last: str, following: str, applied: Applied) -> Iterator[Turn]:
    """Yield the end of the turn of `last` and the start of the turn of `following`, if these hosts differ.

    An empty host name means that there is no such turn.
    """
    if last and last != following:
        yield Turn("", applied)
    if following and last != following:
        yield Turn(following, applied)


def changes_member(step: Step) -> bool:
    """Whether the step is part of changing a member, which includes transferring leadership away from it."""
    parts = {Action.UPGRADE_MEMBER, Action.FINISH_UPGRADE, Action.MOVE_LEADER, Action.REHEARSE_AGAIN}
    return step.disruptive or step.action in parts

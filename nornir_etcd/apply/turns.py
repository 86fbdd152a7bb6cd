"""Divides a plan into the turns of its members, around which a user's runbook can run its own tasks."""

from collections.abc import Generator, Iterator, Sequence
from typing import NamedTuple, TypeVar

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import step_report
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.restore import EXCHANGE
from nornir_etcd.plan.step import Plan, Step

_Result = TypeVar("_Result")


class Turn(NamedTuple):
    """A moment between two waves at which the turn of a member begins, or has ended.

    Attributes:
        host: the member that is disturbed next; empty at the end of a turn.
        applied: the steps so far. If the caller adds a failed one, or sets `stopped`, no further wave starts.
    """

    host: str
    applied: Applied


def finished(turns: Generator[object, None, _Result]) -> _Result:
    """Let all turns pass, and return the result."""
    try:
        while True:
            next(turns)
    except StopIteration as end:
        result: _Result = end.value
        return result


def list_in_turns(cluster: Cluster, plan: Plan) -> Generator[Turn, None, Applied]:
    """List the steps of a dry run, with the turns that `apply_in_turns` would have."""
    applied = Applied()
    turn = ""
    for wave in plan.waves:
        host = whose_turn(cluster, wave)
        yield from between(turn, host, applied)
        turn = host
        applied.steps += map(step_report, wave)
    yield from between(turn, "", applied)
    return applied


def whose_turn(cluster: Cluster, wave: Sequence[Step]) -> str:
    """Return the member that a wave disturbs, if it is one alone. Nothing may come between the waves of a restore."""
    step = wave[0]
    is_member = any(member.name == step.host for member in cluster.members)
    is_turn = len(wave) == 1 and is_member and changes_member(step) and step.action not in EXCHANGE
    return step.host if is_turn else ""


def between(last: str, following: str, applied: Applied) -> Iterator[Turn]:
    """Yield the end of one member's turn and the beginning of the next one's, if there are such."""
    if last and last != following:
        yield Turn("", applied)
    if following and last != following:
        yield Turn(following, applied)


def changes_member(step: Step) -> bool:
    """Whether the step is part of changing a member, which includes transferring leadership away from it."""
    parts = {Action.UPGRADE_MEMBER, Action.FINISH_UPGRADE, Action.MOVE_LEADER, Action.REHEARSE_AGAIN}
    return step.disruptive or step.action in parts

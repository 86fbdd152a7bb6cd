"""Divides a plan into turns. A turn consists of the consecutive waves that disturb one member."""

from collections.abc import Generator, Iterator, Sequence
from itertools import takewhile

from nornir_etcd.apply.actions import FIRST_PARTS
from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import step_report
from nornir_etcd.apply.stops import Stop
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.exchange import ACTIONS_WITH_ROLLBACK
from nornir_etcd.plan.step import Plan, Step, Waves


def list_in_turns(cluster: Cluster, plan: Plan) -> Generator[Stop, None, Applied]:
    """Yield the stops of a dry run as `apply_in_turns` would, and return the steps as planned, without running them."""
    applied = Applied()
    turn = ""
    for index, wave in enumerate(plan.waves):
        host = turn_host(cluster, wave)
        if not host or host != turn:
            yield stop_before(cluster, plan.waves[index:], "", applied)
        if host:
            yield stop_before(cluster, plan.waves[index:], host, applied)
        turn = host
        applied.steps += map(step_report, wave)
        if any(step.action in FIRST_PARTS for step in wave):
            yield stop_within(cluster, plan.waves[index:], applied)
    if plan.waves:
        yield Stop((), "", applied)
    return applied


def stop_before(cluster: Cluster, waves: Waves, turn: str, applied: Applied) -> Stop:
    """Return the stop before the first of these waves, within a member's turn or between two turns."""
    due = takewhile(lambda wave: turn_host(cluster, wave) == turn, waves)
    return Stop(tuple(action for wave in due for action in _actions_of(wave)), turn, applied)


def stop_within(cluster: Cluster, waves: Waves, applied: Applied) -> Stop:
    """Return the stop at which the first of these waves has written its members' definitions, and will await them."""
    stop = stop_before(cluster, waves[1:], turn_host(cluster, waves[0]), applied)
    return stop._replace(ahead=(Action.AWAIT_MEMBER, *stop.ahead))


def _actions_of(wave: Sequence[Step]) -> Iterator[Action]:
    for step in wave:
        yield step.action
        if step.action in FIRST_PARTS:
            yield Action.AWAIT_MEMBER


def turn_host(cluster: Cluster, wave: Sequence[Step]) -> str:
    """Return the name of the single member that a wave disturbs; empty if the wave is not part of a member's turn.

    The waves that swap data in a restore belong to no turn, because no user task may run between them.
    """
    step = wave[0]
    is_member = any(member.name == step.host for member in cluster.members)
    is_turn = len(wave) == 1 and is_member and changes_member(step) and step.action not in ACTIONS_WITH_ROLLBACK
    return step.host if is_turn else ""


def changes_member(step: Step) -> bool:
    """Whether the step is part of changing a member, which includes transferring leadership away from it."""
    parts = {Action.UPGRADE_MEMBER, Action.FINISH_UPGRADE, Action.MOVE_LEADER, Action.REHEARSE_AGAIN}
    return step.disruptive or step.action in parts

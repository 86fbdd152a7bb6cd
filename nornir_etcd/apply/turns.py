"""Divides a plan into turns. A turn consists of the consecutive waves that disturb one member."""

from collections.abc import Generator, Sequence

from nornir_etcd.apply.actions import FIRST_PARTS
from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import step_report
from nornir_etcd.apply.stops import Stop
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.exchange import ACTIONS_WITH_ROLLBACK
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.report.model import StepStatus


def list_in_turns(cluster: Cluster, plan: Plan) -> Generator[Stop, None, Applied]:
    """Yield the stops of a dry run as `apply_in_turns` would, and return the steps as planned, without running them."""
    applied = Applied()
    turn = ""
    for index, wave in enumerate(plan.waves):
        host = turn_host(cluster, wave)
        is_forecast = plan.is_forecast(index)
        if not host or host != turn:
            yield Stop(waves=plan.waves[index:], applied=applied)
        if host and not applied.leaves_out(host, is_forecast=is_forecast):
            yield Stop(waves=plan.waves[index:], turn=host, applied=applied)
        turn = host
        if applied.leaves_out(host, is_forecast=is_forecast):
            applied.steps += (step_report(step, status=StepStatus.SKIPPED) for step in wave)
            continue
        applied.steps += map(step_report, wave)
        if any(step.action in FIRST_PARTS for step in wave):
            yield Stop(waves=plan.waves[index + 1 :], turn=host, applied=applied, is_waiting=True)
    if plan.waves:
        yield Stop(applied=applied, ends_round=True)
    return applied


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

"""Detects runs that make no progress, and runs that leave their cluster worse off."""

from collections.abc import Hashable, Sequence

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.step import Plan
from nornir_etcd.unknown import Unknown


def progress_key(planned: Plan, store: StoreContent) -> Hashable:
    """Return a key that is equal for two plans of a run only if the run made no progress between them.

    The key includes the trusted CAs, because different phases of a CA rotation may have equal steps.
    """
    return planned.waves, store.trust


def is_repeated(planned: Plan, store: StoreContent, earlier: Sequence[tuple[Plan, StoreContent]]) -> bool:
    """Whether a run is looping: it has already carried out this exact plan, or two plans with the same step IDs.

    Details may differ in each iteration. For example, a learner that is added again gets a new member ID.
    """
    if progress_key(planned, store) in [progress_key(*before) for before in earlier]:
        return True
    return [_outline(*before) for before in earlier].count(_outline(planned, store)) > 1


def _outline(planned: Plan, store: StoreContent) -> Hashable:
    return tuple(step.id for step in planned.steps), store.trust


def no_progress_reason(planned: Plan, cluster: str) -> Refusal:
    """Return the refusal that ends a run because a step that was carried out is needed again."""
    step = planned.steps[0]
    fault = f"{step.action} was carried out, and is still needed ({step.reason})"
    return Refusal(
        "plan.no_progress",
        step.host or cluster,
        f"no progress: {fault}",
        remedy="`nornir-etcd verify` shows what differs",
    )


def harm(before: ClusterState, after: ClusterState) -> str:
    """Return how a cluster is worse off than before: a lost quorum, unhealthy members or new alarms; otherwise ""."""
    if after.cluster.is_retiring:
        return ""
    if before.member_list is not None and after.member_list is None:
        return "no quorum answers"
    expected = {member.name for member in after.members}
    if lost := sorted(before.healthy & expected - after.healthy):
        return f"{', '.join(lost)} {'are' if lost[1:] else 'is'} no longer healthy"
    if before.member_list is not None and (raised := sorted(_alarms(after) - _alarms(before))):
        return f"etcd has raised the alarm {' and '.join(raised)}"
    return ""


def _alarms(state: ClusterState) -> set[str]:
    answers = (endpoint.alarms for endpoint in state.observation.endpoints.values())
    return {alarm.kind for alarms in answers if not isinstance(alarms, Unknown) for alarm in alarms}

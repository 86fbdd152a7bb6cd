"""Decides whether a cluster is healthy enough for routine maintenance."""

from collections.abc import Iterator

from nornir_etcd.model.state import ClusterState, is_blind, list_disagreement
from nornir_etcd.plan.corruption import corrupt_alarms
from nornir_etcd.plan.hashes import hash_disagreement
from nornir_etcd.plan.unlisted import is_joining
from nornir_etcd.unknown import Unknown


def health_problem(state: ClusterState) -> str:
    """Return the first problem of the members or their data in a deep observation; empty if there is none.

    This is stricter than a quorum: every member must be healthy. The alarm NOSPACE does not count.
    """
    return next(_health_problems(state), "")


def _health_problems(state: ClusterState) -> Iterator[str]:
    if state.live is None:
        yield "no quorum answers"
    if unclear := list_disagreement(state):
        yield unclear.reason
    yield from (f"{info.label} has not joined as a voter" for info in state.listed if is_joining(info))
    yield from (f"{info.label} is not in the inventory" for info in state.listed if info.id not in state.by_id)
    for member in state.members:
        if member.name not in state.healthy:
            yield f"{member.name} {'cannot be asked from here' if is_blind(member.endpoint) else 'is not healthy'}"
        if member.host.error is not None:
            yield f"{member.name} cannot be read over SSH"
        if member.name in state.restarting:
            yield f"{member.name} is about to restart"
    endpoints = state.observation.endpoints.values()
    if all(isinstance(endpoint.alarms, Unknown) for endpoint in endpoints):
        yield "no member returns its alarms"
    if corrupt_alarms(endpoints):
        yield "etcd has raised a CORRUPT alarm"
    if hash_disagreement(state):
        yield "the members have different data"

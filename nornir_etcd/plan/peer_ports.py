"""Decides whether a host's probe shows a blocked peer port. Pure: no I/O."""

from nornir_etcd.etcd.urls import PEER_PORT
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.deployment.origin import conflicts
from nornir_etcd.unknown import Unknown


def is_blocked(source: MemberState, target: MemberState, state: ClusterState) -> bool:
    """Whether a host cannot connect to a peer port. A refusal only counts if a healthy member listens there."""
    probe = source.host_details.peers.get(target.address)
    if probe != "refused":
        return probe == "silent"
    listeners = target.host.listeners
    listens = isinstance(listeners, Unknown) or PEER_PORT in {each.port for each in conflicts(listeners, target)}
    return listens and target.name in state.healthy

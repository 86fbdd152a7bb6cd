"""Decides who listens on a member's ports, and whether a host's probe shows a blocked one."""

from collections.abc import Iterable
from ipaddress import ip_address

from nornir_etcd.etcd.urls import METRICS_PORT, PEER_PORT
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_urls import ALL, metrics_address
from nornir_etcd.model.observation import Listener
from nornir_etcd.model.own_urls import further_peer_addresses
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown


def conflicts(listeners: Iterable[Listener], member: Member) -> list[Listener]:
    """Return the listeners that would conflict with the member's etcd."""
    return [listener for listener in listeners if _conflicts(listener, member)]


def _conflicts(listener: Listener, member: Member) -> bool:
    """Whether it would conflict with etcd: it listens on all addresses, on loopback or on one of the member's."""
    address = ip_address(listener.address)
    address = getattr(address, "ipv4_mapped", None) or address
    if address.is_unspecified or address.is_loopback:
        return True
    if listener.port == METRICS_PORT and metrics_address(member.settings) in (ALL, str(address)):
        return True
    try:
        return address == ip_address(member.address)
    except ValueError:  # a member with a DNS name listens on all addresses
        return True


def reaches(source: MemberState, target: MemberState) -> bool:
    """Whether a host has connected to a member's peer port, at one of its addresses."""
    addresses = (target.address, *further_peer_addresses(target))
    return any(source.host_details.peers.get(address) == "open" for address in addresses)


def is_blocked(source: MemberState, target: MemberState, state: ClusterState) -> bool:
    """Whether a host cannot connect to a peer port. A refusal only counts if a healthy member listens there."""
    if reaches(source, target):
        return False
    probe = source.host_details.peers.get(target.address)
    if probe != "refused":
        return probe == "silent"
    listeners = target.host.listeners
    listens = isinstance(listeners, Unknown) or PEER_PORT in {each.port for each in conflicts(listeners, target)}
    return listens and target.name in state.healthy

"""Finds the listeners on a member's ports, and decides from a host's probes whether a peer port is blocked."""

from collections.abc import Iterable
from ipaddress import ip_address

from nornir_etcd.etcd.urls import METRICS_PORT, PEER_PORT
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_urls import ALL_ADDRESSES, metrics_address
from nornir_etcd.model.observation import Listener
from nornir_etcd.model.own_urls import further_peer_addresses
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown


def conflicts(listeners: Iterable[Listener], member: Member) -> list[Listener]:
    """Return the listeners that would conflict with the member's etcd."""
    return [listener for listener in listeners if _conflicts(listener, member)]


def _conflicts(listener: Listener, member: Member) -> bool:
    """Whether a listener would conflict with etcd: it binds all addresses, loopback, or an address of the member."""
    address = ip_address(listener.address)
    address = getattr(address, "ipv4_mapped", None) or address
    if address.is_unspecified or address.is_loopback:
        return True
    if listener.port == METRICS_PORT and metrics_address(member.settings) in (ALL_ADDRESSES, str(address)):
        return True
    try:
        return address == ip_address(member.address)
    except ValueError:  # A member with a DNS name listens on all addresses.
        return True


def reaches(source: MemberState, target: MemberState) -> bool:
    """Whether the host of `source` could connect to the peer port of `target`, at any of its addresses."""
    addresses = (target.address, *further_peer_addresses(target))
    return any(source.host_details.peers.get(address) == "open" for address in addresses)


def is_blocked(source: MemberState, target: MemberState, state: ClusterState) -> bool:
    """Whether `source` cannot connect to the peer port of `target`.

    A refused connection only counts if a healthy member listens there.
    """
    if reaches(source, target):
        return False
    probe = source.host_details.peers.get(target.address)
    if probe != "refused":
        return probe == "silent"
    listeners = target.host.listeners
    listens = isinstance(listeners, Unknown) or PEER_PORT in {
        listener.port for listener in conflicts(listeners, target)
    }
    return listens and target.name in state.healthy

"""Reports whether the controller and each member can connect to the peer port of every member."""

from collections.abc import Iterator
from typing import Literal

from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation
from nornir_etcd.report.model import Link
from nornir_etcd.unknown import NOT_READ, Unknown

CONTROLLER = "controller"


def mesh(cluster: Cluster, observation: ClusterObservation) -> list[Link]:
    """Return the connections to all peer ports: from the controller first, then from each member, in inventory order.

    Members are omitted as sources if no host has probed its peers. The result is empty if nothing is known.
    """
    links = [_from_controller(member, observation.endpoints[member.name]) for member in cluster.members]
    has_probes = any(not isinstance(host.host_details, Unknown) for host in observation.hosts.values())
    if has_probes and Fact.PEERS in observation.facts:
        links += [link for member in cluster.members for link in links_from(member, cluster, observation)]
    return links if any(link.state != "unknown" for link in links) else []


def links_from(member: Member, cluster: Cluster, observation: ClusterObservation) -> Iterator[Link]:
    """Yield whether a member's host reaches each other member's peer port. A failed TLS handshake counts as refused."""
    host = observation.hosts[member.name]
    details = host.error or host.host_details
    for peer in cluster.members:
        if peer.name == member.name:
            continue
        probe = details if isinstance(details, Unknown) else details.peers.get(peer.address, NOT_READ)
        if probe == "open" and (reason := host.handshakes.get(peer.address)):
            yield Link(source=member.name, target=peer.name, state="refused", reason=reason)
        elif isinstance(probe, Unknown):
            yield Link(source=member.name, target=peer.name, state="unknown", reason=probe.reason)
        else:
            yield Link(source=member.name, target=peer.name, state=probe)


def _from_controller(member: Member, endpoint: EndpointObservation) -> Link:
    """Return the result of the controller's own connection; unknown if only the host has tried."""
    state: Literal["open", "refused", "silent", "unknown"] = "open" if endpoint.peer_port else "refused"
    reason = ""
    if endpoint.via == "ssh":
        state = "unknown"
        reason = "checked through the host's SSH session (etcd_via)"
    elif isinstance(endpoint.peer_port, Unknown):
        # If the client port does not answer, the peer port is not tried. Then only the reason is known.
        state = "unknown" if isinstance(endpoint.client_port, Unknown) else "silent"
        reason = endpoint.peer_port.reason
    return Link(source=CONTROLLER, target=member.name, state=state, reason=reason)

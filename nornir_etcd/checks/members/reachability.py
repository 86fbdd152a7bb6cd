"""Checks that hosts and ports are reachable: from the controller or through SSH (etcd_via), and from the peers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from nornir_etcd.checks.certificates.pem import certificate_on_disk
from nornir_etcd.checks.certificates.served import RENEW
from nornir_etcd.checks.kinds import ENDPOINT, HOST, Check, Checks, ClusterState, Finding, MemberState, declared
from nornir_etcd.etcd.urls import PEER_PORT
from nornir_etcd.model.facts import Fact
from nornir_etcd.plan.ports import reaches
from nornir_etcd.report.mesh import links_from
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.etcd.transport import Port

MESH = "https://etcd.io/docs/v3.5/op-guide/clustering/: every member dials every other one"
START = "start the host, or repair its network; if it has a new address, put that into the inventory"

check = Checks()


@check.member("host.unreachable", HOST, "critical", needs=Fact.PEERS | Fact.HANDSHAKES)
def _check_host(check: Check, member: MemberState) -> Finding:
    """Does the host answer over SSH?

    A host is only called down if others answer. Otherwise the controller's own network may be the cause.

    Severity: critical if SSH and etcd's ports all fail; unknown if only SSH fails.

    Cause: The machine is off or still starting, its address has changed, or a firewall or route blocks it. If no host
    answers, this machine's own network is the likely cause. If only SSH fails, the message shows why, for example an
    unknown host key or a rejected login.

    Remedy: Start the host or repair the network. If it has a new address, put that into the inventory. If only SSH
    fails, correct the cause in the message.
    """
    error = member.host.error
    endpoint = member.endpoint
    if error is None:
        return check.ok("answers over SSH")
    check = check.showing(ssh=error.reason)
    is_silent = isinstance(endpoint.client_port, Unknown) and endpoint.via == "direct"
    if is_silent and not check.facts.statuses and all(host.host.error for host in check.state.members):
        remedy = "look at this machine's own network first: VPN, routes, firewall"
        return check.critical(f"neither SSH nor port {member.client_port} answers", remedy)
    if member.host.refuses_ssh and not (endpoint.client_port or endpoint.peer_port):
        fault = f"is down or still starting: SSH, {member.client_port} and {PEER_PORT} refuse connections"
        start = "otherwise start its SSH server, or correct its port in the inventory"
        remedy = f"if it is starting, run `nornir-etcd verify` again in a minute; {start}"
        return check.plural("are").critical(fault, remedy)
    port_states = _peer_port_states(check.state, member)
    if is_silent and "open" not in port_states:
        is_peer_silent = "silent" in port_states
        ports = f", {member.client_port} and {PEER_PORT}" if is_peer_silent else f" and port {member.client_port}"
        return check.plural("are").critical(f"is down: SSH{ports} do not answer", START)
    return check.unknown(error, "make the host reachable over SSH; until then, the checks that need SSH cannot run")


def _peer_port_states(state: ClusterState, member: MemberState) -> set[str]:
    """Return the states in which the other members see a member's peer port."""
    peers = (peer for peer in state.members if peer.name != member.name)
    links = (link for peer in peers for link in links_from(peer, state.cluster, state.observation))
    return {link.state for link in links if link.target == member.name}


@check.member("client.unreachable", ENDPOINT, "critical", settings=("etcd_via", "etcd_timeout"))
def _check_client(check: Check, member: MemberState) -> Finding:
    """Does the client port answer?

    Cause: If the port refuses connections, etcd does not run or listens on another address. If it is silent, the host
    is down or a firewall drops the packets.

    Remedy: See `container.down` and `host.unreachable` first. If etcd runs, open the port, or set `etcd_via` to `auto`
    or `ssh` to reach it through the host's SSH session.
    """
    return _evaluate_port(check, member, "client")


@check.member("peer.unreachable", ENDPOINT, "critical", only=declared, settings=("etcd_via", "etcd_timeout"))
def _check_peer(check: Check, member: MemberState) -> Finding:
    """Does the peer port answer?

    Cause: If the port refuses connections, etcd does not run or listens on another address. If it is silent, the host
    is down or a firewall drops the packets.

    Remedy: See `container.down` and `host.unreachable` first. If only the members may reach this port, set `etcd_via`
    to `auto` or `ssh`: the port is then checked through the host's SSH session.
    """
    return _evaluate_port(check, member, "peer")


def _evaluate_port(check: Check, member: MemberState, name: Port) -> Finding:
    port = member.peer_port
    is_open = member.endpoint.peer_port
    if name == "client":
        port = member.client_port
        is_open = member.endpoint.client_port
    check = check.showing(port=port)
    if member.endpoint.via == "ssh":
        check = check.showing(via="ssh")
        is_open = check.require(is_open)  # Through SSH, an unknown result means that the host did not try the port.
    if isinstance(is_open, Unknown):
        remedy = "see whether the host is up and a firewall lets the port through"
        return check.critical(f"the {name} port does not answer: {is_open.reason}", remedy)
    if is_open:
        return check.ok(f"the {name} port answers")
    remedy = "see whether etcd runs there, and read its log"
    return check.critical(f"{member.address} port {port} refuses connections: nothing listens there", remedy)


@check.member("peer.mesh", HOST, "critical", rule=MESH, needs=Fact.PEERS | Fact.HANDSHAKES)
def _check_mesh(check: Check, member: MemberState) -> Iterator[Finding]:
    """Does this host reach every other member, and do they accept its certificate?

    Severity: critical if a member is not reached or rejects the certificate; warning if it is only reached at another
    of its peer URLs.

    Cause: The other member is down, or a firewall blocks port 2380. A rejected certificate has expired, is from another
    CA, or lacks the address that peers see, for example behind NAT.

    Remedy: Start the other member, or allow TCP port 2380 between all members. If the certificate has expired, run
    `nornir-etcd certs renew`. Otherwise add any missing address to `etcd_extra_sans`, and run `nornir-etcd certs`.
    """
    if len(check.state.members) == 1:
        return
    links = list(links_from(member, check.state.cluster, check.state.observation))
    states = {link.target: link.reason or link.state for link in links}
    check = check.showing(**states)
    broken = [link for link in links if link.state in {"refused", "silent"}]
    blocked = ", ".join(
        f"{link.target} at {check.state.cluster.member(link.target).peer_url} ({states[link.target]})"
        for link in broken
    )
    doubtful = {link.target: link.reason for link in links if link.state == "unknown"}
    if any(link.reason for link in broken):
        yield check.critical(f"its peers do not accept it: {blocked}", _rejection_remedy(check, member))
    elif broken and all(reaches(member, check.state.member(link.target)) for link in broken):
        remedy = f"allow TCP port {PEER_PORT} between all members at all their addresses"
        yield check.plural("do").warning(f"does not reach {blocked}, but does reach another of its peer URLs", remedy)
    elif broken:
        remedy = f"if refused, check that the member runs; if silent, allow TCP port {PEER_PORT} between all members"
        yield check.plural("do").critical(f"does not reach the peer port of {blocked}", remedy)
    elif doubtful:
        yield unknown_peers(check, doubtful)
    else:
        yield check.ok(f"reaches {', '.join(states)}")


def _rejection_remedy(check: Check, member: MemberState) -> str:
    """Return what to do about a certificate that peers reject."""
    leaf = certificate_on_disk(member, "peer")
    if not isinstance(leaf, Unknown) and leaf.info.not_after <= check.facts.now:
        return RENEW
    nat = "if there is NAT between the members, first add the address that peers see to etcd_extra_sans"
    return f"run `nornir-etcd certs`; {nat}"


def unknown_peers(check: Check, reasons: Mapping[str, str]) -> Finding:
    """Return the unknown finding for peers whose port could not be probed. `reasons` has the reason for each."""
    fault = f"it is not known whether it reaches the peer port of {', '.join(reasons)}"
    remedy = "check that the host answers, and that it has `timeout` and either `bash` or `nc`"
    return check.unknown(f"{fault}: {'; '.join(dict.fromkeys(reasons.values()))}", remedy)

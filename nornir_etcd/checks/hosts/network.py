"""Checks that no other process uses etcd's ports, and that the members' hosts reach each other."""

from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState, has_peers, started_hosts
from nornir_etcd.checks.members.reachability import unknown_peers
from nornir_etcd.etcd.urls import PEER_PORT, PORTS
from nornir_etcd.plan.deployment.origin import foreign_listeners, listening_process
from nornir_etcd.plan.ports import conflicts, is_blocked
from nornir_etcd.unknown import NOT_READ, Unknown

check = Checks()


@check.member("preflight.port", HOST, "critical", only=started_hosts)
def check_ports(check: Check, member: MemberState) -> Finding:
    """Are etcd's ports used by the member only?

    Cause: Another program or another etcd listens on one of the member's ports.

    Remedy: Move that program to other ports, or choose another host. The member's ports cannot be changed.
    """
    host = member.host
    read = host.error or host.listeners
    listeners = conflicts(check.require(read, "the ports could not be read", "see /proc/net/tcp on the host"), member)
    check = check.showing(
        **{f"{listener.port} {listener.address}": listening_process(listener) for listener in listeners}
    )
    foreign = foreign_listeners(listeners, host.containers)
    if member.deploy_mode.is_in_container and host.process:  # Its cgroup is that of the container, not of the unit.
        foreign = [listener for listener in foreign if listener.pid != host.process.pid]
    if member.name in check.state.healthy:
        # A healthy member owns its ports, even if its process's cgroup does not contain the container's name. Verify
        # reports other processes that are certainly not etcd. They do not prevent a plan.
        is_planned = bool(check.facts.concern.started)
        foreign = [listener for listener in foreign if listener.process not in {"", "etcd"} and not is_planned]
    if not foreign:
        return check.ok(f"nothing else listens on ports {', '.join(map(str, PORTS))}")
    if isinstance(host.containers, Unknown) and all(listener.process == "etcd" for listener in foreign):
        fault = f"an etcd listens on the ports, and it is not known if it is this member: {host.containers.reason}"
        return check.unknown(fault, "check that the runtime answers")
    owners = dict.fromkeys(f"{listener.port} by {listening_process(listener)}" for listener in foreign)
    # Do not suggest stopping that process, because something may depend on it.
    remedy = "let it listen on other ports, or choose another host: etcd's ports are fixed"
    return check.critical(f"ports are taken: {', '.join(owners)}", remedy)


@check.member("preflight.peer", HOST, "critical", only=has_peers)
def _check_peers(check: Check, member: MemberState) -> Finding:
    """Does the host reach the peer port of every other member?

    A refused connection shows that the network is open, but nothing listens yet. This is a problem only if that member
    is serving. Before a bootstrap, it may also be a firewall that sends the reset instead of the host.

    Cause: A firewall or a missing route blocks port 2380 between two hosts.

    Remedy: Allow TCP port 2380 between all members, in both directions.
    """
    probes = [
        (other, member.host_details.peers.get(other.address, NOT_READ))
        for other in check.state.members
        # Other findings report hosts that do not answer at all. The plan may change the other hosts without them.
        if other != member
        and other.host.error is None
        and not check.facts.concern.started.isdisjoint((member.name, other.name))
    ]
    unread = {other.name: probe.reason for other, probe in probes if isinstance(probe, Unknown)}
    check = check.showing(**{other.name: probe for other, probe in probes} | unread)
    blocked = [f"{other.name} ({other.peer_url})" for other, _ in probes if is_blocked(member, other, check.state)]
    if blocked:
        remedy = f"allow TCP port {PEER_PORT} between all members, in both directions"
        return check.plural("do").critical(f"does not reach the peer port of {', '.join(blocked)}", remedy)
    if unread:
        return unknown_peers(check, unread)
    return check.ok("reaches the peer port of every other host that answers")

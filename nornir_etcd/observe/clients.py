"""Reads who is connected to the members' client ports. etcd itself does not report that."""

import ipaddress
import re
import socket
from contextlib import suppress

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.exceptions import RemoteError, one_line
from nornir_etcd.model.clients import ConnectedClients, Socket, client_listeners
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown

_END = r"\[?([0-9a-f.:]+)\]?(?:%\S+)?:(\d{1,5})"
_LINE = re.compile(rf'\d+ +\d+ +{_END} +{_END}(?: +users:\(\("([ !#-~]{{1,15}})"(?:,pid=(\d{{1,9}}))?)?')


def observe_clients(nr: Nornir, state: ClusterState) -> ConnectedClients:
    """Return the connections to the client ports of a cluster. This takes one round trip to each host."""
    sockets = run_on_hosts(nr, _read_sockets, hosts=[member.name for member in state.members], state=state)
    peers = {end.peer_address for ends in sockets.values() if not isinstance(ends, Unknown) for end in ends}
    return ConnectedClients(sockets, frozenset(filter(_is_own_address, peers)))


def _read_sockets(task: Task, state: ClusterState) -> Maybe[tuple[Socket, ...]]:
    member = state.member(task.host.name)
    ports = sorted({port for server in state.members for _, port in client_listeners(server)})
    either_end = " or ".join(f"sport = :{port} or dport = :{port}" for port in ports)
    script = f"ss -Htnp state established '( {either_end} )'"
    deadline = member.settings.etcd_host_timeout
    try:
        answer = run_script(task.host, task.nornir.config, script, deadline=deadline, purpose="list etcd's clients")
    except RemoteError as error:
        return Unknown(one_line(error))
    return parse_sockets(answer.stdout.decode(errors="replace"))


def parse_sockets(text: str) -> tuple[Socket, ...]:
    """Parse the output of `ss -Htnp state established`. Other lines are skipped."""
    sockets = []
    for fields in filter(None, map(_LINE.match, text.splitlines())):
        address, port, peer, peer_port, process, pid = fields.groups("")
        with suppress(ValueError):
            sockets.append(
                Socket(_unmapped(address), int(port), _unmapped(peer), int(peer_port), process, int(pid or 0))
            )
    return tuple(sockets)


def _unmapped(address: str) -> str:
    """Return an address in its usual form. A socket for both families shows IPv4 as `::ffff:10.0.0.1`."""
    parsed = ipaddress.ip_address(address)
    return str(getattr(parsed, "ipv4_mapped", None) or parsed)


def _is_own_address(address: str) -> bool:
    """Whether this machine has an address. Only then can a socket be bound to it."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.bind((address, 0))
        return not ipaddress.ip_address(address).is_loopback
    return False

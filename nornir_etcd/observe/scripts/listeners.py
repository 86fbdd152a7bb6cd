"""Finds the processes that listen on etcd's ports.

They are part of every observation, because only they show whether a member serves anybody. If a port refuses the
controller, this proves nothing: it may be a firewall's answer, or the address may belong to another host.
"""

import re
from ipaddress import IPv4Address, IPv6Address

from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.urls import PORTS
from nornir_etcd.model.observation import Listener
from nornir_etcd.util.shell_scripts import load_scripts

MAX_SOCKETS = 100
"""Maximum number of sockets to read: each port has one for each address."""

_LISTENING_SOCKET = (
    r"(?m)^ *\d+: ([0-9A-F]{8}|[0-9A-F]{32}):([0-9A-F]{4}) [0-9A-F]+:0000 0A(?: +\S+){5} +(\d+)(?: .*)?$"
)
_SOCKET_HOLDER = r"(?m)^socket (\d{1,20}) /proc/(\d{1,10})/fd:$"
_OWNER = r"(?m)^owner (\d{1,10})\|(\d{0,10})\|(.*)\|([^|\n]*)$"
_PROCESS = r"(?m)^/proc/(\d{1,10})/comm:etcd$"
_IPV4_BYTES = 4


def shell_functions() -> str:
    """Return a script that defines the shell functions of `IDENTITY`, `ports` and `names_of`."""
    hex_ports = "|".join(f"{port:04X}" for port in PORTS)
    return load_scripts(*IDENTITY, "observe/scripts/listeners.sh", hex_ports=hex_ports)


def ports_script() -> str:
    """Return a script that only lists the sockets on etcd's ports, with their processes."""
    return f'{shell_functions()}\nports "$(listening_sockets)"'


def parse_listeners(text: str) -> tuple[Listener, ...]:
    """Return the sockets from the output of `ports`, by port and address, without those that were closed meanwhile."""
    text, has_later, later = text.partition("\nlater\n")
    open_later = {inode for _, _, inode in re.findall(_LISTENING_SOCKET, later)}
    processes = {inode: int(pid) for inode, pid in re.findall(_SOCKET_HOLDER, text)}
    owners = {int(pid): owner for pid, *owner in re.findall(_OWNER, text)}
    listeners = []
    for address, port, inode in re.findall(_LISTENING_SOCKET, text):
        listener = Listener(int(port, 16), _parse_address(address))
        if owner := owners.get(pid := processes.get(inode, 0)):
            uid, process, cgroup = owner
            listener = listener._replace(pid=pid, uid=int(uid or -1), process=process, cgroup=cgroup)
        if owner or not has_later or inode in open_later:
            listeners.append(listener)
    return tuple(sorted(listeners, key=lambda listener: (listener.port, listener.address))[:MAX_SOCKETS])


def without_ended_etcd(listeners: tuple[Listener, ...], etcds: str) -> tuple[Listener, ...]:
    """Return the sockets, except those of an etcd that has exited since they were listed.

    Args:
        listeners: the sockets as they were read.
        etcds: the later output of `names_of` for their owners.
    """
    running = {int(pid) for pid in re.findall(_PROCESS, etcds)}
    return tuple(listener for listener in listeners if listener.process != "etcd" or listener.pid in running)


def _parse_address(text: str) -> str:
    """Return an address from /proc/net/tcp, which has 32-bit numbers in the host's byte order (little-endian)."""
    raw = b"".join(bytes.fromhex(text[at : at + 8])[::-1] for at in range(0, len(text), 8))
    return str(IPv4Address(raw) if len(raw) == _IPV4_BYTES else IPv6Address(raw))

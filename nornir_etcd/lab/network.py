"""A lab's network: a bridge, a subnet from a small pool, and one veth pair per host."""

import re
import socket
from ipaddress import IPv6Address
from pathlib import Path

from nornir_etcd.lab.machine import LabError, run_program

# The possible indices of labs. The lab with the index N has the subnets 10.77.N.0/24 and fd77:6e65:N::/64.
POOL = range(100)
BRIDGE_HOST = 1
REGISTRY_HOST = 2
FIRST_NODE = 11
MAX_HOSTS = 200


def has_ipv6() -> bool:
    """Return whether IPv6 is enabled on this machine."""
    switch = Path("/proc/sys/net/ipv6/conf/all/disable_ipv6")
    return switch.exists() and switch.read_text(encoding="ascii").strip() == "0"


def ipv4_address(index: int, host: int) -> str:
    """Return a host's IPv4 address."""
    return f"10.77.{index}.{host}"


def ipv6_address(index: int, host: int) -> str:
    """Return a host's IPv6 address."""
    return str(IPv6Address(f"fd77:6e65:{index:x}::{host:x}"))


def hardware_address(index: int, host: int) -> str:
    """Return a host's hardware address. It is fixed, so that the other hosts' ARP entries outlast a power cycle."""
    return f"02:6e:65:{index:02x}:00:{host:02x}"


def bridge_name(index: int) -> str:
    """Return the name of a lab's bridge."""
    return f"nel{index}"


def veth_name(index: int, host: int) -> str:
    """Return the name of the machine's end of a host's veth pair."""
    return f"nel{index}-{host}"


def interface_names() -> set[str]:
    """Return the names of the machine's interfaces. /sys/class/net would still list one that is being removed."""
    return {name for _index, name in socket.if_nameindex()}


def free_index(used: set[int]) -> int:
    """Choose a lab index whose bridge name and subnet are free.

    Raises:
        LabError: all are in use.
    """
    routes = run_program("ip", "-4", "route", "show", "table", "all").stdout
    used |= {int(index) for index in re.findall(r"\b10\.77\.(\d+)\.", routes)}
    for index in POOL:
        if index not in used and bridge_name(index) not in interface_names():
            return index
    raise LabError("lab: network: no subnet 10.77.N.0/24 is free; remove another lab")


def add_bridge(index: int) -> None:
    """Create a lab's bridge, and give it the machine's address in this network."""
    bridge = bridge_name(index)
    address = hardware_address(index, BRIDGE_HOST)
    _run_ip(
        f"link add {bridge} address {address} type bridge forward_delay 0 mcast_snooping 0",
        *_interface_commands(index, BRIDGE_HOST, bridge),
    )


def connect_host(index: int, host: int, pid: int) -> None:
    """Connect a host, identified by its init's process ID, to the lab's bridge. Its eth0 gets the host's addresses."""
    veth = veth_name(index, host)
    pair = f"link add {veth} type veth peer name eth0 address {hardware_address(index, host)} netns {pid}"
    _run_ip(pair, f"link set {veth} master {bridge_name(index)} up")
    _run_ip(*_interface_commands(index, host, "eth0"), prefix=("nsenter", f"--net=/proc/{pid}/ns/net"))


def _interface_commands(index: int, host: int, interface: str) -> list[str]:
    """Return the commands for `ip -batch` that give an interface a host's addresses and bring it up."""
    ipv6 = [f"address add {ipv6_address(index, host)}/64 dev {interface} nodad"] if has_ipv6() else []
    return [f"address add {ipv4_address(index, host)}/24 dev {interface}", *ipv6, f"link set {interface} up"]


def _run_ip(*lines: str, prefix: tuple[str, ...] = ()) -> None:
    run_program(*prefix, "ip", "-batch", "-", stdin="\n".join(lines) + "\n")


def remove_bridge(index: int) -> None:
    """Remove a lab's bridge, and the machine's ends of its veth pairs."""
    for interface in sorted(interface_names(), reverse=True):
        if interface.partition("-")[0] == bridge_name(index):
            delete_interface(interface)


def delete_interface(name: str) -> None:
    """Remove an interface, unless the kernel has already removed it with its host's namespace."""
    try:
        run_program("ip", "link", "delete", name)
    except LabError:
        if name in interface_names():
            raise

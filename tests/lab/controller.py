"""A network namespace for the controller, so that something can stand between it and a lab's bridge.

The namespace has no name and no process of its own: the kernel removes it when the last thread has left it.
"""

from __future__ import annotations

import os
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.lab import network
from nornir_etcd.lab.machine import run_program

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab

HOST = 250
"""The controller's number in the lab's network."""
INTERFACE = "eth0"
NAMESPACE = Path("/proc/thread-self/ns/net")


def address(lab: Lab) -> str:
    """Return the controller's IPv4 address."""
    return network.ipv4_address(lab.nodes[0].index, HOST)


def bridge_port(lab: Lab) -> str:
    """Return the name for the interface that leads from the lab's bridge to the controller."""
    return network.veth_name(lab.nodes[0].index, HOST)


def join_bridge(lab: Lab) -> None:
    """Add that interface to the bridge."""
    # A bridge takes the lowest hardware address of its ports, and the hosts remember its present one.
    bridge = network.bridge_name(lab.nodes[0].index)
    run_program("ip", "link", "set", bridge_port(lab), "address", "fe:ff:ff:ff:ff:ff", "master", bridge, "up")


@contextmanager
def own_network() -> Iterator[None]:
    """Move this thread into a new network namespace. Threads and processes that it starts are there too."""
    with NAMESPACE.open("rb") as former:
        os.unshare(os.CLONE_NEWNET)
        try:
            yield
        finally:
            os.setns(former, os.CLONE_NEWNET)


def bring_up(lab: Lab) -> None:
    """Give `INTERFACE` the controller's address. Call it in `own_network`."""
    # The hosts remember the hardware address from one namespace to the next.
    run_program("ip", "link", "set", INTERFACE, "address", f"02:6e:65:00:00:{HOST:02x}", "up")
    run_program("ip", "address", "add", f"{address(lab)}/24", "dev", INTERFACE)
    run_program("ip", "link", "set", "lo", "up")

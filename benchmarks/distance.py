"""A delay between the controller and a lab: two hubs of vde with a wirefilter between them. It needs no netem."""

from __future__ import annotations

import socket
import subprocess
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.cost import PATIENCE, RunFailed
from nornir_etcd.lab.machine import attempts
from nornir_etcd.lab.node import SSH_PORT
from tests.lab import controller

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab

ROUND_TRIP_MS = 50
TOLERANCE = 0.2
PROBES = 20


@contextmanager
def far_from(lab: Lab) -> Iterator[float]:
    """Delay the traffic of the programs that this thread starts in the block. Yield the measured round trip in ms.

    Raises:
        RunFailed: the link did not start, or has another round trip.
    """
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="vde-")))
        stack.enter_context(_hub(folder / "hosts", controller.bridge_port(lab)))
        controller.join_bridge(lab)
        stack.enter_context(controller.own_network())
        stack.enter_context(_hub(folder / "controller", controller.INTERFACE))
        controller.bring_up(lab)
        ends = f"{folder}/hosts:{folder}/controller"
        stack.enter_context(_running("wirefilter", "-v", ends, "-d", str(ROUND_TRIP_MS / 2)))
        round_trip = min(_connect_ms(lab.nodes[0].address) for _ in range(PROBES))  # Load can only add time.
        if abs(round_trip / ROUND_TRIP_MS - 1) > TOLERANCE:
            raise RunFailed(f"expected a round trip of {ROUND_TRIP_MS} ms, found {round_trip:.1f} ms")
        yield round_trip


def _connect_ms(address: str) -> float:
    started = time.monotonic()
    with socket.create_connection((address, SSH_PORT), timeout=PATIENCE):
        return 1000 * (time.monotonic() - started)


@contextmanager
def _hub(sockets: Path, interface: str) -> Iterator[None]:
    """Run a vde hub with a new TAP device during the block. The device disappears with the hub."""
    with _running("vde_switch", "--hub", "--sock", str(sockets), "--tap", interface):
        for _ in attempts(PATIENCE):
            if (sockets / "ctl").exists() and interface in dict(socket.if_nameindex()).values():
                break
        else:
            raise RunFailed(f"vde_switch: expected {interface} within {PATIENCE} s")
        yield


@contextmanager
def _running(*argv: str) -> Iterator[None]:
    """Run a program during the block. It also ends if this process is killed."""
    command = ["setpriv", "--pdeathsig", "KILL", *argv]
    # vde_switch and wirefilter exit when their stdin is closed.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:  # noqa: S603 - see callers
        try:
            yield
        finally:
            process.kill()

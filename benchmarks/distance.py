"""A delay between the controller and a lab: two hubs of vde with a wirefilter between them. It needs no netem.

A token bucket (tc-tbf(8)) can also limit the rate at which the controller sends.
"""

from __future__ import annotations

import json
import socket
import subprocess
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.cost import PATIENCE, RunFailed
from benchmarks.figures import MB
from benchmarks.floor import ssh_everywhere
from nornir_etcd.lab.machine import attempts, run_program
from nornir_etcd.lab.node import SSH_PORT
from tests.lab import controller

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab

ROUND_TRIP_MS = 50
TOLERANCE = 0.2
PROBES = 20
MEGABITS = 100
PROBE_BYTES = 120 * MB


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


def limit_rate(lab: Lab) -> float:
    """Limit what the controller sends to all hosts together, until the enclosing `far_from` ends.

    Returns:
        The Mbit/s of data that OpenSSH then carries. Headers take about 5 % of the link.

    Raises:
        RunFailed: the call is outside `far_from`, or the link has another rate.
    """
    if _route(lab)["prefsrc"] != controller.address(lab):
        raise RunFailed("not limiting the machine's own network; call limit_rate inside far_from")
    bucket = ("tbf", "rate", f"{MEGABITS}mbit", "burst", "64kb", "latency", f"{2 * ROUND_TRIP_MS}ms")
    run_program("tc", "qdisc", "replace", "dev", controller.INTERFACE, "root", *bucket)
    login = ssh_everywhere(lab, lambda _: "true")
    with tempfile.NamedTemporaryFile() as file:
        file.truncate(PROBE_BYTES // lab.hosts)
        upload = ssh_everywhere(lab, lambda _: "cat >/dev/null", Path(file.name))
    megabits = 8 * PROBE_BYTES / MB / (upload.wall - login.wall)
    if abs(megabits / MEGABITS - 1) > TOLERANCE:
        raise RunFailed(f"expected a link of {MEGABITS} Mbit/s, found {megabits:.0f} Mbit/s")
    return megabits


def bytes_sent(lab: Lab) -> int:
    """Return how much the controller has sent to a lab's hosts so far, including headers."""
    (link,) = json.loads(run_program("ip", "-json", "-stats", "link", "show", _route(lab)["dev"]).stdout)
    return int(link["stats64"]["tx"]["bytes"])


def _route(lab: Lab) -> dict[str, str]:
    (route,) = json.loads(run_program("ip", "-json", "route", "get", lab.nodes[0].address).stdout)
    return dict(route)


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

"""Counts the round trips that a program waits for, one after another, between itself and lab hosts.

The program runs in a network namespace, and a relay is its only link. The relay holds what the hosts send until neither
side has anything left to do, and then delivers all of it at once: a round. So the number of rounds is the slope of wall
time over delay, as if the delay were endless. Load changes it only if the relay mistakes a pause for the end of the
work, which adds a round.

TCP gets windows so large that slow start costs no round, and no timers that would act while frames are held.

As root, in a workspace of a lab that is up (the time limits must allow half a second for each round):

    PYTHONPATH=CHECKOUT python -m tests.lab.lock_step LAB nornir-etcd verify
"""

from __future__ import annotations

import fcntl
import os
import select
import socket
import struct
import subprocess
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.lab import Lab
from nornir_etcd.lab.machine import run_program
from tests.lab import controller
from tests.lab.activity import Activity

if TYPE_CHECKING:
    from collections.abc import Iterator

QUIET_LOOKS = 6
"""How often in a row nothing must work before a round is delivered."""
PAUSE = 0.004
"""Seconds between two looks."""
LONGEST_HOLD = 4.0
"""Seconds without a frame, after which a round is delivered anyway: a program may poll without ever resting."""
ROUTE = "initcwnd 2000 initrwnd 2000 rto_min 60s quickack 1 congctl reno"
"""Reno, because BBR spreads a window over the time of a round trip."""
BUFFERS = "4096 8388608 8388608"
TUNSETIFF = 0x400454CA
IFF_TAP_NO_PI = 0x1002
SYN = 0x02


class Connection(NamedTuple):
    """A TCP connection of the controller."""

    host: str
    port: int
    own_port: int


@dataclass
class Round:
    """The new bytes of each connection since the round before. A SYN is 0 bytes."""

    sent: Counter[Connection] = field(default_factory=Counter)
    received: Counter[Connection] = field(default_factory=Counter)


class Direction:
    """The frames that arrive at one TAP device."""

    def __init__(self, device: int, *, from_hosts: bool) -> None:
        self.device = device
        self._from_hosts = from_hosts
        self._ends: dict[Connection, int] = {}

    def frames(self) -> Iterator[bytes]:
        """Yield those that wait."""
        while select.select([self.device], [], [], 0)[0]:
            yield os.read(self.device, 65536)

    def note(self, frame: bytes, news: Counter[Connection]) -> None:
        """Add what a TCP frame carries, unless it only acknowledges, closes or repeats."""
        start = 14 + 4 * (frame[14] & 0x0F)
        source, target, sequence, _, offset, flags = struct.unpack_from("!HHIIBB", frame, start)
        size = 14 + int.from_bytes(frame[16:18], "big") - start - 4 * (offset >> 4)
        if self._from_hosts:
            connection = Connection(socket.inet_ntoa(frame[26:30]), source, target)
        else:
            connection = Connection(socket.inet_ntoa(frame[30:34]), target, source)
        end = sequence + size + bool(flags & SYN)
        ahead = (end - self._ends.get(connection, sequence)) % 2**32
        is_new = ahead > 0 if flags & SYN else size > 0 and 0 < ahead < 2**31
        if is_new:
            self._ends[connection] = end
            news[connection] += size


class Relay:
    """Passes the controller's frames on at once, and those of the hosts in rounds."""

    def __init__(self, controller_tap: int, bridge_tap: int, activity: Activity) -> None:
        self.rounds: list[Round] = []
        self.stop = threading.Event()
        self._controller = Direction(controller_tap, from_hosts=False)
        self._hosts = Direction(bridge_tap, from_hosts=True)
        self._activity = activity
        self._held: list[bytes] = []
        self._next = Round()

    def run(self) -> None:
        """Relay until `stop` is set."""
        empty: Round | None = None
        while self._await_rest():
            if empty and self._next.sent:
                # The controller has waited for it: for a refusal, or for an acknowledgement (Nagle's algorithm).
                self.rounds.append(empty)
            empty = None
            if self._held:
                if not self._next.received:
                    empty = self._next
                elif self._activity.has_controller():
                    self.rounds.append(self._next)
                self._next = Round()
            self._deliver()
        # Otherwise the hosts might never learn that the program has closed its connections.
        for _ in range(2):
            self._deliver()
            self._take_frames()

    def _deliver(self) -> None:
        for frame in self._held:
            os.write(self._controller.device, frame)
        self._held.clear()

    def _await_rest(self) -> bool:
        """Pass frames on until nothing works. Return False if the relay is stopped first."""
        quiet = 0
        last_frame = time.monotonic()
        while not self.stop.is_set():
            select.select([self._controller.device, self._hosts.device], [], [], PAUSE)
            if self._take_frames():
                quiet = 0
                last_frame = time.monotonic()
            elif quiet >= QUIET_LOOKS or time.monotonic() > last_frame + LONGEST_HOLD:
                return True
            else:
                quiet = 0 if self._activity.is_working() else quiet + 1
        return False

    def _take_frames(self) -> bool:
        """Return whether there was TCP traffic."""
        segments = 0
        for frame in self._controller.frames():
            if _is_tcp(frame):
                segments += 1
                self._controller.note(frame, self._next.sent)
            os.write(self._hosts.device, frame)
        for frame in self._hosts.frames():
            if not _is_tcp(frame):
                os.write(self._controller.device, frame)
            elif frame[33] == controller.HOST:  # a bridge floods what it cannot place
                segments += 1
                self._hosts.note(frame, self._next.received)
                self._held.append(frame)
        return segments > 0


@contextmanager
def counted(lab: Lab) -> Iterator[list[Round]]:
    """Yield the rounds of the programs that this thread starts in the block. They reach the hosts by IPv4."""
    hosts = {str(Path(f"/proc/{node.init()}/ns/net").readlink()) for node in lab.nodes}
    route = f"{controller.address(lab)} dev eth0"
    with ExitStack() as stack:
        bridge_tap = stack.enter_context(_tap(controller.bridge_port(lab)))
        controller.join_bridge(lab)
        for node in lab.nodes:
            node.run(f"ip route replace {route} {ROUTE}")
            stack.callback(node.run, f"ip route delete {route}")
        stack.enter_context(controller.own_network())
        controller_tap = stack.enter_context(_tap(controller.INTERFACE))
        controller.bring_up(lab)
        for node in lab.nodes:
            run_program("ip", "route", "add", node.address, "dev", controller.INTERFACE, *ROUTE.split())
        for name in ("tcp_rmem", "tcp_wmem"):
            Path("/proc/sys/net/ipv4", name).write_text(BUFFERS, encoding="ascii")
        relay = Relay(controller_tap, bridge_tap, Activity(str(controller.NAMESPACE.readlink()), hosts))
        relaying = stack.enter_context(ThreadPoolExecutor(max_workers=1)).submit(relay.run)
        try:
            yield relay.rounds
        finally:
            relay.stop.set()
            relaying.result()


def describe(rounds: list[Round]) -> str:
    """Return what each round carried: a line for each port, with the bytes sent>received of each connection."""
    lines = []
    for number, carried in enumerate(rounds, 1):
        ports: dict[int, list[str]] = {}
        for connection in sorted({*carried.sent, *carried.received}):
            sizes = f"{carried.sent[connection]}>{carried.received[connection]}"
            host = connection.host.rpartition(".")[2]
            ports.setdefault(connection.port, []).append(f".{host} {'connect' if sizes == '0>0' else sizes}")
        texts = [f"port {port:<5} {', '.join(connections)}" for port, connections in sorted(ports.items())]
        lines.append(f"{number:3}  " + ("\n     ".join(texts) or "no data"))
    return "\n".join([*lines, f"{len(rounds)} round trips (.host bytes sent>received)"])


def _is_tcp(frame: bytes) -> bool:
    return frame[12:14] == b"\x08\x00" and frame[23] == socket.IPPROTO_TCP


@contextmanager
def _tap(name: str) -> Iterator[int]:
    """Create a TAP device, which exists as long as it is open."""
    with Path("/dev/net/tun").open("r+b", buffering=0) as device:
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP_NO_PI))
        run_program("ip", "link", "set", name, "txqueuelen", "20000")
        yield device.fileno()


def main(lab: str, *command: str) -> int:
    """Run a command, print its rounds, and return its exit code."""
    with counted(Lab(lab)) as rounds:
        code = subprocess.call(command)  # noqa: S603 - the caller's own
    print(describe(rounds))  # noqa: T201 - its purpose
    return code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

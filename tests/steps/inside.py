"""Moments that no event marks, inside a step or a command, and a run that waits at one of them."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.apply.trial_start.run import FRESH_SECONDS
from nornir_etcd.model.own_keys import DIAGNOSE_KEY
from tests.faults.faults import Faults
from tests.steps.boundaries import Boundary, HeldRun

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.steps.stage import Stage


class Call(NamedTuple):
    """A call of a tool on a host, as `Faults.hold` takes it."""

    tool: str
    arguments: str
    passed_bytes: int = 0


TRIAL_START = Boundary("inside", "trial-start", 1)
TRANSFER = Boundary("inside", "transfer", 1)
PUT_FILE = Boundary("inside", "put_file", 1)
WATCH = Boundary("inside", "watch", 1)
CALLS = {
    TRIAL_START: Call("head", "*/run/nornir-etcd-trial-*/log"),  # The temporary etcd still runs at this call.
    TRANSFER: Call("zstd", "-dcq", passed_bytes=1_000_000),
    PUT_FILE: Call("dd", "bs=65536", passed_bytes=100_000),
}
MOVE = "move-member"
DEFRAGMENTATION = "defragment-offline"
"""Inside these two actions, the number of a boundary is that of the host."""
WHILE_STOPPED = Call("ln", "*/.defragmenting/old")
MOVE_MARKS = ("etc/kubernetes/etcd.yaml.moving", "etc/systemd/etcd.service.moving")


class RunHeldOnHosts(HeldRun):
    """A run whose scripts wait at a call of a tool, on these hosts or else on all."""

    def __init__(self, stage: Stage, argv: Sequence[str], call: Call, hosts: Sequence[str] = ()) -> None:
        self._stage = stage
        self._tool = call.tool
        self._faults = Faults(stage.lab)
        for host in hosts or stage.running:
            self._faults.hold(host, *call)
        super().__init__(stage.workspace, argv)

    def _waiting_host(self) -> str | None:
        return next((host for host in self._stage.running if self._faults.is_held(host, self._tool)), None)

    def release(self) -> None:
        time.sleep(FRESH_SECONDS)  # After a trial start of this length, the gate has to see the fault.
        for host in self._stage.running:
            self._faults.release(host, self._tool)

    def close(self) -> None:
        super().close()
        self._faults.undo()


class WatchingRun(HeldRun):
    """A run of `diagnose --write` that has begun to write. It need not wait, because it watches for long enough."""

    def __init__(self, stage: Stage, argv: Sequence[str]) -> None:
        self._stage = stage
        super().__init__(stage.workspace, argv)

    def _waiting_host(self) -> str | None:
        return "" if self._stage.has(self._stage.hosts[0], DIAGNOSE_KEY.decode()) else None


class MovingRun(HeldRun):
    """A run that has begun to move a host's member. It does not wait, but the member takes over a second to answer."""

    def __init__(self, stage: Stage, argv: Sequence[str], host: str) -> None:
        self._host = host
        self._marks = [stage.lab.root(host) / mark for mark in MOVE_MARKS]
        super().__init__(stage.workspace, argv)

    def _waiting_host(self) -> str | None:
        return self._host if any(mark.exists() for mark in self._marks) else None


def held_run(stage: Stage, argv: Sequence[str], boundary: Boundary | None) -> HeldRun:
    """Start a run that waits at a boundary of any kind."""
    if boundary in CALLS:
        return RunHeldOnHosts(stage, argv, CALLS[boundary])
    if boundary == WATCH:
        return WatchingRun(stage, argv)
    if boundary and boundary[:2] == ("inside", MOVE):
        return MovingRun(stage, argv, stage.hosts[boundary.number - 1])
    if boundary and boundary[:2] == ("inside", DEFRAGMENTATION):
        return RunHeldOnHosts(stage, argv, WHILE_STOPPED, [stage.hosts[boundary.number - 1]])
    return HeldRun(stage.workspace, argv, boundary)

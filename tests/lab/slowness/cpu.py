"""A member that gets too little of the processor, or none at all."""

from __future__ import annotations

import os
import signal
import statistics
import time
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from tests import proc
from tests.lab.slowness.background import installed, neighbour, repeated
from tests.lab.slowness.cgroups import IS_V2, created, own_cgroup, setting
from tests.lab.slowness.scene import PROGRAMS, Expected, Scene

if TYPE_CHECKING:
    from collections.abc import Iterator
    from contextlib import AbstractContextManager
    from pathlib import Path
    from threading import Event


def cpu_quota(scene: Scene) -> Expected:
    """The limit is about half of what the member uses now, which depends on the machine and on who leads."""
    cores = _used_cores(scene.pid) * scene.random.uniform(0.45, 0.65)
    microseconds = max(1000, round(cores * 100_000))  # The default period is 100 ms, and the least quota 1 ms.
    cgroup = scene.keep(own_cgroup(scene.pid, "cpu"))
    scene.keep(setting(cgroup / ("cpu.max" if IS_V2 else "cpu.cfs_quota_us"), microseconds))
    return Expected("slow.cpu", (scene.victim,))


def cpu_hog(scene: Scene) -> Expected:
    """Processes with much more weight share one core with the member. The other members can use the other cores."""
    name = scene.random.choice(PROGRAMS)
    pid = scene.pid
    cores = os.sched_getaffinity(pid)
    core = scene.random.choice(sorted(cores))
    cgroup = scene.keep(own_cgroup(pid, "cpu"))
    sibling = scene.keep(created(cgroup.with_name(name)))
    weight = "cpu.weight" if IS_V2 else "cpu.shares"
    scene.keep(setting(cgroup / weight, 10))
    share = max(0.005, _used_cores(pid) * scene.random.uniform(0.5, 0.7))
    scene.keep(setting(sibling / weight, round(10 / share)))
    scene.undo.callback(_pin, pid, cores)
    _pin(pid, {core})
    path = scene.keep(installed(scene.node, "/bin/sh", name))
    hog = f"taskset -c {core} {path} -c 'while :; do :; done' & "
    scene.keep(neighbour(scene.node, hog * scene.random.randint(2, 4) + "wait", sibling))
    return Expected("slow.cpu", (scene.victim, name))


def stall(scene: Scene) -> Expected:
    stopped_seconds = scene.random.uniform(2, 4)
    running_seconds = scene.random.uniform(2, 4)
    standstill: partial[AbstractContextManager[None]]
    if scene.random.random() < 0.5:
        standstill = partial(_stopped, scene.pid)
    else:
        standstill = partial(_frozen, scene.keep(own_cgroup(scene.pid, "freezer")))

    def stop_once(ended: Event) -> None:
        with standstill():
            ended.wait(stopped_seconds)
        ended.wait(running_seconds)

    scene.keep(repeated(stop_once))
    return Expected("slow.stall", (scene.victim,))


def _used_cores(pid: int) -> float:
    """Return the median of some samples, so that a garbage collection does not count."""
    clock = (~pid << 3) | 2  # This is what clock_getcpuclockid(3) returns on Linux.
    samples = []
    for _ in range(5):
        before = time.clock_gettime(clock)
        time.sleep(0.3)
        samples.append((time.clock_gettime(clock) - before) / 0.3)
    return statistics.median(samples)


def _pin(pid: int, cores: set[int]) -> None:
    for thread in proc.folders(proc.PROC / str(pid) / "task"):
        with suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread.name), cores)


@contextmanager
def _stopped(pid: int) -> Iterator[None]:
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def _frozen(cgroup: Path) -> AbstractContextManager[None]:
    if IS_V2:
        return setting(cgroup / "cgroup.freeze", 1)
    return setting(cgroup / "freezer.state", "FROZEN")

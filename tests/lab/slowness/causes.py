"""The causes of slowness, by name. Their strengths suit the stage's ordinary load.

with stage(workspace) as staged, staged.ordinary_load():
    with CAUSES["slow_disk"](staged, "node-2", Random(1)) as expected:
        ...
    staged.settle()
"""

from __future__ import annotations

import threading
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING

from tests.lab.slowness import cpu, disk, maintenance, memory, network, traffic
from tests.lab.slowness.background import MAX_SECONDS
from tests.lab.slowness.scene import Expected, Scene

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from contextlib import AbstractContextManager
    from random import Random

    from tests.lab.slowness.stage import Stage

__all__ = ["CAUSES", "Expected"]


@contextmanager
def _in_effect(cause: Callable[[Scene], Expected], stage: Stage, victim: str, random: Random) -> Iterator[Expected]:
    """Bring about a cause until the block ends, or for `MAX_SECONDS`. Its keys stay until the stage settles."""
    with ExitStack() as undo:
        expected = cause(Scene(stage, victim, random, undo))
        timer = threading.Timer(MAX_SECONDS, undo.close)
        timer.start()
        try:
            yield expected
        finally:
            timer.cancel()
            timer.join()


CAUSES: dict[str, Callable[[Stage, str, Random], AbstractContextManager[Expected]]] = {
    cause.__name__: partial(_in_effect, cause)
    for cause in (
        disk.slow_disk,
        disk.busy_disk,
        network.delay,
        network.loss,
        cpu.cpu_quota,
        traffic.lister,
        traffic.writer,
        cpu.stall,
        cpu.cpu_hog,
        memory.memory_limit,
        traffic.slow_watcher,
        maintenance.defragmentation,
        maintenance.snapshot,
        maintenance.compaction,
    )
}

"""A memory limit that leaves room for a member's heap, but not for the pages of its database."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from tests.lab.slowness.background import repeated
from tests.lab.slowness.cgroups import IS_V2, own_cgroup, setting
from tests.lab.slowness.programs.load import Load
from tests.lab.slowness.scene import Expected, Scene

if TYPE_CHECKING:
    from pathlib import Path
    from threading import Event

KEYS = 400
VALUE_BYTES = 200_000


def memory_limit(scene: Scene) -> Expected:
    """A client reads single keys, from a disk as fast as a small cloud volume. Both are harmless with a cache."""
    cache_bytes = scene.random.randint(16, 28) * 2**20
    prefix = scene.draw_prefix()
    scene.stage.fill(prefix, KEYS, VALUE_BYTES)
    scene.keep(scene.stage.disks[scene.victim].throttled(scene.pid, "riops", scene.random.randint(200, 350)))
    cgroup = scene.keep(own_cgroup(scene.pid, "memory"))
    limit = cgroup / ("memory.max" if IS_V2 else "memory.limit_in_bytes")
    if not IS_V2:
        scene.keep(setting(cgroup / "memory.oom_control", 1, "0"))
    scene.keep(setting(limit, _unreclaimable_bytes(cgroup) + cache_bytes))

    def follow_heap(ended: Event) -> None:
        """Go's heap doubles between collections, so a fixed limit would either kill the member or have no effect."""
        with suppress(OSError):  # The kernel could not reclaim enough at once.
            limit.write_text(str(_unreclaimable_bytes(cgroup) + cache_bytes))
        ended.wait(0.1)

    scene.keep(repeated(follow_heap))
    scene.keep(scene.stage.load(Load("read", prefix, KEYS, threads=2, interval=0.25), scene.victim))
    return Expected("slow.memory", (scene.victim,))


def _unreclaimable_bytes(cgroup: Path) -> int:
    counters = dict(line.split() for line in (cgroup / "memory.stat").read_text().splitlines())
    usage = cgroup / ("memory.current" if IS_V2 else "memory.usage_in_bytes")
    return int(usage.read_text()) - int(counters["active_file"]) - int(counters["inactive_file"])

"""A disk that is slow, and one that a neighbour keeps busy."""

from __future__ import annotations

import os
import shlex
import sys

from tests.lab.slowness.background import installed, neighbour
from tests.lab.slowness.devices import SHARED
from tests.lab.slowness.scene import PROGRAMS, Expected, Scene

FILE = f"{SHARED}/export"
REWRITE = """
import mmap, os, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_DIRECT)
block = mmap.mmap(-1, int(sys.argv[2]))
while True:
    os.pwrite(file, block, 0)
"""


def slow_disk(scene: Scene) -> Expected:
    disk = scene.stage.disks[scene.victim]
    scene.keep(disk.throttled(scene.pid, "wiops", scene.random.randint(15, 35)))
    return Expected("slow.disk", (scene.victim, disk.device))


def busy_disk(scene: Scene) -> Expected:
    disk = scene.stage.disks[scene.victim]
    bandwidth = scene.random.randint(10, 30) * 2**20
    block = int(bandwidth * scene.random.uniform(0.15, 0.3)) // 4096 * 4096
    scene.undo.callback(scene.node.run, f"rm -f {FILE}")
    cgroup = scene.keep(disk.throttled(scene.pid, "wbps", bandwidth))
    if scene.random.random() < 1 / 3:
        name = "dd"
        script = f"while dd if=/dev/zero of={FILE} bs={block} count=2 oflag=direct conv=notrunc status=none; do :; done"
    else:
        name = scene.random.choice(PROGRAMS)
        path = scene.keep(installed(scene.node, os.path.realpath(sys.executable), name))
        script = shlex.join(["exec", path, "-ISc", REWRITE, FILE, str(block)])
    scene.keep(neighbour(scene.node, script, cgroup))
    scene.node.run(f"until test -s {FILE}; do sleep 0.05; done")
    return Expected("slow.disk", (scene.victim, disk.device, name))

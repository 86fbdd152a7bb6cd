"""Clients on another host that list too much, write too much, or read their watches too slowly."""

from __future__ import annotations

import re
import time
from contextlib import ExitStack

from tests.lab.slowness.programs.load import Load
from tests.lab.slowness.scene import Expected, Scene
from tests.lab.slowness.stage import patiently

MAX_ATTEMPTS = 5
PROBE_SECONDS = 2


def lister(scene: Scene) -> Expected:
    prefix = scene.draw_prefix()
    source = scene.draw_peer()
    scene.stage.fill(prefix, scene.random.randint(12_000, 16_000), 5000)
    load = Load("list", prefix, threads=scene.random.randint(3, 4))
    scene.keep(scene.stage.load(load, scene.victim, source=source))
    return Expected("slow.reads", (scene.victim, prefix, scene.stage.lab.node(source).address))


def writer(scene: Scene) -> Expected:
    """Every member applies each write, so the first line need not name one.

    Half of the writers also send large values. Those alone do not slow a fast machine, which stores them as they come.
    """
    prefix = scene.draw_prefix()
    source = scene.draw_peer()
    batches = Load("write-in-batches", prefix, keys=scene.random.randint(3000, 5000), size=100, threads=2)
    _grow_until_reads_are_slow(scene, batches, source)
    if scene.random.random() < 0.5:
        large_values = Load("write", prefix, keys=scene.random.randint(15, 25), size=500_000, interval=1)
        scene.keep(scene.stage.load(large_values, scene.victim, source=source))
    return Expected("slow.writes", (prefix,))


def _grow_until_reads_are_slow(scene: Scene, load: Load, source: str) -> None:
    """Keep the weakest load that slows the victim. Its strength depends on the machine."""
    for _ in range(MAX_ATTEMPTS):
        with ExitStack() as attempt:
            attempt.enter_context(scene.stage.load(load, scene.victim, source=source))
            if _reads_are_slow(scene):
                scene.keep(attempt.pop_all())
                return
        load = load._replace(keys=load.keys * 2)
    raise AssertionError(f"reads stayed fast under {MAX_ATTEMPTS} loads, each twice as strong as the one before")


def _reads_are_slow(scene: Scene) -> bool:
    """Return whether a client of the victim spends a third of its time in reads of 100 ms or more."""
    waits = []
    deadline = time.monotonic() + PROBE_SECONDS
    while (started := time.monotonic()) < deadline:
        scene.stage.clients[scene.victim].get(b"health")
        waits.append(time.monotonic() - started)
        time.sleep(0.02)
    return sum(wait for wait in waits if wait >= 0.1) >= PROBE_SECONDS / 3


def slow_watcher(scene: Scene) -> Expected:
    prefix = scene.draw_prefix()
    watches = Load("watch-slowly", prefix, keys=scene.random.randint(100, 300), pause=0.1)
    writes = Load("write", prefix, keys=3, size=scene.random.randint(2000, 4000), interval=0.1)
    scene.keep(scene.stage.load(watches, scene.victim, source=scene.draw_peer()))
    scene.keep(scene.stage.load(writes, scene.victim))

    def has_fallen_behind() -> None:
        metrics = scene.node.run("curl --silent http://127.0.0.1:2381/metrics").stdout
        assert re.search(r"\netcd_debugging_mvcc_slow_watcher_total [1-9]", metrics), "no watcher is slow"

    patiently(has_fallen_behind)
    return Expected("slow.watchers", (scene.victim, prefix))

"""A job that asks a member for maintenance again and again."""

from __future__ import annotations

from tests.lab.slowness.client import key_name
from tests.lab.slowness.programs.load import Load
from tests.lab.slowness.scene import Expected, Scene

OLD_REVISIONS = 900
"""Fewer than the 1000 revisions of a compaction's batch, so that etcd does not sleep between batches."""


def defragmentation(scene: Scene) -> Expected:
    _enlarge_database(scene)
    scene.keep(scene.stage.load(Load("defragment", pause=scene.random.uniform(0.5, 2)), scene.victim))
    return Expected("slow.maintenance", (scene.victim, "defragment"))


def snapshot(scene: Scene) -> Expected:
    _enlarge_database(scene)
    load = Load("snapshot", threads=scene.random.randint(2, 4))
    scene.keep(scene.stage.load(load, scene.victim, source=scene.draw_peer()))
    return Expected("slow.maintenance", (scene.victim, "snapshot"), may_be_harmless=True)


def compaction(scene: Scene) -> Expected:
    """Each compaction goes through the index of all keys on every member, so the first line need not name one.

    The compacted revisions are older than these keys. Otherwise etcd would also go through them in the database, at
    1000 keys in 10 ms, and a fast machine would spend nine tenths of each compaction asleep.
    """
    prefix = scene.draw_prefix()
    client = scene.stage.clients[scene.victim]
    key = key_name(prefix, 0)
    first = client.put(key, 1)
    client.put_each([key] * OLD_REVISIONS, 1)
    scene.stage.fill(prefix, scene.random.randint(80_000, 120_000), 100)
    scene.keep(scene.stage.load(Load("compact", revision=first), scene.victim))
    return Expected("slow.maintenance", ("compact",), may_be_harmless=True)


def _enlarge_database(scene: Scene) -> None:
    scene.stage.fill(scene.draw_prefix(), scene.random.randint(7000, 10_000), 10_000)

"""A job that asks a member for maintenance again and again."""

from __future__ import annotations

from tests.lab.slowness.programs.load import Load
from tests.lab.slowness.scene import Expected, Scene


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
    """Each compaction goes through all keys on every member, so the first line need not name one."""
    scene.stage.fill(scene.draw_prefix(), scene.random.randint(80_000, 120_000), 100)
    scene.keep(scene.stage.load(Load("compact"), scene.victim))
    return Expected("slow.maintenance", ("compact",), may_be_harmless=True)


def _enlarge_database(scene: Scene) -> None:
    scene.stage.fill(scene.draw_prefix(), scene.random.randint(7000, 10_000), 10_000)

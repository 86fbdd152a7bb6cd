"""Kill command A at some step, run command B, follow the advice: no write is lost that a restore has not given up.

Each pair is tried with a drawn size, deploy mode and moment. CI tries some pairs, and `make faults` all, many times.
"""

from __future__ import annotations

import os
from contextlib import contextmanager
from functools import cache
from random import Random
from tempfile import TemporaryDirectory
from unittest.mock import patch

import pytest

from tests.effort import TRIES
from tests.unit.simulation.first_commands import (
    FIRST,
    MODES,
    defragmentation,
    endpoints,
    lose_quorum,
    recovery,
    repair,
    restore,
)
from tests.unit.simulation.harness import SimulationFault
from tests.unit.simulation.walk import COMMANDS, Walk

SEED = os.environ.get("FAULT_SEED", "1")
WALKS = 20 if TRIES == "all" else 1
MANY_PARTS = 10_000
NEED_PEERS = (recovery, repair, endpoints)
LOST_QUORUM = "recover without a quorum"
SECOND = (*COMMANDS, "nightly", LOST_QUORUM)


@cache
def parts_of(first, size, mode):
    with TemporaryDirectory() as folder, Walk(folder, size, mode, Random(SEED)) as walk:  # noqa: S311 - no secret
        assert walk.type(first(walk), MANY_PARTS) == "done", walk.typed
    assert walk.parts_left < MANY_PARTS
    return MANY_PARTS - walk.parts_left


@contextmanager
def told(walk, parts):
    """Add to a failure what was typed."""
    start = f"{walk.size} members, {walk.settings['etcd_deploy_mode']}, {parts} parts:"
    try:
        yield
    except (Exception, SimulationFault) as error:
        raise AssertionError("\n".join([str(error), start, *walk.typed])) from error


def walk_through(first, second, seed):
    random = Random(seed)  # noqa: S311 - no secret
    size = random.choice((3, 3, 5) if first in NEED_PEERS or second == LOST_QUORUM else (1, 3, 3, 5))
    mode = random.choice(MODES)
    parts = random.randrange(parts_of(first, size, mode))
    with TemporaryDirectory() as folder, Walk(folder, size, mode, random) as walk, told(walk, parts):
        walk.type(first(walk), parts)
        had_quorum = bool(walk.site.serving())
        if second == LOST_QUORUM:
            lose_quorum(walk)
        backups = len(walk.site.backups)
        end = walk.type(second.removesuffix(" without a quorum"))
        assert end != "failed"
        assert end == "done" or second != "restore", "the last resort was refused"
        if had_quorum and second in {"backup create", "nightly"}:
            assert len(walk.site.backups) > backups, "a backup has waited"
            assert end == "done" or second == "nightly"
        walk.follow(goes_back=random.random() < 0.5)
        walk.assert_whole()


def pairs():
    """Yield all pairs. Those without the mark `long` have each first command twice, and all second commands."""
    for row, first in enumerate(FIRST):
        for column, second in enumerate(SECOND):
            is_quick = (column - row) % (len(SECOND) // 2) == 0
            yield pytest.param(first, second, marks=() if is_quick else pytest.mark.long)


@pytest.mark.costly
@pytest.mark.parametrize(("first", "second"), [*pairs()], ids=lambda it: getattr(it, "__name__", it))
def test_no_write_is_lost_between_two_commands(first, second):
    for number in range(WALKS):
        walk_through(first, second, f"{SEED} {first.__name__} {second} {number}")


@pytest.mark.costly
@pytest.mark.parametrize(
    ("rule", "otherwise", "first", "second"),
    [
        ("progress.Replacement.is_irreversible", False, restore, "restore --abort"),
        ("progress.may_run", lambda member: not member.host.is_idle, defragmentation, "restore"),
    ],
)
def test_without_one_of_its_rules_a_walk_fails(rule, otherwise, first, second):
    """Otherwise the walks would pass whatever the program does."""

    def walk_often():
        for number in range(30):
            walk_through(first, second, f"1 {number}")

    with patch(f"nornir_etcd.plan.data.{rule}", otherwise), pytest.raises(AssertionError, match=r"renamed|lost|\.out"):
        walk_often()

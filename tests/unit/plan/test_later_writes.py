"""The number of writes that a restore discards is exact, or is marked as a bound or as unknown."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.engine.options import Confirmations
from nornir_etcd.model.backup_manifest import LineageBreak
from nornir_etcd.model.later_writes import OldData, WriteCount, count_later_writes
from nornir_etcd.model.lineage import BackupHistory, ClusterStartRecord
from nornir_etcd.plan.data.restoration import REVISION_BUMP
from nornir_etcd.plan.data.restore_notes import loss_note
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.plan.restores import BACKUP, MANIFEST, planned

TWO_WRITES = OldData("1", 104, by_clients=(104, 101), by_program=(103, 102))
COMPACTED = OldData("1", 900, by_clients=(900,), by_program=(899,), compacted=898)
BUMPED = 100 + REVISION_BUMP
START = ClusterStartRecord(cluster_id="1", after=MANIFEST.backup.id, former_id="1")


@pytest.mark.costly
@given(st.lists(st.booleans()), st.integers(0, 5), st.integers(0, 2), st.integers(0, 2), st.integers(0, 3))
def test_the_true_number_is_within_the_bounds(
    is_lock: list[bool], unread: int, saved: int, unsaved: int, bumps: int
) -> None:
    """`saved` and `unsaved` revisions were made while the backup began, and only the first are in it."""
    backup = MANIFEST.model_copy(update={"last_revision": 100 + saved + unsaved})
    start = START.model_copy(update={"restored": backup.backup.manifest, "bump": bumps * REVISION_BUMP})
    base = 100 + saved + start.bump
    revisions = list(enumerate(is_lock, base + 1))[unread:]
    by_clients = tuple(revision for revision, lock in revisions if not lock)
    by_program = tuple(revision for revision, lock in revisions if lock)
    old = OldData("1", base + len(is_lock), by_clients, by_program, bumped_to=base if bumps and not unread else 0)
    count = count_later_writes(backup, BackupHistory(starts={"1": start} if bumps else {}), old)
    assert isinstance(count, WriteCount)
    assert count.most is not None
    assert count.least <= is_lock.count(False) <= count.most <= len(is_lock) + saved
    assert bool(count.reason) == (count.least != count.most)
    assert not count.reason or unread or saved or unsaved


@pytest.mark.parametrize(
    ("old", "has_quorum", "begins"),
    [
        (OldData("1", 102, by_program=(102, 101)), True, "no writes"),
        (TWO_WRITES, True, "2 later"),
        (TWO_WRITES, False, "at least 2 "),
        (COMPACTED, True, "at most 799 "),
        (COMPACTED, False, "about 799 "),
        (OldData("1", BUMPED + 1, (BUMPED + 1,), bumped_to=BUMPED), True, "at least 1 "),
        (OldData("1", BUMPED + 1), True, "any "),
        (OldData("1", 100), False, "any "),
        (OldData("1", 99), True, "any "),
        (TWO_WRITES._replace(cluster_id="2"), True, "any "),
        (Unknown("damaged"), True, "any "),
    ],
)
def test_the_note_shows_how_certain_its_number_is(old: OldData | Unknown, has_quorum: bool, begins: str) -> None:
    world = deployed()
    for node in world.nodes.values():
        node.up = has_quorum
    assert loss_note(world.state, BACKUP, dict.fromkeys(world.nodes, old)).startswith(begins)


def test_the_newest_member_counts_and_an_unread_one_may_be_newer() -> None:
    note = loss_note(deployed().state, BACKUP, {"master-1": OldData("1", 100), "master-2": TWO_WRITES})
    assert note == Mentions("at least 2 ", "master-3")


def test_revisions_of_unrelated_data_are_not_subtracted() -> None:
    world = deployed()
    emptied = START.model_copy(update={"breaks": (LineageBreak(after=MANIFEST.backup.id, reason=""),)})
    for restoration in (
        BACKUP._replace(manifest=None),
        BACKUP._replace(manifest=MANIFEST.model_copy(update={"cluster": "another"})),
        BACKUP._replace(history=BackupHistory(starts={"1": emptied})),
    ):
        assert "unknown" in loss_note(world.state, restoration, dict.fromkeys(world.nodes, TWO_WRITES))


def test_the_question_has_the_warnings() -> None:
    questions = []

    def answer(question: str) -> str:
        questions.append(question)
        return "example"

    _, plan = planned(deployed(), BACKUP._replace(manifest=MANIFEST.model_copy(update={"alarms": ("CORRUPT",)})))
    assert Confirmations(confirm=answer).refusal(plan.consents[0]) is None
    assert questions == [Mentions(BACKUP.name, "CORRUPT", "API servers")]

"""Which backups are kept, as restic's `forget --keep-...` does it."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from unittest.mock import patch

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.backups.catalogue import list_complete_backups, read_sound_manifests
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.retention import RetentionPolicy, expired_backups, prune_backups
from nornir_etcd.model.backup_manifest import Backup, BackupManifest, Ca, File
from tests.unit.backups.samples import manifest

START = datetime(2026, 1, 5, tzinfo=UTC)  # a Monday
NONE = RetentionPolicy(last=0, hourly=0, daily=0, weekly=0)

backups = st.sets(st.integers(0, 24 * 60 * 60)).map(lambda minutes: [at(minutes / 60) for minutes in sorted(minutes)])
keeps = st.builds(RetentionPolicy, *[st.integers(0, 10)] * 4)


def at(hours: float) -> Backup:
    return Backup("east", START + timedelta(hours=hours))


def kept(found: list[Backup], keep: RetentionPolicy, proven: tuple[Backup, ...] = ()) -> list[float]:
    gone = expired_backups(found, proven, keep)
    return [(one.time - START).total_seconds() / 3600 for one in found if one not in gone]


@pytest.mark.parametrize(
    ("keep", "hours"),
    [
        (NONE._replace(last=3), [237, 238, 239]),
        (NONE._replace(hourly=2), [238, 239]),
        (NONE._replace(daily=3), [191, 215, 239]),
        (NONE._replace(weekly=2), [167, 239]),
        (NONE._replace(weekly=3), [0, 167, 239]),  # there are only two weeks yet, so the oldest stays
        (RetentionPolicy(last=2, hourly=3, daily=2, weekly=1), [215, 237, 238, 239]),
        (NONE, [239]),
    ],
)
def test_the_newest_of_each_period_is_kept(keep: RetentionPolicy, hours: list[float]) -> None:
    assert kept([at(hour) for hour in range(240)], keep) == hours


def test_periods_without_a_backup_do_not_count() -> None:
    found = [at(0), at(1), at(500), at(501), at(2000)]
    assert kept(found, NONE._replace(daily=3)) == [1, 501, 2000]


@pytest.mark.costly
@given(backups, keeps, st.randoms(use_true_random=False))
def test_the_newest_backup_and_the_newest_proven_one_always_stay(
    found: list[Backup], keep: RetentionPolicy, chance: Random
) -> None:
    proven = [one for one in found if chance.random() < 0.1]
    gone = expired_backups(found, proven, keep)
    assert not {*found[-1:], *proven[-1:]} & {*gone}
    assert len(found) - len(gone) <= sum(keep) + 2


@given(backups, keeps)
def test_a_second_run_removes_nothing(found: list[Backup], keep: RetentionPolicy) -> None:
    gone = expired_backups(found, (), keep)
    assert expired_backups([one for one in found if one not in gone], (), keep) == ()


@given(backups, keeps)
def test_a_higher_retention_never_removes_more(found: list[Backup], keep: RetentionPolicy) -> None:
    more = RetentionPolicy(*(count + 1 for count in keep))
    assert {*expired_backups(found, (), more)} <= {*expired_backups(found, (), keep)}


@given(backups, keeps)
def test_the_order_and_the_time_zone_do_not_matter(found: list[Backup], keep: RetentionPolicy) -> None:
    zone = timezone(timedelta(hours=5, minutes=30))
    elsewhere = [one._replace(time=one.time.astimezone(zone)) for one in reversed(found)]
    assert expired_backups(elsewhere, (), keep) == expired_backups(found, (), keep)


def saved_by(copy: str, hour: int, cas: list[Ca]) -> BackupManifest:
    """Return a backup of a cluster that has had these CAs. A stale copy of the workspace has only the first."""
    held = {"owner": cas, "stale": cas[:1]}.get(copy, [])
    files = tuple(File(name=f"controller/authorities/{ca.key_id}/ca-key.pem", size=1, sha256="") for ca in held)
    archive = File(name=f"{manifest(hour).backup.id}.tar.zst", size=1, sha256="")
    used = () if copy == "endpoints" else (cas[-1],)
    return manifest(hour).model_copy(update={"cas": used, "ca_keys": tuple(held), "files": files, "archive": archive})


@pytest.mark.costly
@example(["rotate", "owner", "stale", "endpoints"], 1)
@example(["rotate", "owner", "stale", "rotate", "clone"], 1)
@given(st.lists(st.sampled_from(["owner", "clone", "stale", "endpoints", "rotate"]), max_size=12), st.integers(1, 3))
def test_no_backup_outlasts_the_last_copy_of_its_key(events: list[str], last: int) -> None:
    cas = [Ca(subject="first", key_id="0")]
    ever_saved = set()
    with TemporaryDirectory() as folder, patch("os.fsync"):
        store = FolderStore(Path(folder))
        for hour, event in enumerate(events):
            if event == "rotate":
                cas.append(Ca(subject="next", key_id=str(len(cas))))
                continue
            saved = saved_by(event, hour, cas)
            store.put(saved.backup.archive(encrypted=False), b"x")
            store.put(saved.backup.manifest, saved.to_bytes())
            ever_saved.update(saved.ca_keys)
            list(prune_backups(store, "east", NONE._replace(last=last)))
            left = list(read_sound_manifests(store, list_complete_backups(store, "east")))
            needed = {cas[-1], *(ca for backup in left for ca in backup.cas)}
            assert needed & ever_saved <= {ca for backup in left for ca in backup.ca_keys}
            assert len(left) <= 4 + len(cas)

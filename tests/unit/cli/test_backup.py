"""`nornir-etcd backup` as a user meets it. No host is asked."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.backups.folder import FolderStore
from tests.mentions import Mentions
from tests.unit.backups.samples import database, key_file, stored
from tests.unit.cli.workspaces import CONFIG, HOSTS, LAST, backup

if TYPE_CHECKING:
    from pathlib import Path


FIRST = "20260102T030405Z"
SECOND = "20260102T040405Z"


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """Two backups of a cluster, of which the second is encrypted."""
    for name, content in {"config.yaml": CONFIG, "hosts.yaml": HOSTS, "groups.yaml": "etcd: {}\n"}.items():
        (tmp_path / name).write_text(content, encoding="utf-8")
    store = FolderStore(tmp_path / "backups")
    stored(store, content=database(512))
    stored(store, [key_file(tmp_path / "key")], hours=1, content=database(512))
    return tmp_path


@pytest.mark.costly
def test_backups_are_listed_even_if_their_cluster_is_no_longer_in_the_inventory(workspace: Path) -> None:
    lines = backup(workspace, "list").out.splitlines()
    assert [line.split()[:2] for line in lines] == [["CLUSTER", "ID"], ["east", FIRST], ["east", SECOND]]
    (workspace / "hosts.yaml").write_text(HOSTS.replace("east", "west"), encoding="utf-8")
    found = json.loads(backup(workspace, "list", "--format", "json").out)
    assert [(one["cluster"], one["id"], len(one["recipients"])) for one in found] == [
        ("east", FIRST, 0),
        ("east", SECOND, 1),
    ]


@pytest.mark.costly
def test_check_verifies_what_it_can_and_names_the_damaged_one(workspace: Path) -> None:
    done = backup(workspace, "check")
    assert (done.code, done.err) == (0, "")
    assert done.out.startswith(f"east {SECOND}: archive verified")
    assert "set etcd_backup_identity" in done.out
    (workspace / "backups/east" / f"{FIRST}.tar.zst").write_bytes(b"x")
    done = backup(workspace, "check", "--all", "--set", "etcd_backup_identity=key")
    assert (done.code, done.out.split(",")[0]) == (1, f"east {SECOND}: verified")
    (line,) = done.err.splitlines()
    assert FIRST in line
    assert line == Mentions("damaged", "another")


@pytest.mark.costly
def test_check_fails_without_a_backup(workspace: Path) -> None:
    done = backup(workspace, "check", "20200101T000000Z")
    assert (done.code, done.out) == (2, "")
    assert done.err.splitlines()[0] == Mentions("error:", "no cluster", "20200101T000000Z")
    done = backup(workspace, "check", "--set", "deploy_name=west")
    assert (done.code, done.err) == (1, f"error: west: no backup in {workspace}/backups\n")


@pytest.mark.costly
def test_prune_shows_and_removes_what_is_no_longer_kept(workspace: Path) -> None:
    gone = [f"{workspace}/backups/east/{FIRST}.{end}" for end in ("json", "tar.zst")]
    assert backup(workspace, "prune", "--dry-run", *LAST).out.splitlines() == [f"would remove {one}" for one in gone]
    assert backup(workspace, "prune", *LAST).out.splitlines() == [f"removed {one}" for one in gone]
    assert backup(workspace, "prune", *LAST).out == ""


@pytest.mark.costly
def test_a_private_key_among_the_public_ones_is_not_shown(workspace: Path) -> None:
    secret = (workspace / "key").read_text().split()[-1]
    done = backup(workspace, "list", "--set", f'etcd_backup_recipients=["{secret}"]')
    assert done.code == 2
    assert Mentions("private key", "age-keygen -y") in done.err.splitlines()
    assert secret[20:40] not in done.err


@pytest.mark.costly
def test_a_private_key_in_place_of_its_path_is_not_shown(workspace: Path) -> None:
    secret = (workspace / "key").read_text().split()[-1]
    done = backup(workspace, "check", "--set", f"etcd_backup_identity={secret}")
    assert (done.code, len(done.err.splitlines())) == (2, 1)
    assert Mentions("file", "0600", "path") in done.err.splitlines()
    assert secret[20:40] not in done.err


@pytest.mark.costly
def test_an_unknown_host_for_rehearsals_is_one_line(workspace: Path) -> None:
    done = backup(workspace, "check", "--rehearse", "--set", "etcd_rehearsal_host=node-9")
    assert (done.code, done.err) == (
        2,
        Mentions("error: etcd_rehearsal_host:", "'node-9'", lines=1),
    )


@pytest.mark.costly
def test_prune_removes_what_a_killed_run_left(workspace: Path) -> None:
    left = workspace / "backups/east/.x.incomplete"
    left.touch()
    os.utime(left, (1, 1))
    assert backup(workspace, "prune", "--dry-run").code == 0
    assert left.exists()
    assert backup(workspace, "prune").code == 0
    assert not left.exists()

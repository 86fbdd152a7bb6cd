"""What holds for every store that is not a folder on the controller, with a real server or an emulator of each."""

from __future__ import annotations

import gc
import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple
from uuid import uuid4

import pytest

from nornir_etcd.backups import cloud
from nornir_etcd.backups.archive import fetch, save_archive
from nornir_etcd.backups.catalogue import (
    list_complete_backups,
    read_backup_history,
    read_backup_manifest,
    save_start_record,
)
from nornir_etcd.backups.retention import RetentionPolicy, prune_backups
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.model.backup_manifest import DATABASE
from nornir_etcd.model.lineage import CurrentData
from nornir_etcd.settings.defaults import Settings
from tests.contract.object_stores import (
    BUCKET,
    LIFETIME,
    azurite,
    gcs_emulator,
    moto,
    rclone,
    use_test_credentials,
)
from tests.contract.ssh.conftest import start_sshd  # noqa: F401 - a fixture
from tests.contract.ssh.sftp_server import SUBSYSTEM, become_user_of
from tests.unit.backups.samples import database, key_file, manifest, stored
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = pytest.mark.contract

LARGE = 9 * 1024 * 1024
"""Bytes of a file that is sent in several parts."""


class Location(NamedTuple):
    url: str
    endpoint: str | None = None

    def open(self) -> Store:
        return backup_store(Settings.model_construct(etcd_backup_store=self.url, etcd_backup_endpoint=self.endpoint))


@pytest.fixture(scope="module")
def endpoint_of(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], str]]:
    """Starts each server when it is first needed, and again if its time is over."""
    starters = {"rclone": rclone, "az": azurite, "gs": gcs_emulator}
    servers = {}

    def start(kind: str) -> str:
        if kind not in servers or servers[kind].process.poll() is not None:
            servers[kind] = stack.enter_context(starters[kind](tmp_path_factory.mktemp(kind) / "data"))
        return servers[kind].url

    with ExitStack() as stack:
        yield start


@pytest.fixture(params=["rclone", "moto", "az", "gs", "sftp"])
def location(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Location]:
    """An empty store of each kind."""
    use_test_credentials(monkeypatch)
    path = f"{BUCKET}/{uuid4().hex}/prefix"
    if request.param == "sftp":
        server = request.getfixturevalue("start_sshd")(SUBSYSTEM)
        become_user_of(server, tmp_path / "home", monkeypatch)
        yield Location(f"sftp://127.0.0.1:{server.port}{tmp_path}/{path}")
    elif request.param == "moto":
        with moto() as address:
            Location(f"s3://{path}", address).open()._client.create_bucket(Bucket=BUCKET)
            yield Location(f"s3://{path}", address)
    else:
        scheme = "s3" if request.param == "rclone" else request.param
        yield Location(f"{scheme}://{path}", request.getfixturevalue("endpoint_of")(request.param))


def silent(_: int) -> None:
    """Show no progress."""


def test_another_controller_sees_the_line_and_the_restore_that_continues_it(location: Location) -> None:
    place = location.open()
    restored = CurrentData("cd", frozenset(), revision=2)
    for hours, revision in enumerate((50, 1, 1, 1)):
        save_archive(place, manifest(hours, revision=revision, last_revision=revision), [], ())
    former, first, _, last = list_complete_backups(place, "east")
    save_start_record(place, "east", read_backup_history(place, "east").start("cd", ()))
    list(prune_backups(place, "east", RetentionPolicy(last=1, hourly=0, daily=0, weekly=0)))
    assert list_complete_backups(place, "east") == (former, first, last)
    history = read_backup_history(location.open(), "east")
    assert ([gap.after for gap in history.breaks], history.breaks_for(restored)) == ([former.id], ())


def test_what_is_stored_comes_back(location: Location, tmp_path: Path) -> None:
    place = location.open()
    content = database(LARGE)
    assert (list_complete_backups(place, "east"), place.folders()) == ((), ())
    stored(place, [key_file(tmp_path / "key")], content=content)
    stored(place, hours=1)
    first, second = list_complete_backups(place, "east")
    files = fetch(place, read_backup_manifest(place, first), tmp_path / "key", tmp_path / "out", silent)
    assert files[DATABASE].read_bytes() == content
    assert place.folders() == ("east",)
    for recipients in ([], [key_file(tmp_path / "key")]):
        with pytest.raises(BackupError, match="the file already exists"):
            stored(place, recipients)
    assert len(list(place.names("east"))) == 4
    assert len(list(prune_backups(place, "east", RetentionPolicy(1, 0, 0, 0)))) == 2
    assert list_complete_backups(place, "east") == (second,)


def test_a_folder_lists_only_its_own_files_and_sees_the_changes_of_others(location: Location) -> None:
    place = location.open()
    assert place.names("east") == ()
    for path in ("east-2/a", "east.b/a", "east/deeper/b", "file"):
        location.open().put(path, b"1")
    assert (place.names("east"), place.names("eas")) == ((), ())
    location.open().put("east/c", b"1")
    assert (place.names("east"), sorted(place.folders())) == (("c",), ["east", "east-2", "east.b"])


def test_a_record_is_replaced_and_removed_and_a_missing_one_is_damage(location: Location) -> None:
    place = location.open()
    for content in (b"the first content", b"second", b""):
        place.put("east/record", content)
        assert place.read("east/record") == content
    for _ in range(2):
        place.remove("east/record")
    assert "version" not in place.space_note("east/record")
    with pytest.raises(BackupDamaged, match="no such file"):
        place.read("east/record")


def test_a_file_that_ends_with_a_full_part_comes_back(location: Location) -> None:
    place = location.open()
    content = os.urandom(cloud.PART_BYTES)
    with place.writing("east/file") as file:
        file.write(content)
    assert place.read("east/file") == content


@pytest.mark.parametrize("size", [10, LARGE])
@pytest.mark.parametrize("failure", [KeyError, KeyboardInterrupt])
def test_a_file_whose_writer_fails_never_appears(location: Location, size: int, failure: type[BaseException]) -> None:
    place = location.open()
    with suppress(failure), place.writing("east/file") as file:
        file.write(bytes(size))
        assert location.open().names("east") == ()
        raise failure
    del file
    gc.collect()
    with place.writing("east/other") as file:
        file.write(b"1")
    assert place.names("east") == ("other",)


KILLED = """
import os, sys
from nornir_etcd.backups.store import Settings, backup_store
store = backup_store(Settings.model_construct(etcd_backup_store=sys.argv[2], etcd_backup_endpoint=sys.argv[3] or None))
with store.writing("east/file") as file:
    file.write(bytes(int(sys.argv[1])))
    os.kill(os.getpid(), 9)
"""


def test_a_file_whose_writer_is_killed_never_appears_and_can_be_written_again(location: Location) -> None:
    argv = [sys.executable, "-c", KILLED, f"{LARGE}", location.url, location.endpoint or ""]
    assert subprocess.run(argv, check=False, timeout=LIFETIME).returncode == -signal.SIGKILL  # noqa: S603 - our own
    place = location.open()
    assert place.names("east") == ()
    with place.writing("east/file") as file:
        file.write(b"new")
    assert place.read("east/file") == b"new"


@pytest.mark.parametrize("location", ["az", "sftp"], indirect=True)  # test_cloud_stores.py has the case of Google.
def test_a_file_that_appears_during_the_upload_is_not_replaced(location: Location) -> None:
    def write_twice() -> None:
        with location.open().writing("east/file") as late:
            late.write(b"late")
            with location.open().writing("east/file") as early:
                early.write(b"early")

    with pytest.raises(BackupError, match="the file already exists"):
        write_twice()
    assert location.open().read("east/file") == b"early"


def test_threads_can_share_a_store(location: Location) -> None:
    place = location.open()

    def write_and_read(number: int) -> bytes:
        place.put(f"east/{number}", b"%d" % number)
        return place.read(f"east/{number}")

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(write_and_read, range(8))) == [b"%d" % number for number in range(8)]


@pytest.mark.long
@pytest.mark.parametrize("location", ["rclone", "az", "gs", "sftp"], indirect=True)
def test_a_large_database_takes_little_memory_and_the_libraries_print_nothing(location: Location) -> None:
    """docs/project/performance.md has the figures for larger ones."""
    words = ["-m", "benchmarks.backup_memory", "128", *filter(None, location)]
    done = subprocess.run([sys.executable, *words], cwd=ROOT, check=True, timeout=LIFETIME, capture_output=True)  # noqa: S603 - our own
    figures = json.loads(done.stdout)
    assert max(figures["save"]["MiB"], figures["fetch"]["MiB"]) < 64, figures
    assert not done.stderr

"""The time and the space that large backups get, and their upload for a test restore."""

import subprocess
import threading
from pathlib import Path

import pytest

from nornir_etcd.apply.temporary_etcd.host_scripts import RestoreJob, _serve_script
from nornir_etcd.apply.temporary_etcd.on_host import frames_with_lengths
from nornir_etcd.apply.temporary_etcd.supervise import supervision_script
from nornir_etcd.backups.room import estimate_archive_size
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.etcd_client.stall import StallTimer
from nornir_etcd.images.blob import Blob
from nornir_etcd.model.backup_manifest import DATABASE, File
from nornir_etcd.ssh.frames import BLOCK_BYTES, GZIP, UNCOMPRESSED, Codec
from nornir_etcd.util.shell_scripts import shell_call
from tests.unit.backups.samples import database, manifest

RELEASE = parse_version("3.5.16")


def test_a_first_backup_does_not_need_the_size_of_its_database() -> None:
    assert estimate_archive_size(8000, None) == 800


@pytest.mark.parametrize(
    ("size", "archive", "expected"), [(8000, 7000, 7000), (16000, 4000, 2000), (100, 150, 940), (100, 1, 80)]
)
def test_the_previous_backup_only_predicts_as_much_data_as_it_had(size: int, archive: int, expected: int) -> None:
    previous = manifest().model_copy(
        update={
            "files": (File(name=DATABASE, size=size, sha256="0" * 64),),
            "archive": File(name="archive", size=archive, sha256="0" * 64),
        }
    )
    assert estimate_archive_size(8000, previous) == expected


def test_a_test_restore_gets_200_seconds_more_for_each_gigabyte() -> None:
    assert RestoreJob(RELEASE, 8 * 10**9, "", 0, 600).work_seconds == 2200


def test_empty_chunks_do_not_renew_the_time_of_a_stream() -> None:
    cancelled = threading.Event()
    timer = StallTimer(0.05, cancelled.set)
    for _ in range(1000):
        timer.start()
        cancelled.wait(0.005)
    assert (timer.has_expired, cancelled.is_set()) == (True, True)


def receive(original: Path, codec: Codec, stdin: bytes) -> bytes:
    """Run the host's script with a stdin that stays open, and return its line. The tool only compares the snapshot."""
    folder = original.with_name("folder")
    job = RestoreJob(RELEASE, original.stat().st_size, "", 0, 3)
    parts = (
        "find_programs() { owner=$(id -u); }",
        supervision_script(str(folder), "false"),
        _serve_script(job, f"{shell_call('cmp', 'etcd.db', str(original))} && echo same; false", "", space=0, memory=0),
        shell_call("serve", "", "", "", codec.command),
    )
    command = ["/bin/sh", "-c", "\n".join(parts)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as host:  # noqa: S603 - our script
        assert host.stdin
        assert host.stdout
        host.stdin.write(stdin)
        host.wait(30)
        assert not folder.exists()
        return host.stdout.read()


@pytest.mark.costly
@pytest.mark.parametrize("codec", [GZIP, UNCOMPRESSED])
def test_a_host_receives_all_frames_and_cleans_up_if_they_stall(codec: Codec, tmp_path: Path) -> None:
    original = tmp_path / "original"
    size = original.write_bytes(bytes(2 * BLOCK_BYTES) + database())
    stdin = b"".join(frames_with_lengths(Blob(original, DATABASE, 0, size), codec))
    assert receive(original, codec, stdin) == b"restore same\n"
    assert receive(original, codec, stdin[:-1000]).startswith(b"unfit ")

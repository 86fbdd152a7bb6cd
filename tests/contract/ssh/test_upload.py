"""Large files to a real host: whole, compressed, resumed after whatever cut them off."""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import CommandFailed, CommandTimeout, ConnectionLost
from nornir_etcd.ssh import frames
from nornir_etcd.ssh import upload as uploads
from nornir_etcd.ssh.deadline import ProgressDeadline
from nornir_etcd.ssh.upload import _PART_STATE, upload, use_upload
from nornir_etcd.util.shell_scripts import load_scripts
from tests.faults.faults import wait_for

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from conftest import Server
    from nornir.core.configuration import Config
    from nornir.core.inventory import Host

CHUNK = 256 * 1024


class Bytes:
    """A source of bytes that are there."""

    def __init__(self, content: bytes) -> None:
        self.content = content

    @property
    def size(self) -> int:
        return len(self.content)

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.content).hexdigest()

    def pieces(self, start: int, stop: int) -> Iterator[bytes]:
        yield self.content[start:stop]


@pytest.fixture
def host(sshd: Server) -> Iterator[Host]:
    host = sshd.host()
    yield host
    host.close_connections()


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    if os.geteuid():
        pytest.skip("needs root: the folder is root's")
    path = tmp_path / "with space" / "images"
    path.parent.mkdir()
    monkeypatch.setattr(uploads, "UPLOAD_FOLDER", str(path))
    monkeypatch.setattr(frames, "BLOCK_BYTES", CHUNK)
    return path


@pytest.fixture
def source() -> Bytes:
    return Bytes(os.urandom(5 * CHUNK // 2 + 617).hex().encode())


def prepend(monkeypatch: pytest.MonkeyPatch, functions: str) -> None:
    """Define shell functions before each call of upload.sh, such as one that hides a program."""
    monkeypatch.setattr(
        uploads, "load_scripts", lambda *path, **values: f"{load_scripts(*path, **values)}\n{functions}"
    )


def bring(host: Host, config: Config, source: Bytes, told: list[int] | None = None, *, room: int = 0) -> str:
    tell = told.append if told is not None else lambda _: None
    return upload(host, config, source, room=room, purpose="load etcd", report_progress=tell)


def test_it_arrives_whole_is_used_and_leaves_nothing(
    host: Host, config: Config, folder: Path, source: Bytes, tmp_path: Path
) -> None:
    told: list[int] = []
    path = bring(host, config, source, told)
    assert told == [0, *range(CHUNK, 5 * CHUNK + 1, CHUNK), source.size]
    assert folder.stat().st_mode & 0o777 == 0o700
    use_upload(host, config, source, f"cp '{path}' '{tmp_path}/used'", deadline=20, purpose="load")
    assert (tmp_path / "used").read_bytes() == source.content
    assert not folder.exists()


def test_the_upload_of_a_killed_run_is_resumed(host: Host, config: Config, folder: Path, source: Bytes) -> None:
    class Killed(BaseException):
        """The controller was killed."""

    def die(done: int) -> None:
        if done >= 4 * CHUNK:
            wait_for(lambda: any(part.stat().st_size >= CHUNK for part in folder.iterdir()), "a frame is written")
            raise Killed

    with pytest.raises(Killed):
        upload(host, config, source, room=0, purpose="load", report_progress=die)
    told: list[int] = []
    path = bring(host, config, source, told)
    assert CHUNK <= told[0] <= 4 * CHUNK
    use_upload(host, config, source, f"[ -s '{path}' ]", deadline=20, purpose="load")


def test_a_session_that_breaks_is_reopened(
    host: Host, sshd: Server, config: Config, folder: Path, source: Bytes
) -> None:
    broken = []

    def cut(done: int) -> None:
        if done >= CHUNK * (1 + 2 * len(broken)) and len(broken) < 2:
            broken.append(done)
            sshd.cut()

    path = upload(host, config, source, room=0, purpose="load", report_progress=cut)
    assert len(broken) == 2
    assert sshd.handshakes == 3
    use_upload(host, config, source, f"[ -s '{path}' ]", deadline=20, purpose="load")
    assert not folder.exists()


def test_a_session_that_breaks_again_and_again_ends_it(
    host: Host, sshd: Server, config: Config, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def point_out(_: int) -> None:
        (folder / "sessions").write_text(" ".join(map(str, sshd.sessions())))

    # The script breaks its own session: one that is cut between two scripts may be opened anew before it is missed.
    prepend(monkeypatch, 'receive() { cat >/dev/null; kill -KILL $(cat "$folder/sessions"); }')
    with pytest.raises(ConnectionLost):
        upload(host, config, Bytes(b"never brought"), room=0, purpose="load", report_progress=point_out)
    assert sshd.handshakes == uploads.MAX_BROKEN_SESSIONS
    assert folder.exists()


@pytest.mark.parametrize("damage", [b"other bytes", b"x" * (6 * CHUNK)])
def test_a_partial_file_with_other_content_is_not_resumed(
    host: Host, config: Config, folder: Path, source: Bytes, damage: bytes
) -> None:
    folder.mkdir()
    (folder / f"{source.sha256}.part").write_bytes(damage)
    told: list[int] = []
    path = bring(host, config, source, told)
    assert told[0] == 0
    use_upload(host, config, source, f"[ -s '{path}' ]", deadline=20, purpose="load")


def test_a_file_of_another_sha256_is_never_used(host: Host, config: Config, folder: Path, source: Bytes) -> None:
    part = folder / os.path.basename(bring(host, config, source))  # noqa: PTH119 - a name on the host
    content = bytearray(part.read_bytes())
    content[-1] ^= 1  # it is random, so any fixed value may be the one that it has
    part.write_bytes(content)
    with pytest.raises(CommandFailed, match=r"SHA-256.*removed"):
        use_upload(host, config, source, "touch /nowhere/used", deadline=20, purpose="load")
    assert not part.exists()


def test_a_file_whose_use_failed_stays_for_the_next_attempt(
    host: Host, config: Config, folder: Path, source: Bytes
) -> None:
    bring(host, config, source)
    with pytest.raises(CommandFailed, match="no space left"):
        use_upload(host, config, source, "echo no space left >&2; false", deadline=20, purpose="load")
    told: list[int] = []
    bring(host, config, source, told)
    assert told == [source.size]
    assert folder.exists()


@pytest.mark.parametrize(
    ("functions", "share"),
    [
        ("", 0.55),
        ("zstd() { return 127; }", 0.6),
        ("zstd() { return 127; }; gzip() { return 127; }", 1),
        ('zstd() { return 127; }; gzip() { busybox gzip "$@"; }; dd() { busybox dd "$@"; }', 0.6),
    ],
    ids=["zstd", "gzip", "neither", "busybox"],
)
def test_only_the_rest_is_sent_in_a_format_that_the_host_reads(  # noqa: PLR0913, PLR0917 - fixtures
    host: Host,
    config: Config,
    folder: Path,
    source: Bytes,
    monkeypatch: pytest.MonkeyPatch,
    functions: str,
    share: float,
) -> None:
    prepend(monkeypatch, functions)
    sizes = []

    def counted(*arguments: object) -> Iterator[bytes]:
        for frame in frames.frames(*arguments):
            sizes.append(len(frame))
            yield frame

    monkeypatch.setattr(uploads, "frames", counted)
    folder.mkdir()
    part = folder / f"{source.sha256}.part"
    part.write_bytes(source.content[: CHUNK + 7])
    bring(host, config, source)
    assert part.read_bytes() == source.content
    assert sum(sizes) == pytest.approx(share * (source.size - CHUNK - 7), rel=0.1)


def test_a_receiver_that_outlives_its_link_does_not_damage_the_file(
    host: Host, config: Config, folder: Path, source: Bytes
) -> None:
    folder.mkdir()
    part = folder / f"{source.sha256}.part"
    script = uploads._build_script(source, "receive", 0, "cat")
    with subprocess.Popen(["/bin/sh", "-c", script], stdin=subprocess.PIPE, bufsize=0) as late:  # noqa: S603 - our script
        late.stdin.write(source.content[:1000])
        wait_for(lambda: part.exists() and part.stat().st_size == 1000, "the beginning is written")
        bring(host, config, source)
        late.stdin.write(source.content[1000:2000])
    assert part.read_bytes() == source.content


def test_a_slow_upload_outlives_the_deadline_and_a_stalled_one_does_not(
    host: Host, config: Config, folder: Path, source: Bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(uploads, "UNTIL_STALLED", ProgressDeadline(3))
    # The six frames take longer than the deadline and the watchdog's margin together.
    upload(host, config, source, room=0, purpose="load", report_progress=lambda _: time.sleep(1.7))
    assert (folder / f"{source.sha256}.part").read_bytes() == source.content
    prepend(monkeypatch, "write_at() { sleep 60; }")
    with pytest.raises(CommandTimeout, match="3 s without progress"):
        bring(host, config, Bytes(os.urandom(20 * CHUNK)))


@pytest.mark.parametrize("functions", ["", "zstd() { return 127; }"], ids=["zstd", "gzip"])
def test_a_disk_that_fills_up_is_named(
    host: Host, config: Config, folder: Path, monkeypatch: pytest.MonkeyPatch, functions: str
) -> None:
    prepend(monkeypatch, f'{functions}\nwrite_at() {{ eval "$2" >/dev/full; }}')
    with pytest.raises(CommandFailed, match=f"{folder}.*cannot be written.*No space left"):
        bring(host, config, Bytes(os.urandom(20 * CHUNK).hex().encode()))


def test_another_snapshot_is_not_used_although_it_matches_its_own_checksum(
    host: Host, config: Config, folder: Path, tmp_path: Path
) -> None:
    ours, other = (Bytes(data + hashlib.sha256(data).digest()) for data in (b"a" * 512, b"b" * 512))
    bring(host, config, ours)
    (folder / f"{ours.sha256}.part").write_bytes(other.content)
    with pytest.raises(CommandFailed, match=r"SHA-256.*removed"):
        use_upload(
            host, config, ours, f"touch {tmp_path}/used", deadline=20, purpose="load", own_checksum=ours.content[-32:]
        )
    assert not (tmp_path / "used").exists()


def test_a_host_without_room_gets_nothing(host: Host, config: Config, folder: Path, source: Bytes) -> None:
    with pytest.raises(
        CommandFailed,
        match=r"^node-1: .*load etcd.*space.* 1\d* MB free.* \d+ MB",
    ):
        bring(host, config, source, room=10**18)
    assert not list(folder.iterdir())


def test_a_folder_that_others_have_laid_out_is_not_used(
    host: Host, config: Config, folder: Path, source: Bytes, tmp_path: Path
) -> None:
    (tmp_path / "theirs").mkdir()
    folder.symlink_to(tmp_path / "theirs")
    with pytest.raises(CommandFailed, match=r"a link.*root"):
        bring(host, config, source)
    folder.unlink()
    folder.mkdir()
    os.chown(folder, 12345, 12345)
    with pytest.raises(CommandFailed, match="is not owned by root"):
        bring(host, config, source)


def test_a_partial_file_that_was_abandoned_long_ago_is_removed(
    host: Host, config: Config, folder: Path, source: Bytes
) -> None:
    folder.mkdir()
    for name, age in (("old.part", 9 * 86400), ("new.part", 3600)):
        (folder / name).touch()
        then = (folder / name).stat().st_mtime - age
        os.utime(folder / name, (then, then))
    bring(host, config, source)
    assert sorted(path.name for path in folder.iterdir()) == sorted(["new.part", f"{source.sha256}.part"])


@pytest.mark.parametrize("text", ["", "x\n", "1\n", "1 x\n", "-1 2 3\n", "² 1 \n", "1 2"])
def test_an_answer_that_is_none_is_not_read_as_one(text: str) -> None:
    assert re.fullmatch(_PART_STATE, text.encode()) is None

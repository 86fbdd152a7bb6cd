"""Large files to a real host: whole, in pieces, resumed after whatever cut them off."""

from __future__ import annotations

import hashlib
import os
import re
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import CommandFailed, ConnectionLost
from nornir_etcd.ssh import upload as uploads
from nornir_etcd.ssh.upload import _PART_STATE, upload, use_upload
from nornir_etcd.util.shell_scripts import load_scripts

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
        self.read = 0

    @property
    def size(self) -> int:
        return len(self.content)

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.content).hexdigest()

    def sha256_to(self, stop: int) -> str:
        return hashlib.sha256(self.content[:stop]).hexdigest()

    def pieces(self, start: int, stop: int) -> Iterator[bytes]:
        self.read += stop - start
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
    monkeypatch.setattr(uploads, "UPLOAD_CHUNK_BYTES", CHUNK)
    return path


@pytest.fixture
def source() -> Bytes:
    return Bytes(os.urandom(5 * CHUNK + 1234))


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
    use_upload(host, config, source.sha256, f"cp '{path}' '{tmp_path}/used'", deadline=20, purpose="load")
    assert (tmp_path / "used").read_bytes() == source.content
    assert not folder.exists()


def test_the_upload_of_a_killed_run_is_resumed(host: Host, config: Config, folder: Path, source: Bytes) -> None:
    class Killed(BaseException):
        """The controller was killed."""

    def die(done: int) -> None:
        if done >= 2 * CHUNK:
            raise Killed

    with pytest.raises(Killed):
        upload(host, config, source, room=0, purpose="load", report_progress=die)
    # What was under way arrives in part.
    (part,) = folder.iterdir()
    with part.open("ab") as stream:
        stream.write(source.content[2 * CHUNK : 2 * CHUNK + 100])
    source.read = 0
    told: list[int] = []
    path = bring(host, config, source, told)
    assert told[0] == 2 * CHUNK + 100
    assert source.read == source.size - told[0]
    use_upload(host, config, source.sha256, f"[ -s '{path}' ]", deadline=20, purpose="load")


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
    use_upload(host, config, source.sha256, f"[ -s '{path}' ]", deadline=20, purpose="load")
    assert not folder.exists()


def test_a_session_that_breaks_again_and_again_ends_it(
    host: Host, sshd: Server, config: Config, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def point_out(_: int) -> None:
        (folder / "sessions").write_text(" ".join(map(str, sshd.sessions())))

    # The script breaks its own session: one that is cut between two scripts may be opened anew before it is missed.
    broken = 'append() { kill -KILL $(cat "$folder/sessions"); }'
    monkeypatch.setattr(uploads, "load_scripts", lambda *path, **values: f"{load_scripts(*path, **values)}\n{broken}")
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
    use_upload(host, config, source.sha256, f"[ -s '{path}' ]", deadline=20, purpose="load")


def test_a_file_of_another_sha256_is_never_used(host: Host, config: Config, folder: Path, source: Bytes) -> None:
    part = folder / os.path.basename(bring(host, config, source))  # noqa: PTH119 - a name on the host
    content = bytearray(part.read_bytes())
    content[-1] ^= 1  # it is random, so any fixed value may be the one that it has
    part.write_bytes(content)
    with pytest.raises(CommandFailed, match=r"SHA-256.*removed"):
        use_upload(host, config, source.sha256, "touch /nowhere/used", deadline=20, purpose="load")
    assert not part.exists()


def test_a_file_whose_use_failed_stays_for_the_next_attempt(
    host: Host, config: Config, folder: Path, source: Bytes
) -> None:
    bring(host, config, source)
    with pytest.raises(CommandFailed, match="no space left"):
        use_upload(host, config, source.sha256, "echo no space left >&2; false", deadline=20, purpose="load")
    told: list[int] = []
    bring(host, config, source, told)
    assert told == [source.size]
    assert folder.exists()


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

"""The task `put_file`, with a real sshd."""

from __future__ import annotations

import os
import shutil
import stat
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core import Nornir
from nornir.core.inventory import Defaults, Groups, Hosts, Inventory
from nornir.plugins.runners import SerialRunner

from nornir_etcd.apply.hosts import file
from nornir_etcd.exceptions import ConnectionLost
from nornir_etcd.ssh.deadline import ProgressDeadline
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.sudo import LOGIN_USER_LAUNCHER
from nornir_etcd.tasks import put_file
from nornir_etcd.util.shell_scripts import load_scripts
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from conftest import Server

needs_root = pytest.mark.cannot_run("" if os.geteuid() == 0 else "needs root")


def put(sshd: Server, path: Path, **options: Any) -> Any:
    host = sshd.host()
    with Nornir(Inventory(Hosts({host.name: host}), Groups(), Defaults()), runner=SerialRunner()) as nr:
        connect(host, nr.config).launcher = LOGIN_USER_LAUNCHER
        return nr.run(task=put_file, path=path, **options)[host.name][0]


def access(path: Path) -> tuple[int, int, int]:
    state = path.stat()
    return stat.S_IMODE(state.st_mode), state.st_uid, state.st_gid


@pytest.fixture
def path(tmp_path: Path) -> Path:
    path = tmp_path / "the host's $folder" / "-a *é.conf"
    path.parent.mkdir()
    path.write_text("old\n")
    path.chmod(0o644)
    return path


@pytest.mark.parametrize("text", [b"", b"no newline", b"\xef\xbb\xbfa\r\n", bytes(range(256))], ids=len)
def test_a_file_is_planned_then_written_then_left_alone(sshd: Server, tmp_path: Path, text: bytes) -> None:
    path = tmp_path / "unit.d" / "a"
    planned = put(sshd, path, text=text, dry_run=True)
    assert (planned.changed, path.parent.exists()) == (True, False)
    written = put(sshd, path, text=text)
    assert (written.result, written.changed, written.diff, path.read_bytes()) == ("", True, planned.diff, text)
    assert (access(path)[0], access(path.parent)[0], list(path.parent.iterdir())) == (0o644, 0o755, [path])
    inode = path.stat().st_ino
    again = put(sshd, path, text=text)
    assert (again.failed, again.changed, again.diff, path.stat().st_ino) == (False, False, "", inode)


def test_no_process_stays_in_the_folder_and_keeps_its_file_system_busy(sshd: Server, path: Path) -> None:
    def working_folders() -> list[str]:
        listed = subprocess.getoutput("readlink /proc/[0-9]*/cwd")  # noqa: S605, S607 - a fixed command
        return [folder for folder in listed.splitlines() if folder.startswith(str(path.parent))]

    with subprocess.Popen(["cat"], cwd=path.parent, stdin=subprocess.PIPE):  # noqa: S607 - it shows that the list works
        assert put(sshd, path, text="new\n").changed
        assert working_folders() == [str(path.parent)]


@needs_root
def test_a_file_keeps_what_is_not_passed(sshd: Server, path: Path) -> None:
    os.chown(path, 4321, 4322)
    path.chmod(0o4755)
    os.setxattr(path, "user.note", b"kept")
    os.utime(path, (1, 1))
    assert put(sshd, path, text="new\n").diff.endswith("-old\n+new\n")
    assert (access(path), os.getxattr(path, "user.note")) == ((0o4755, 4321, 4322), b"kept")
    modified = path.stat().st_mtime
    assert modified > 1
    assert put(sshd, path, text="new\n", mode="640", group="root").diff == Mentions("4755", "0640", "4322", "root")
    assert (access(path), path.stat().st_mtime) == ((0o640, 4321, 0), modified)
    assert not put(sshd, path, text="new\n", owner=4321, group=0).changed


def test_an_unknown_owner_fails_but_not_in_a_dry_run(sshd: Server, path: Path) -> None:
    for dry_run in (True, False):
        result = put(sshd, path, text="new", owner="no-such-user", dry_run=dry_run)
        assert (result.failed, result.result) == (not dry_run, Mentions("no-such-user", lines=1))
    assert path.read_text() == "old\n"


@pytest.mark.parametrize("dry_run", [True, False])
def test_only_a_regular_file_is_replaced(sshd: Server, path: Path, tmp_path: Path, *, dry_run: bool) -> None:
    (tmp_path / "link").symlink_to(path)
    os.mkfifo(tmp_path / "pipe")
    facts = {tmp_path / "link": str(path), tmp_path / "pipe": "regular", tmp_path: "directory", path / "a": "directory"}
    for place, fact in facts.items():
        result = put(sshd, place, text="new", dry_run=dry_run)
        assert (result.failed, result.changed, result.result) == (True, False, Mentions("node-1", fact, lines=1))
    assert (tmp_path / "link").read_text() == "old\n"


@needs_root
def test_a_folder_may_only_be_a_symlink_of_root(sshd: Server, path: Path, tmp_path: Path) -> None:
    link = tmp_path / "link"
    link.symlink_to(path.parent)
    assert put(sshd, link / path.name, text="one").changed
    os.lchown(link, 4321, 4321)
    assert put(sshd, link / path.name, text="two").failed
    assert path.read_text() == "one"


def test_a_large_file_arrives_whole(sshd: Server, path: Path, tmp_path: Path) -> None:
    content = os.urandom(40_000_001)
    (tmp_path / "large").write_bytes(content)
    results = [put(sshd, path, file=tmp_path / "large") for _ in range(2)]
    assert [(result.result, result.changed) for result in results] == [("", True), ("", False)]
    assert path.read_bytes() == content


def test_two_clusters_on_one_machine_can_put_the_same_file(sshd: Server, path: Path) -> None:
    texts = [letter * 2_000_000 for letter in "abc"]
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(lambda text: put(sshd, path, text=text).result, texts)) == [""] * 3
    assert path.read_text() in texts


def test_a_broken_session_leaves_only_the_old_file(sshd: Server, path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def wait_for(condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + 20
        while not condition():
            assert time.monotonic() < deadline
            time.sleep(0.02)

    def cut_halfway(*_: object) -> Iterator[bytes]:
        yield b"ne"
        wait_for(lambda: list(path.parent.glob(".*/content")))
        assert [access(folder)[0] for folder in path.parent.glob(".*")] == [0o700]
        sshd.cut()

    monkeypatch.setattr(file, "_announced_pieces", cut_halfway)
    assert isinstance(put(sshd, path, text="new\n").exception, ConnectionLost)
    wait_for(lambda: list(path.parent.iterdir()) == [path])
    assert path.read_text() == "old\n"


@pytest.mark.cannot_run("" if shutil.which("busybox") else "needs busybox")
def test_busybox_is_enough(
    start_sshd: Callable[..., Server], run: Callable[..., str], path: Path, tmp_path: Path
) -> None:
    (tmp_path / "bin").mkdir()
    run(shutil.which("busybox"), "--install", "-s", tmp_path / "bin")
    sshd = start_sshd(f'ForceCommand PATH={tmp_path}/bin; eval "$SSH_ORIGINAL_COMMAND"')
    for text in ("new\n", ""):
        assert put(sshd, path, text=text, mode="0604").result == ""
        assert (path.read_text(), access(path)[0]) == (text, 0o604)


def test_a_slow_checksum_outlives_the_limit(sshd: Server, path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    slow = "sha256sum() { for _ in $(seq 6); do head -c 33554432; sleep 0.7; done | command sha256sum; }"
    monkeypatch.setattr(file, "load_scripts", lambda *paths, **values: f"{load_scripts(*paths, **values)}\n{slow}")
    monkeypatch.setattr(file, "UNTIL_STALLED", ProgressDeadline(3))
    os.truncate(path, 6 * 32 * 2**20)
    result = put(sshd, path, file=path)
    assert (result.exception, result.changed) == (None, False)

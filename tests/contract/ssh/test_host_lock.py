"""The lock of a host on a real one: who comes second, who dies, whose network is cut."""

from __future__ import annotations

import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.locks import host_lock
from nornir_etcd.apply.locks.host_lock import HostLock, take_host_lock
from nornir_etcd.exceptions import CommandFailed, CommandMissing, CommandTimeout, RemoteError
from nornir_etcd.ssh.run import _build_stdin, run_script
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.sudo import LOGIN_USER_LAUNCHER, sudo_launcher
from nornir_etcd.util.shell_scripts import load_scripts
from tests import proc
from tests.contract.etcd_cluster import suspend
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from conftest import Server
    from nornir.core.configuration import Config
    from nornir.core.inventory import Host

SECONDS = 3
SOON = 10.0  # seconds that a busy machine may take for what happens at once

OTHER = """
import sys, time
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host
from nornir.core.plugins.connections import ConnectionPluginRegister
from nornir_etcd.ssh.session import CONNECTION_NAME, EtcdSsh
from nornir_etcd.apply.locks.host_lock import take_host_lock

port, user, keys, folder, seconds = sys.argv[1:]
ConnectionPluginRegister.register(CONNECTION_NAME, EtcdSsh)
files = {"key_file": keys + "/user", "alt_key_file": keys + "/known_hosts", "ssh_config_file": None}
host = Host("node-1", hostname="127.0.0.1", port=int(port), username=user,
            connection_options={"netmiko": ConnectionOptions(extras=files)})
lock = take_host_lock(host, Config(), "the other", seconds=int(seconds), folder=folder)
print("taken", flush=True)
for _ in range(600):
    lock.sign()
    time.sleep(0.2)
    print("lost:" + lock.lost(), flush=True)
"""
"""An operator in a process of its own, that can be killed and stopped."""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    return tmp_path / "run"


@pytest.fixture
def take(sshd: Server, config: Config, folder: Path) -> Iterator[Callable[..., HostLock | str]]:
    """Takes the lock of the host, each time over a session of its own."""
    hosts: list[Host] = []

    def taking(note: str = "somebody", seconds: int = 60) -> HostLock | str:
        hosts.append(sshd.host())
        return take_host_lock(hosts[-1], config, note, seconds=seconds, folder=str(folder))

    yield taking
    for host in hosts:
        host.close_connections()


@contextmanager
def another(sshd: Server, folder: Path, seconds: int) -> Iterator[subprocess.Popen[str]]:
    """Another process that has the lock."""
    where = [str(sshd.port), sshd.host().username or "", str(sshd.folder), str(folder), str(seconds)]
    argv = [sys.executable, "-c", OTHER, *where]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, cwd=Path.cwd()) as process:  # noqa: S603 - our own
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == "taken\n"
            yield process
        finally:
            process.kill()


def taken(take: Callable[..., HostLock | str], within: float) -> tuple[HostLock, float]:
    """Take the lock as soon as it is free, and say after how many seconds that was."""
    started = time.monotonic()
    while isinstance(found := take(), str):
        assert time.monotonic() - started < within, found
        time.sleep(0.05)
    return found, time.monotonic() - started


def processes(folder: Path) -> list[Path]:
    """The processes that have the lock's file open."""
    return [process for process in proc.folders() if opened(process / "fd", folder)]


def opened(descriptors: Path, folder: Path) -> bool:
    try:
        return any(str(folder) in str(target) for target in proc.read_each(Path.readlink, descriptors.iterdir()))
    except OSError:  # the process has ended, or is another user's
        return False


def test_a_second_client_sees_who_holds_the_lock_and_gets_it_once_it_is_released(
    take: Callable[..., HostLock | str], folder: Path
) -> None:
    first = take('it\'s "me" $(exit) %s \\n')
    assert isinstance(first, HostLock)
    assert take("other") == 'it\'s "me" $(exit) %s \\n'
    assert (folder.stat().st_mode & 0o777, (folder / "lock").stat().st_mode & 0o777) == (0o700, 0o600)
    first.free()
    first.close(SOON)
    assert (folder / "lock").read_text() == ""
    assert processes(folder) == []
    second = take("other")
    assert isinstance(second, HostLock)
    assert first.lost().endswith("it was freed")
    second.free()
    second.close(SOON)


@contextmanager
def signing(lock: HostLock) -> Iterator[None]:
    """Send signs of life from a thread of their own, as a run does."""
    stop = threading.Event()

    def send() -> None:
        while not stop.wait(0.2):
            lock.sign()

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def test_heartbeats_keep_a_lock_alive_while_commands_run_beside_it(
    sshd: Server, config: Config, folder: Path, take: Callable[..., HostLock | str]
) -> None:
    host = sshd.host()
    lock = take_host_lock(host, config, "me", seconds=SECONDS, folder=str(folder))
    assert isinstance(lock, HostLock)
    with signing(lock):  # whatever the commands take on a machine that is busy
        ends = time.monotonic() + 2.5 * SECONDS
        while time.monotonic() < ends:
            assert run_script(host, config, "echo beside", deadline=20, purpose="a test").stdout == b"beside\n"
            assert lock.lost() == ""
        with pytest.raises(CommandTimeout):  # what is killed at its deadline is not the lock
            run_script(host, config, "sleep 60", deadline=3, purpose="a test")
        assert lock.lost() == ""
        assert take() == "me"
    host.close_connections()
    taken(take, SOON)[0].free()


def test_a_holder_that_is_killed_frees_it_at_once(
    sshd: Server, folder: Path, take: Callable[..., HostLock | str]
) -> None:
    with another(sshd, folder, 60) as process:
        assert take() == "the other"
        process.kill()
        lock, _ = taken(take, SOON)  # without waiting 60 seconds for signs of life
    lock.free()
    lock.close(SOON)
    assert processes(folder) == []


def test_a_holder_that_is_cut_off_loses_it_in_time_and_knows(
    sshd: Server, folder: Path, take: Callable[..., HostLock | str]
) -> None:
    """A stopped process sends nothing and closes nothing, as one whose network is cut."""
    with another(sshd, folder, SECONDS) as process:
        suspend(process)
        lock, seconds = taken(take, SECONDS + SOON)
        assert seconds > SECONDS - 1
        process.send_signal(signal.SIGCONT)
        assert process.stdout is not None
        said = process.stdout.readline()
        while said == "lost:\n":
            said = process.stdout.readline()
        assert said == Mentions("lost:node-1:", "lock", "last confirmed")
        assert lock.lost() == ""
    lock.free()


def test_a_session_that_breaks_is_a_lost_lock(
    sshd: Server, config: Config, folder: Path, take: Callable[..., HostLock | str]
) -> None:
    host = sshd.host()
    lock = take_host_lock(host, config, "me", seconds=60, folder=str(folder))
    assert isinstance(lock, HostLock)
    sshd.cut()
    again, _ = taken(take, SOON)
    ends = time.monotonic() + SOON
    while not lock.lost():
        assert time.monotonic() < ends
        time.sleep(0.02)
    lock.sign()
    assert "has ended" in lock.lost()
    lock.free()
    lock.close(1)
    again.free()
    host.close_connections()


def test_two_that_race_never_both_get_it(take: Callable[..., HostLock | str]) -> None:
    for _ in range(5):
        with ThreadPoolExecutor(max_workers=4) as pool:
            had = [lock for lock in pool.map(lambda _: take(), range(4)) if isinstance(lock, HostLock)]
        assert len(had) == 1
        had[0].free()
        had[0].close(SOON)


def test_a_lock_leaves_no_file_descriptor(sshd: Server, config: Config, folder: Path) -> None:
    host = sshd.host()
    connect(host, config)
    before = len(list(Path("/proc/self/fd").iterdir()))
    for _ in range(5):
        lock = take_host_lock(host, config, "me", seconds=60, folder=str(folder))
        assert isinstance(lock, HostLock)
        assert take_host_lock(host, config, "me too", seconds=60, folder=str(folder)) == "me"
        lock.sign()
        lock.free()
        lock.close(SOON)
    assert len(list(Path("/proc/self/fd").iterdir())) <= before
    host.close_connections()


@pytest.mark.parametrize("kind", ["link", "open to others", "file"])
def test_a_folder_that_is_not_roots_alone_is_refused(
    kind: str, take: Callable[..., HostLock | str], folder: Path
) -> None:
    if kind == "link":
        (folder.parent / "elsewhere").mkdir(mode=0o700)
        folder.symlink_to(folder.parent / "elsewhere")
    elif kind == "open to others":
        folder.mkdir(mode=0o777)
        folder.chmod(0o755)
    else:
        folder.touch()
    with pytest.raises(CommandFailed, match=r"node-1: .*lock.*folder for root"):
        take()


def test_a_session_without_a_further_channel_has_its_own_error(
    start_sshd: Callable[..., Server], config: Config, folder: Path
) -> None:
    host = start_sshd("MaxSessions 1").host()
    lock = take_host_lock(host, config, "me", seconds=SECONDS, folder=str(folder))
    assert isinstance(lock, HostLock)
    with pytest.raises(RemoteError, match="raise MaxSessions"):
        run_script(host, config, "true", deadline=5, purpose="a test")
    lock.free()
    lock.close(SOON)
    host.close_connections()


SUDO = """#!/bin/sh
# Wants no password and leaves its line on stdin, as sudo does with NOPASSWD.
while [ "$1" != sh ]; do shift; done
exec "$@"
"""
WAYS = {
    "as login": LOGIN_USER_LAUNCHER,
    "sudo": sudo_launcher(None, ""),
    "sudo with a password": sudo_launcher("not shown", "0f" * 16),
}


@pytest.mark.parametrize(
    ("shell", "way"),
    [
        pytest.param(shell, way, marks=() if number == place else pytest.mark.long)
        for number, shell in enumerate(("dash", "bash", "busybox"))
        for place, way in enumerate(WAYS)
    ],
)
def test_every_shell_holds_it_and_lets_it_go(shell: str, way: str, tmp_path: Path, folder: Path) -> None:
    tools = userland(shell, tmp_path)
    (tools / "sudo").write_text(SUDO)
    (tools / "sudo").chmod(0o755)
    record = '{"user": "Zoë \\\\n %s $(exit) `exit`"}\n'.encode()
    history = tmp_path / "history"
    history.write_text("old\n" * 100)
    values = {"folder": folder, "seconds": 3, "note": "me", "history": history, "history_bytes": 16}
    stream = WAYS[way].lead + _build_stdin(load_scripts("apply/locks/host_lock.sh", **values), b"")
    started = time.monotonic()
    with subprocess.Popen(  # noqa: S603 - the shell under test
        [tools / "sh", "-c", WAYS[way].command],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={"PATH": str(tools)},
        bufsize=0,
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(stream)
        assert b"=nornir-etcd:" in lines(process)
        assert lines(process) == b"taken\n"
        held = subprocess.run(  # noqa: S603 - as above
            [tools / "sh", "-c", WAYS[way].command],
            input=stream,
            capture_output=True,
            env={"PATH": str(tools)},
            timeout=20,
            check=True,
        )
        assert held.stdout.endswith(b"held me\n")
        process.stdin.write(record)
        for _ in range(4):
            time.sleep(0.8)
            process.stdin.write(b"\n")
            assert lines(process) == b"\n"
        assert time.monotonic() - started > 3
        process.wait(timeout=20)  # its stdin stays open: it ends for want of a sign
    assert (folder / "lock").read_text() == ""
    assert history.read_bytes() == b"old\nold\n" + record


def lines(process: subprocess.Popen[bytes]) -> bytes:
    assert process.stdout is not None
    return process.stdout.readline()


def userland(shell: str, tmp_path: Path) -> Path:
    """A folder with the tools of the lock and nothing else; busybox' own where it is busybox', which has no flock."""
    tools = tmp_path / "bin"
    tools.mkdir()
    found = shutil.which(shell)
    if found is None:
        pytest.skip(f"{shell} is not installed")
    own = {"sh", "stat", "timeout", "mkdir", "id", "dd", "tail", "sync", "mv"}
    for name in own:
        (tools / name).symlink_to(found if shell == "busybox" or name == "sh" else str(shutil.which(name)))
    (tools / "flock").symlink_to(str(shutil.which("flock")))
    return tools


@pytest.mark.parametrize("tool", ["flock", "timeout"])
def test_a_tool_that_is_missing_is_named(
    tool: str, take: Callable[..., HostLock | str], monkeypatch: pytest.MonkeyPatch
) -> None:
    without = f'command() {{ [ "$2" != {tool} ]; }}'
    monkeypatch.setattr(host_lock, "load_scripts", lambda *path, **names: f"{without}\n{load_scripts(*path, **names)}")
    with pytest.raises(CommandMissing, match=f"node-1: .*lock.*: {tool} "):
        take()

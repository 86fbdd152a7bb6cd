"""Scripts on a real host: streams, exit statuses, deadlines, and sessions that break."""

from __future__ import annotations

import hashlib
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import CommandFailed, CommandMissing, CommandTimeout, ConnectionLost, RemoteError
from nornir_etcd.ssh.run import DeferredInput, _build_stdin, run_script, start_script
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.sudo import LOGIN_USER_LAUNCHER, sudo_launcher
from tests import proc
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from conftest import Server
    from nornir.core.configuration import Config

    from nornir_etcd.ssh.result import CompletedScript

    Run = Callable[..., CompletedScript]

BINARY = bytes(range(256))


@pytest.fixture
def on_host(sshd: Server, config: Config) -> Iterator[Run]:
    host = sshd.host()
    yield lambda script, deadline=60, purpose="a test", **options: run_script(
        host, config, script, deadline=deadline, purpose=purpose, **options
    )
    host.close_connections()


def test_a_reply_is_only_created_when_the_script_asks_for_it(on_host: Run, tmp_path: Path) -> None:
    reply = DeferredInput(b"now\n", (tmp_path / "file").read_bytes)
    done = on_host(f"sleep 0.3; echo late >{tmp_path}/file; echo now; cat", payload=b"early ", reply=reply)
    assert done.stdout == b"now\nearly late\n"
    assert on_host("exit 3", reply=DeferredInput(b"now\n", pytest.fail), check=False).exit_status == 3


def test_a_started_script_gets_all_pieces_unless_it_ends_before(sshd: Server, config: Config) -> None:
    host = sshd.host()
    pieces = [os.urandom(2**18) for _ in range(20)]
    digest = hashlib.sha256(b"".join(pieces)).hexdigest()
    try:
        for script, expected in [(f"head -c {20 * 2**18} | sha256sum; cat", f"{digest}  -"), ("echo no", "no")] * 3:
            channel, line = start_script(host, config, script, deadline=30, purpose="a test", payload=pieces)
            channel.close()
            assert line.decode() == expected
    finally:
        host.close_connections()


def test_streams_are_binary_and_apart(on_host: Run) -> None:
    done = on_host("cat; printf '\\377warn\\n' >&2; exit 3", payload=BINARY, check=False)
    assert (done.exit_status, done.stdout, done.stderr) == (3, BINARY, b"\xffwarn\n")


def test_five_megabytes_go_in_both_directions_at_once(on_host: Run) -> None:
    payload = os.urandom(5 * 1024 * 1024)
    for _ in range(10):  # a wake-up that got lost between the streams let every second one hang
        done = on_host("tee /dev/stderr", payload=payload)
        assert done.stdout == payload
        assert done.stderr == payload


def test_a_script_that_reads_nothing_of_a_large_payload_ends(on_host: Run) -> None:
    assert on_host("echo done", payload=bytes(5 * 1024 * 1024)).stdout == b"done\n"


def test_take_reads_exactly_what_is_asked_for(on_host: Run) -> None:
    done = on_host(
        f"take 5 2>/dev/null; echo; take 0; take {100_000} 2>/dev/null | wc -c; cat",
        payload=b"12345" + bytes(100_000) + b"end",
    )
    assert done.stdout == b"12345\n100000\nend"


def test_the_script_finds_a_plain_environment(on_host: Run) -> None:
    done = on_host('umask; echo "$LC_ALL"; echo "$PATH"')
    umask, locale, path = done.stdout.decode().split()
    assert (int(umask, 8), locale) == (0o077, "C")
    assert path.endswith(":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")


def test_a_failed_script_is_reported_with_its_status_and_last_lines(on_host: Run) -> None:
    with pytest.raises(CommandFailed) as caught:
        on_host(
            "for i in 1 2 3 4 5 6 7; do printf 'line\\033[31m %s\\n' $i >&2; done; exit 5", purpose="inspect the host"
        )
    assert str(caught.value) == (
        Mentions(
            "node-1:",
            "inspect the host",
            "status 5: line [31m 3 | line [31m 4 | line [31m 5 | line [31m 6 | line [31m 7",
            lines=1,
        )
    )


@pytest.mark.parametrize("script", ["nosuch-crictl ps", "/opt/nosuch-crictl ps", "x=$(nosuch-crictl) || exit $?"])
def test_a_missing_command_is_named(on_host: Run, script: str) -> None:
    with pytest.raises(CommandMissing, match=r"nosuch-crictl is not on the host"):
        on_host(script)


def test_a_script_killed_by_a_signal_is_no_lost_session(on_host: Run) -> None:
    with pytest.raises(CommandFailed, match="killed by a signal"):
        on_host("kill -KILL $$")


def test_a_deadline_ends_the_script_and_its_children(on_host: Run, tmp_path: Path) -> None:
    started = time.monotonic()
    with pytest.raises(CommandTimeout, match=r" 5 s .*: waiting \| still waiting"):
        on_host(
            f"echo waiting >&2; echo still waiting >&2; sleep 61 & echo $! $$ > {tmp_path}/pids; sleep 62", deadline=5
        )
    assert time.monotonic() - started < 13
    assert not [pid for pid in (tmp_path / "pids").read_text().split() if proc.runs(int(pid))]


def test_a_script_that_ignores_sigterm_is_ended_too(on_host: Run, tmp_path: Path) -> None:
    with pytest.raises(CommandTimeout):
        on_host(f"trap '' TERM; echo $$ > {tmp_path}/pid; while :; do sleep 0.2; done", deadline=5)
    assert ends(int((tmp_path / "pid").read_text()))


def test_the_session_serves_on_after_a_deadline(on_host: Run, sshd: Server) -> None:
    with pytest.raises(CommandTimeout):
        on_host("sleep 60", deadline=3)
    assert on_host("echo on").stdout == b"on\n"
    assert sshd.handshakes == 1


def test_a_host_that_hangs_is_given_up_soon_after_the_deadline(on_host: Run, sshd: Server) -> None:
    on_host("true")
    sessions = sshd.sessions()
    for pid in sessions:
        os.kill(pid, signal.SIGSTOP)
    started = time.monotonic()
    try:
        with pytest.raises(CommandTimeout):
            on_host("true", deadline=0.5)
    finally:
        for pid in sessions:
            os.kill(pid, signal.SIGCONT)
    assert time.monotonic() - started < 10


def test_endless_output_is_cut_off(on_host: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nornir_etcd.ssh.run.MAX_OUTPUT_BYTES", 100_000)
    with pytest.raises(CommandFailed, match=r"output.*100000 bytes"):
        on_host("while :; do echo yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy; done")
    assert on_host("echo on").stdout == b"on\n"


def test_a_session_that_breaks_has_its_own_error_and_is_not_waited_for(on_host: Run, sshd: Server) -> None:
    on_host("true")
    sessions = " ".join(map(str, sshd.sessions()))
    started = time.monotonic()
    with pytest.raises(ConnectionLost, match="it is unknown whether that finished"):
        on_host(f"kill -KILL {sessions}; sleep 30")
    assert time.monotonic() - started < 5


def test_a_login_shell_that_runs_nothing_has_its_own_error(start_sshd: Callable[..., Server], config: Config) -> None:
    host = start_sshd("ForceCommand echo This account is not available.").host()
    with pytest.raises(CommandFailed, match=r"login shell.*`sh -c`.*This account is not available"):
        run_script(host, config, "echo hello", deadline=10, purpose="a test")
    host.close_connections()


def test_what_start_up_files_print_is_no_output(start_sshd: Callable[..., Server], config: Config) -> None:
    noisy = 'ForceCommand echo welcome; echo fortune >&2; eval "$SSH_ORIGINAL_COMMAND"'
    host = start_sshd(noisy).host()
    done = run_script(host, config, "echo hello", deadline=10, purpose="a test")
    assert (done.stdout, done.stderr) == (b"hello\n", b"")
    host.close_connections()


def test_too_many_channels_have_their_own_error(start_sshd: Callable[..., Server], config: Config) -> None:
    host = start_sshd("MaxSessions 1").host()
    session = connect(host, config).remote_conn_pre
    assert session is not None
    channel = session.get_transport().open_session()
    with pytest.raises(RemoteError, match="MaxSessions"):
        run_script(host, config, "true", deadline=5, purpose="a test")
    channel.close()
    host.close_connections()


def test_a_channel_leaves_no_file_descriptor(on_host: Run) -> None:
    on_host("true")
    before = len(list(Path("/proc/self/fd").iterdir()))
    for _ in range(20):
        on_host("true")
    assert len(list(Path("/proc/self/fd").iterdir())) <= before


SUDO = """#!/bin/sh
# Wants no password and leaves its line on stdin, as sudo does with NOPASSWD.
while [ "$1" != sh ]; do shift; done
exec "$@"
"""
WAYS = {
    "as login": LOGIN_USER_LAUNCHER,
    "sudo": sudo_launcher(None, ""),
    "sudo with a password": sudo_launcher("!$(exit 9)'\"", "0f" * 16),
}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("shell", ["dash", "bash", "busybox", "zsh", "fish", "tcsh"])
def test_every_login_shell_runs_the_command_line(shell: str, way: str, tmp_path: Path) -> None:
    if shutil.which(shell) is None:
        pytest.skip(f"{shell} is not installed")
    (tmp_path / "sudo").write_text(SUDO)
    (tmp_path / "sudo").chmod(0o755)
    command = [shell, *(["sh"] if shell == "busybox" else []), "-c", WAYS[way].command]
    stream = WAYS[way].lead + _build_stdin("printf '%s\\n' \"it's $(take 3 2>/dev/null)\"; cat", b"abc" + BINARY)
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    done = subprocess.run(  # noqa: S603 - the shell under test
        command, input=stream, capture_output=True, timeout=20, check=True, env=environment
    )
    assert done.stdout.partition(b"=\n")[2] == b"it's abc\n" + BINARY


@pytest.mark.parametrize("cut", [1, 5, 100, 300])
def test_a_script_that_arrives_in_part_is_not_started(tmp_path: Path, cut: int) -> None:
    stream = _build_stdin("\n".join([f"echo x > {tmp_path}/file; rm {tmp_path}/other"] * 10), b"")
    done = subprocess.run(  # noqa: S603 - a shell
        ["/bin/sh", "-c", LOGIN_USER_LAUNCHER.command],
        input=stream[:-cut],
        capture_output=True,
        timeout=20,
        check=False,
    )
    assert done.returncode != 0
    assert list(tmp_path.iterdir()) == []


def ends(pid: int) -> bool:
    """Whether a process ends: the signal is sent at the deadline, and a busy machine takes its time to deliver it."""
    patience = time.monotonic() + 10
    while proc.runs(pid) and time.monotonic() < patience:
        time.sleep(0.05)
    return not proc.runs(pid)


def test_scripts_run_alike_whether_or_not_they_fit_into_the_packet_that_goes_with_the_request(on_host: Run) -> None:
    fitting = 2**15 - 64 - len(_build_stdin("cat", b""))
    for size in (0, fitting - 1, fitting, fitting + 1, 3 * fitting):
        payload = (BINARY * 400)[:size]
        assert on_host("cat", payload=payload).stdout == payload

"""Runs scripts on a host: each on its own exec channel in the host's single SSH session."""

import re
import select
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from itertools import chain
from typing import NamedTuple

import paramiko
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import CommandFailed, CommandTimeout, ConnectionLost, InventoryError, RemoteError
from nornir_etcd.ssh import sudo
from nornir_etcd.ssh.deadline import ProgressDeadline
from nornir_etcd.ssh.options import merged_options
from nornir_etcd.ssh.passwords import SUDO_PASSWORD, withheld_remedy
from nornir_etcd.ssh.result import CompletedScript, add_host_to_errors, last_lines, script_error
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.stdin import UnsentInput
from nornir_etcd.ssh.transport import Transport

MAX_OUTPUT_BYTES = 16 * 1024 * 1024
"""Maximum bytes of stdout and stderr together."""

_CHUNK_BYTES = 64 * 1024
_WINDOW_POLL_SECONDS = 0.005  # A full send window must be polled, because paramiko has no event for it.
_STDERR_POLL_SECONDS = 1.0
_KILL_SECONDS = 3.0
_WATCHDOG_SECONDS = 2 * _KILL_SECONDS
_PROBE_SECONDS = 60.0  # PAM takes 2 or 3 s to reject a password, and longer with a slow directory service.
_SUDO_TIME_FACTOR = 5  # A later call of sudo may take this many times as long as the first.
_SLOW_SUDO_REMEDY = "check why sudo is slow on the host: its PAM modules, directory service and DNS"

_START_MARK = rb"=nornir-etcd:([0-9]{1,10})=\n"
"""The first line of a script's stdout and stderr, with its process ID. The login shell's output comes before it."""
_SHELL_PRELUDE = (
    'umask 077; export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"; '
    # Output from the login shell's start-up files comes before this mark and is dropped.
    'echo "=nornir-etcd:$$="; echo "=nornir-etcd:$$=" >&2; '
    # Read exactly the requested number of bytes. GNU, busybox and POSIX 2024 have `fullblock`; bs=1 works everywhere.
    "if dd iflag=fullblock bs=1 count=0 </dev/null >/dev/null 2>&1; "
    'then _dd() { dd iflag=fullblock bs="$1" count=1 $2; }; else _dd() { dd bs=1 count="$1" $2; }; fi; '
    'take() { [ "$1" -eq 0 ] || _dd "$1" "${2-}"; }; '
)

_KILL_SCRIPT = """
read -r _ _ _ _ own _ </proc/$$/stat && read -r _ _ _ _ group _ </proc/{pid}/stat || exit 0
[ "$group" -gt 1 ] && [ "$group" != "$own" ] || exit 0
kill -TERM -"$group"; sleep 1; kill -KILL -"$group"
"""


class DeferredInput(NamedTuple):
    """The end of a script's stdin, which is only created when the script asks for it."""

    prompt: bytes  # The text that the script prints on stdout to ask for the input.
    create: Callable[[], bytes]  # This function returns the input. If it raises, the script's stdin is closed.


@dataclass
class _Run:
    """A run of a script, and its output so far."""

    transport: Transport
    launcher: sudo.Launcher
    purpose: str
    deadline: float | ProgressDeadline
    started: float = field(default_factory=time.monotonic)
    last_progress: float = field(default_factory=time.monotonic)
    stdout: bytearray = field(default_factory=bytearray, repr=False)
    stderr: bytearray = field(default_factory=bytearray, repr=False)

    @property
    def limit_seconds(self) -> float:
        """The time limit of the run: the script's deadline plus an allowance for sudo."""
        seconds = self.deadline.seconds if isinstance(self.deadline, ProgressDeadline) else self.deadline
        return seconds + _SUDO_TIME_FACTOR * self.launcher.seconds

    @property
    def remaining_seconds(self) -> float:
        """The time that is left until the run's time limit."""
        since = self.last_progress if isinstance(self.deadline, ProgressDeadline) else self.started
        return since + self.limit_seconds - time.monotonic()

    def timeout_error(self) -> CommandTimeout:
        output = last_lines(re.sub(_START_MARK, b"", self.stderr))
        stalled = " without progress" if isinstance(self.deadline, ProgressDeadline) else ""
        return CommandTimeout(
            f"timed out after {round(self.limit_seconds, 2):g} s{stalled} while trying to {self.purpose}",
            found=f"its last output was: {output}" if output else "",
            remedy=_SLOW_SUDO_REMEDY if self.launcher.seconds > 1 else "",
        )


def run_script(  # noqa: PLR0913 - all but the first three are keywords
    host: Host,
    config: Config,
    script: str,
    *,
    deadline: float | ProgressDeadline,
    purpose: str,
    payload: bytes | Iterable[bytes] = b"",
    reply: DeferredInput | None = None,
    check: bool = True,
    as_root: bool = True,
) -> CompletedScript:
    """Run a POSIX sh script on a host and return its output.

    The script runs as root (with sudo if the session has another user), with umask 077, LC_ALL=C and the usual folders
    at the end of PATH. `payload` is its stdin. The shell function `take N` reads exactly N bytes from it (a few MB at
    most). It accepts another operand of dd, such as `conv=fsync`, and its stderr is dd's. If the script does not arrive
    completely, it is not started.

    At the deadline, the script's process group gets SIGTERM and, one second later, SIGKILL, over the same session.
    If the session itself hangs, it is closed, and the script only ends when it next writes output. The error is raised
    in any case. Processes that the script has moved to a separate session (setsid) keep running.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        script: the script's text; never logged.
        deadline: time limit in seconds for the script and its streams. The time to open a new session does not count,
            nor does the time that sudo usually takes. A `ProgressDeadline` only limits the time without progress.
        purpose: what it does, as the end of "failed to ...", such as "list the images".
        payload: data for its stdin, or its pieces, which are read while they are sent; never logged.
        reply: more data for its stdin, at a moment that the script chooses.
        check: raise an error if the exit status is not 0.
        as_root: use sudo if necessary. Otherwise, the script runs as the session's user, without the time for sudo.

    Returns:
        Exit status and output; without `check`, also for a script that failed.

    Raises:
        InventoryError: the host's SSH options are invalid.
        AuthenticationFailed: sudo rejects the user. This is tried only once for each session.
        CommandMissing: the shell did not find a command.
        CommandFailed: the exit status is not 0, or there is more output than `MAX_OUTPUT_BYTES`.
        CommandTimeout: the deadline passed.
        ConnectionLost: the session broke, so it is unknown whether the script finished.
        RemoteError: another subclass if the session could not be opened.
    """
    with add_host_to_errors(host.name):
        run = _prepare_run(host, config, purpose, deadline, as_root=as_root)
        if isinstance(payload, bytes):  # It may fit into the packet with the script.
            completed = _execute(run, _build_stdin(script, payload), reply=reply)
        else:
            completed = _execute(run, _build_stdin(script, b""), payload, reply)
    if check and (error := script_error(completed, host.name, purpose)):
        raise error
    return completed


def start_script(  # noqa: PLR0913 - all but the first three are keywords
    host: Host,
    config: Config,
    script: str,
    *,
    deadline: float | ProgressDeadline,
    purpose: str,
    payload: Iterable[bytes] = (),
    as_root: bool = True,
) -> tuple[paramiko.Channel, bytes]:
    """Start a POSIX sh script that keeps running beside others. Works like `run_script`, but its stdin stays open.

    The script must exit when its stdin is closed: sshd closes it if the channel or session ends, or the controller
    dies.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        script: the script's text; never logged. It must print a line when it is ready.
        deadline: time limit in seconds until that line. The time to open a new session does not count.
        purpose: what it does, as the end of "failed to ...", such as "list the images".
        payload: pieces for its stdin, which it must read before it prints that line, unless it exits; never logged.
        as_root: use sudo if necessary.

    Returns:
        Its channel, which the caller must close, and the line without its newline.

    Raises:
        NornirEtcdError: see `run_script`; also CommandFailed if the script ended without a line.
    """
    with add_host_to_errors(host.name):
        run = _prepare_run(host, config, purpose, deadline, as_root=as_root)
        with _enforce_time_limit(run), ExitStack() as opened:
            channel = opened.enter_context(closing(run.transport.open_session(timeout=run.limit_seconds)))
            unsent = _start_shell(run, channel, _build_stdin(script, b""))
            line = _read_first_line(run, channel, chain([unsent], payload))
            if line is not None:
                channel.settimeout(run.limit_seconds)
                opened.pop_all()  # The caller closes the channel.
                return channel, line
            if not channel.status_event.wait(_KILL_SECONDS):
                raise run.timeout_error()
        raise script_error(_read_outcome(run, channel), host.name, purpose) or CommandFailed(
            f"failed to {purpose}", found="the script exited without output, but must keep running"
        )


def _prepare_run(
    host: Host, config: Config, purpose: str, deadline: float | ProgressDeadline, *, as_root: bool = True
) -> _Run:
    """Return a run that starts now, on the host's session. The first run determines how scripts run as root there."""
    session = connect(host, config)
    if (transport := session.transport) is None:
        raise _connection_lost(purpose, "the session was already closed")
    if not as_root:
        return _Run(transport, sudo.LOGIN_USER_LAUNCHER, purpose, deadline)
    with session.launcher_lock:
        if session.launcher is None:
            session.launcher = _find_launcher(host, config, transport)
    if isinstance(session.launcher, RemoteError):
        raise session.launcher
    return _Run(transport, session.launcher, purpose, deadline)


def _find_launcher(host: Host, config: Config, transport: Transport) -> sudo.Launcher | RemoteError:
    """Find out how to run scripts as root on a host.

    A refusal is returned, not raised, so that the session can store it. A wrong password is then tried only once, and
    does not lock the account.
    """
    user = transport.get_username() or "the user"
    if user == "root":
        return sudo.LOGIN_USER_LAUNCHER
    variable = str(host.get(sudo.SUDO_ENV_SETTING) or "").strip()
    password = (merged_options(host).extras or {}).get(SUDO_PASSWORD)
    withheld = withheld_remedy(host, config, SUDO_PASSWORD)
    script = sudo.PASSWORD_PROBE_SCRIPT if password else sudo.PROBE_SCRIPT
    run = _Run(transport, sudo.LOGIN_USER_LAUNCHER, "look for sudo", _PROBE_SECONDS)
    try:
        answer = _execute(run, _build_stdin(script, f"{password or ''}\n".encode()))
    except CommandTimeout as error:
        error.remedy = _SLOW_SUDO_REMEDY
        return error
    try:
        launcher = sudo.read_probe(user, answer.stdout, password, variable, withheld)
        return replace(launcher, seconds=answer.seconds) if isinstance(launcher, sudo.Launcher) else launcher
    except ValueError as cause:
        raise InventoryError(f"{host.name}: sudo's password: {cause}") from cause


@contextmanager
def _enforce_time_limit(run: _Run) -> Iterator[None]:
    """Close the session if the block hangs beyond the run's time limit, and convert paramiko's errors to ours."""
    ended = threading.Event()
    threading.Thread(target=_close_if_overdue, args=(run, ended), daemon=True).start()
    try:
        yield
    except paramiko.ChannelException as cause:
        raise RemoteError(
            f"failed to {run.purpose}: the host refused another channel on the SSH session",
            found=cause.text,
            remedy="raise MaxSessions in the host's sshd_config, or run fewer commands at once",
        ) from cause
    except (paramiko.SSHException, EOFError, OSError) as cause:
        if run.remaining_seconds <= 0:
            run.transport.close()  # The next command then opens a new session instead of waiting for this one.
            raise run.timeout_error() from cause
        if isinstance(cause, EOFError):  # A write has failed, but the session looks alive until a read fails too.
            run.transport.close()
        raise _connection_lost(run.purpose, str(cause) or type(cause).__name__) from cause
    finally:
        ended.set()


def _close_if_overdue(run: _Run, ended: threading.Event) -> None:
    """Close the session of a run that outlasts its time limit. paramiko blocks forever while TCP's buffer is full."""
    while (seconds := run.remaining_seconds + _WATCHDOG_SECONDS) > 0:
        if ended.wait(seconds):
            return
    run.transport.close()


def _build_stdin(script: str, payload: bytes) -> bytes:
    # Because of the braces, the shell parses everything before it runs any of it.
    body = f"{{\n{script}\n}}".encode()
    return f'{_SHELL_PRELUDE}eval "$(take {len(body)} 2>/dev/null)"\n'.encode() + body + payload


def _start_shell(run: _Run, channel: paramiko.Channel, stdin: bytes) -> bytes:
    """Start the shell on a channel, and return the part of its stdin that is still to be sent."""
    return run.transport.start_command(channel, run.launcher.command, run.launcher.lead + stdin)


def _execute(
    run: _Run, stdin: bytes, pieces: Iterable[bytes] = (), reply: DeferredInput | None = None
) -> CompletedScript:
    """Run a script to its end, with any exit status. Kill it if it takes too long or prints too much."""
    with (
        _enforce_time_limit(run),
        closing(run.transport.open_session(timeout=max(0.001, run.remaining_seconds))) as channel,
    ):
        error = _exchange_streams(run, channel, chain([_start_shell(run, channel, stdin)], pieces), reply)
        if error or not channel.status_event.wait(run.remaining_seconds):
            if run.transport.is_active() and not _kill_script(run):
                run.transport.close()
            raise error or run.timeout_error()
    return _read_outcome(run, channel)


def _exchange_streams(
    run: _Run, channel: paramiko.Channel, stream: Iterable[bytes], reply: DeferredInput | None
) -> RemoteError | None:
    """Write stdin and read stdout and stderr at the same time, until the other end has closed both.

    Returns:
        The error that requires killing the command, if any.
    """
    unsent = UnsentInput(channel, stream)
    poller = select.poll()
    poller.register(channel.fileno(), select.POLLIN)
    while True:
        closed = channel.closed or channel.eof_received
        if reply and not unsent and reply.prompt in run.stdout:
            unsent = UnsentInput(channel, [reply.create()])
            reply = None
        if not (reply or unsent or channel.eof_sent):
            with suppress(OSError):
                channel.shutdown_write()
        is_idle = not _exchange_once(run, channel, unsent)
        if len(run.stdout) + len(run.stderr) > MAX_OUTPUT_BYTES:
            return CommandFailed(
                f"failed to {run.purpose}", found=f"too much output (more than {MAX_OUTPUT_BYTES} bytes)"
            )
        if closed and is_idle:
            return None
        if (remaining := run.remaining_seconds) <= 0:
            return run.timeout_error()
        # paramiko cancels a wake-up for one stream while the other one is being emptied. So wait only after both were
        # found empty.
        if is_idle:
            poller.poll(1000 * (min(remaining, _WINDOW_POLL_SECONDS) if unsent else remaining))


def _read_first_line(run: _Run, channel: paramiko.Channel, stream: Iterable[bytes]) -> bytes | None:
    """Write stdin, leave it open, and return the script's first line; None if the script ends before that.

    Raises:
        TimeoutError: there was no line in time.
    """
    unsent = UnsentInput(channel, stream)
    while True:
        closed = channel.closed or channel.eof_received
        is_idle = not _exchange_once(run, channel, unsent)
        _, *script_output = re.split(_START_MARK, run.stdout, maxsplit=1)
        if script_output and b"\n" in script_output[-1]:
            return bytes(script_output[-1].partition(b"\n")[0])
        if (closed and is_idle) or len(run.stdout) + len(run.stderr) > _CHUNK_BYTES:
            return None
        if (remaining := run.remaining_seconds) <= 0:
            raise TimeoutError
        if is_idle:  # Waiting for both streams would cost two file descriptors for as long as the script runs.
            channel.settimeout(min(remaining, _WINDOW_POLL_SECONDS if unsent else _STDERR_POLL_SECONDS))
            with suppress(TimeoutError):
                run.stdout.extend(channel.recv(_CHUNK_BYTES))


def _exchange_once(run: _Run, channel: paramiko.Channel, unsent: UnsentInput) -> bool:
    """Send one packet and receive what has arrived, without waiting. Return whether any bytes have moved."""
    has_sent = unsent.send_packet()
    if has_stdout := channel.recv_ready():
        run.stdout.extend(channel.recv(_CHUNK_BYTES))
    if has_stderr := channel.recv_stderr_ready():
        run.stderr.extend(channel.recv_stderr(_CHUNK_BYTES))
    if has_moved := has_sent or has_stdout or has_stderr:
        run.last_progress = time.monotonic()
    return has_moved


def _kill_script(run: _Run) -> bool:
    """Kill a script's process group over the same session. Return whether the session still answers."""
    mark = re.search(_START_MARK, run.stderr) or re.search(_START_MARK, run.stdout)
    script = _KILL_SCRIPT.format(pid=int(mark[1])) if mark else ":"
    try:
        _execute(_Run(run.transport, run.launcher, run.purpose, _KILL_SECONDS), _build_stdin(script, b""))
    except RemoteError:
        return False
    return True


def _read_outcome(run: _Run, channel: paramiko.Channel) -> CompletedScript:
    status = channel.exit_status
    # If a signal ended the script, there is no exit status either. In that case sshd sends EOF, which a broken session
    # cannot do. Whether the transport is alive proves little: it closes its channels before it reports that it is dead.
    if status < 0 and not (channel.eof_received and run.transport.is_active()):
        raise _connection_lost(run.purpose, "no exit status arrived")
    stdout, stderr = (re.split(_START_MARK, stream, maxsplit=1) for stream in (run.stdout, run.stderr))
    if len(stdout) > 1 and len(stderr) > 1:
        took = time.monotonic() - run.started
        return CompletedScript(status, bytes(stdout[-1]), bytes(stderr[-1]), took, run.launcher.seconds)
    if run.launcher.by_sudo:
        raise sudo.explain_sudo_refusal(run.transport.get_username() or "the user", bytes(run.stderr))
    raise CommandFailed(
        f"failed to {run.purpose}: the login shell did not run `sh -c`",
        found=f"exit status {status}: {last_lines(bytes(run.stdout + run.stderr)) or 'no output'}",
        remedy="check the user's login shell, ForceCommand and account",
    )


def _connection_lost(purpose: str, reason: str) -> ConnectionLost:
    return ConnectionLost(
        f"the SSH session broke while trying to {purpose}",
        found=reason,
        remedy="it is unknown whether that finished: run the same command again, which checks the hosts first",
    )

"""Runs a user's shell command on a host with a time limit, and returns its output and exit code."""

import math
from collections.abc import Collection

from nornir.core.task import Result, Task

from nornir_etcd.exceptions import CommandFailed, CommandTimeout, ConnectionLost, InventoryError, RemoteError
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts

KEPT_BYTES = 64 * 1024
"""Maximum size of a command's output in the result. If there is more, the end is kept."""
GRACE_SECONDS = 5
"""Time between SIGTERM and SIGKILL for a command that has timed out."""
_MARGIN_SECONDS = 30
"""Extra time that the controller waits beyond the command's time limit, which the host enforces itself."""
_MAX_TIMEOUT_SECONDS = 7 * 24 * 3600


def shell(  # noqa: PLR0913 - all but the first two are keywords
    task: Task,
    command: str,
    *,
    timeout: float = 60,
    sudo: bool = True,
    changes: bool = True,
    accept: Collection[int] = (0,),
) -> Result:
    """Run a command with /bin/sh on the host, without a terminal and with an empty stdin.

    It runs with umask 022 and LC_ALL=C. If the SSH session breaks, it continues until its end or its deadline. Daemons
    that it has started keep running, and their later output is discarded.

    Args:
        task: Nornir's task.
        command: one or more lines for the shell. It is not logged, and is not part of any error. A runbook's report
            shows it, unless you pass `hide_output=True`.
        timeout: seconds until the command and its children get SIGTERM, and five seconds later SIGKILL.
        sudo: run it as root. Otherwise it runs as the user that logs in.
        changes: whether it may change the host. If so, a dry run does not run it. Under a runbook's `read`, the
            default is False.
        accept: the exit codes that mean success.

    Returns:
        `result` has stdout and stderr as one text, at most the last 64 KiB. `exit_code` is None if the command did not
        run or did not end by itself. If it failed, `exception` is a `CommandFailed`, a `CommandTimeout`, or the
        `RemoteError` of the connection, and `stdout` has its message with the exit code, which `print_result` shows.

    Raises:
        InventoryError: an argument is invalid.
    """
    _check_arguments(command, timeout, accept)
    if changes and task.is_dry_run():
        return Result(task.host, result="", changed=True, exit_code=None)
    script = load_scripts(
        "apply/hosts/shell.sh",
        command=command,
        hundredths=math.ceil(100 * timeout),
        grace=GRACE_SECONDS,
        kept=KEPT_BYTES,
    )
    deadline = timeout + GRACE_SECONDS + _MARGIN_SECONDS
    try:
        completed = run_script(
            task.host, task.nornir.config, script, deadline=deadline, purpose="run the command", as_root=sudo
        )
    except RemoteError as problem:
        may_have_run = isinstance(problem, ConnectionLost | CommandTimeout | CommandFailed)
        if isinstance(problem, ConnectionLost):
            problem.remedy = f"it may still run, for at most {timeout:g} s; check the host before you run it again"
        return _failure(task, problem, "", changed=changes and may_have_run, exit_code=None)
    header, _, tail = completed.stdout.partition(b"\n")
    status, expired, size = map(int, header.split())
    exit_code = None if expired else status
    error = _command_error(task.host.name, exit_code, accept, timeout)
    output = _decode_tail(tail, size)
    if error:
        return _failure(task, error, output, changed=changes, exit_code=exit_code)
    return Result(task.host, result=output, changed=changes, exit_code=exit_code)


def _failure(task: Task, error: RemoteError, output: str, *, changed: bool, exit_code: int | None) -> Result:
    """Return a failed result. `print_result` omits `exception` but prints `stdout`, and `result` is only the output."""
    return Result(
        task.host, result=output, changed=changed, failed=True, exception=error, exit_code=exit_code, stdout=str(error)
    )


def _check_arguments(command: object, timeout: object, accept: object) -> None:
    if not isinstance(command, str) or not command.strip():
        raise InventoryError("shell: command: expected a command for /bin/sh, as a string")
    if "\0" in command or command != command.encode(errors="replace").decode():
        raise InventoryError("shell: command: expected text, found a NUL or a character that is not Unicode")
    if not isinstance(timeout, int | float) or not 0 < timeout <= _MAX_TIMEOUT_SECONDS:
        raise InventoryError(
            f"shell: timeout: expected seconds above 0, at most {_MAX_TIMEOUT_SECONDS}, found {timeout!r}"
        )
    if not isinstance(accept, Collection) or not accept or not all(isinstance(code, int) for code in accept):
        raise InventoryError(f"shell: accept: expected exit codes, such as (0, 1), found {accept!r}")


def _command_error(host: str, exit_code: int | None, accept: Collection[int], timeout: float) -> RemoteError | None:
    """Return the error for a failed command, or None. It omits the command and its output, which may be secret."""
    if exit_code is None:
        return CommandTimeout(
            f"the command timed out after {timeout:g} s and was stopped",
            host=host,
            remedy="check what it has left undone, and raise its timeout if it needs longer",
        )
    if exit_code in accept:
        return None
    expected = f"exit code {' or '.join(map(str, sorted(accept)))}"
    return CommandFailed("the command failed", host=host, expected=expected, found=f"exit code {exit_code}")


def _decode_tail(tail: bytes, size: int) -> str:
    """Decode the kept end of an output of `size` bytes. Truncated output begins with a note, then a whole line."""
    if size <= len(tail):
        return tail.decode(errors="replace")
    lines = tail.partition(b"\n")[2] or tail
    return f"[{size - len(lines):,} earlier bytes left out]\n{lines.decode(errors='replace')}"

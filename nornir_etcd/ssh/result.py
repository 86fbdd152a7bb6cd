"""The output of a script on a host, and the error if it failed."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from nornir_etcd.exceptions import CommandFailed, CommandMissing, RemoteError
from nornir_etcd.util.escape import printable

EXIT_NOT_FOUND = 127
"""A shell's exit status for a command that it cannot find (POSIX, Shell Command Language 2.8.2)."""

# Each shell reports a missing command differently:
# dash: `sh: 2: eval: crictl: not found`; busybox: `sh: eval: line 1: crictl: not found`;
# bash: `sh: line 2: crictl: command not found`, or `...: No such file or directory` for a path.
_MISSING_COMMAND_PATTERN = r"(?:^|[ :])(?P<command>[^\s:]+): (?:command )?(?:not found|No such file or directory)$"
_MAX_LINES = 5
_MAX_LINE_CHARACTERS = 300


@dataclass(frozen=True)
class CompletedScript:
    """The exit status, output and duration of a script that ran on a host.

    Args:
        exit_status: 0 to 255, or -1 if a signal ended the script.
        stdout: the standard output. It may contain secrets, so it is not in the repr.
        stderr: the standard error, which is not in the repr either.
        seconds: the duration, including the time to open the channel.
        sudo_seconds: the part of `seconds` that sudo usually takes on this host; 0 without sudo.
    """

    exit_status: int
    stdout: bytes = field(repr=False)
    stderr: bytes = field(repr=False)
    seconds: float
    sudo_seconds: float = 0.0


def last_lines(stderr: bytes) -> str:
    """Return the last five lines of stderr as one printable line.

    Args:
        stderr: the command's stderr.

    Returns:
        The lines joined by ` | `, without control characters, each cut at 300 characters.
    """
    text = "\n".join(printable(line, " ") for line in stderr.decode(errors="replace").split("\n"))
    lines = [line.strip()[:_MAX_LINE_CHARACTERS] for line in text.split("\n") if line.strip()]
    return " | ".join(lines[-_MAX_LINES:])


def script_error(completed: CompletedScript, host: str, purpose: str) -> CommandFailed | CommandMissing | None:
    """Return the error for a script that failed, or None if its exit status is 0.

    Args:
        completed: the script's result.
        host: inventory name of the host.
        purpose: what the script does, as the end of "failed to ...".

    Returns:
        CommandMissing if the shell could not find a command, otherwise CommandFailed with the last lines of stderr.
    """
    if completed.exit_status == 0:
        return None
    lines = last_lines(completed.stderr)
    if completed.exit_status == EXIT_NOT_FOUND and (missing := re.search(_MISSING_COMMAND_PATTERN, lines)):
        return missing_command_error(missing["command"], host, purpose, lines)
    status = "killed by a signal" if completed.exit_status < 0 else f"exit status {completed.exit_status}"
    return CommandFailed(f"failed to {purpose}", host=host, found=f"{status}: {lines or 'nothing on stderr'}")


def missing_command_error(command: str, host: str, purpose: str, stderr: str = "") -> CommandMissing:
    """Return the error for a command that the host's shell cannot find."""
    problem = f"failed to {purpose}: {command} is not on the host, or not in the PATH of a non-interactive shell"
    remedy = f"install {command}" + (" (Debian, RHEL: util-linux)" if command == "flock" else "")
    return CommandMissing(problem, host=host, found=stderr, remedy=remedy)


@contextmanager
def add_host_to_errors(host: str) -> Iterator[None]:
    """Add a host's inventory name to any RemoteError that is raised in the block."""
    try:
        yield
    except RemoteError as error:
        error.host = host
        raise

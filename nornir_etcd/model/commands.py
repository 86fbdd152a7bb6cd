"""Commands for an operator to type on a member's host, as parts of a remedy."""

import re
import shlex
from collections.abc import Iterable

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import REMOVED
from nornir_etcd.unknown import Unknown

_NOW = "$(date -u +%Y%m%dT%H%M%SZ)"
"""The time in the name of kept data. The host's shell inserts it, so a remedy is the same in each report."""


def quoted(word: str) -> str:
    """Return a word for a shell. Hosts choose some words, and a backtick or a line break would end the command."""
    if "`" not in word and word.isprintable():
        return shlex.quote(word)
    octal = re.sub(rb"[^\w/.:=,]", lambda byte: b"\\%03o" % ord(byte[0]), word.encode(errors="replace"))
    return f"\"$(printf '{octal.decode()}')\""


def command_line(*words: str) -> str:
    """Return a command with these words."""
    return " ".join(map(quoted, words))


def numbered(steps: Iterable[str]) -> str:
    """Return steps in one line, without the empty ones."""
    texts = list(filter(None, steps))
    if not texts[1:]:
        return "".join(texts)
    return "take these steps: " + "; ".join(f"({number}) {text}" for number, text in enumerate(texts, 1))


def run_on(member: MemberState, *commands: str) -> str:
    """Return the step that runs commands on a host, each only if the one before has succeeded."""
    return f"on {member.name}, run `{' && '.join(commands)}`" if commands else ""


def stop(member: MemberState) -> str:
    """Return the step that stops a member until `start`; empty if nothing starts it."""
    if member.lacks_definition:
        return ""
    if member.has_definition:
        return run_on(member, member.form.stop_command)
    process = member.host.process
    kill = f" (if nothing restarts it: `kill {process.pid}`)" if process else ""
    return f"on {member.name}, stop etcd with what has started it{kill}, and wait until it has exited"


def start(member: MemberState) -> str:
    """Return the step that starts a member after `stop`."""
    if member.form.can_start and member.host.error is None:
        return run_on(member, member.form.start_command)
    return f"on {member.name}, start etcd as usual"


def set_data_aside(member: MemberState) -> str:
    """Return the step that renames a stopped member's data; empty if it has none.

    The data directory stays, because it may be a mount point, and etcd's user may not be able to create it.
    """
    if isinstance(member.data, Unknown):
        return f"on {member.name}, rename the folder member in etcd's data directory, and its --wal-dir if it has one"
    commands = []
    if "member" in member.data.content:
        commands.append(_rename(member.paths.guard))
    if log := member.written_flag("wal-dir"):
        commands.append(f"{{ [ ! -e {quoted(log)} ] || {_rename(log.rstrip('/'))}; }}")
    return run_on(member, *commands)


def _rename(path: str) -> str:
    return f"mv -T {quoted(path)} {quoted(path + REMOVED)}{_NOW}"

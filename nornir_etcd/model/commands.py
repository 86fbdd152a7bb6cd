"""Commands for an operator to type on a member's host, as parts of a remedy."""

import re
import shlex
from collections.abc import Iterable

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import REMOVED_INFIX
from nornir_etcd.unknown import Unknown

_NOW = "$(date -u +%Y%m%dT%H%M%SZ)"
"""The timestamp in the name of data that is set aside. The host's shell expands it, so a remedy's text never varies."""


def quote_word(word: str) -> str:
    """Quote a shell word for a command in a message.

    Some words come from hosts. A backtick or a line break would end the displayed command, so it is written in octal.
    """
    if "`" not in word and word.isprintable():
        return shlex.quote(word)
    octal = re.sub(rb"[^\w/.:=,]", lambda byte: b"\\%03o" % ord(byte[0]), word.encode(errors="replace"))
    return f"\"$(printf '{octal.decode()}')\""


def command_line(*words: str) -> str:
    """Join words into a shell command for a message, and quote each word."""
    return " ".join(map(quote_word, words))


def numbered_steps(steps: Iterable[str]) -> str:
    """Join an operator's steps into one line, numbered if there are several. Empty steps are skipped."""
    texts = list(filter(None, steps))
    if not texts[1:]:
        return "".join(texts)
    return "take these steps: " + "; ".join(f"({number}) {text}" for number, text in enumerate(texts, 1))


def run_instruction(member: MemberState, *commands: str) -> str:
    """Return the instruction to run commands on a member's host, joined by `&&`; empty without commands."""
    return f"on {member.name}, run `{' && '.join(commands)}`" if commands else ""


def stop_instruction(member: MemberState) -> str:
    """Return the instruction to stop a member and keep it stopped; empty if it has no manifest or unit."""
    if member.lacks_definition:
        return ""
    if member.has_definition:
        return run_instruction(member, member.deploy_mode.stop_command)
    process = member.host.process
    kill = f" (if nothing restarts it: `kill {process.pid}`)" if process else ""
    return f"on {member.name}, stop etcd with what has started it{kill}, and wait until it has exited"


def start_instruction(member: MemberState) -> str:
    """Return the instruction to start a member again after `stop_instruction`."""
    if member.deploy_mode.can_start and member.host.error is None:
        return run_instruction(member, member.deploy_mode.start_command)
    return f"on {member.name}, start etcd as usual"


def set_data_aside_instruction(member: MemberState) -> str:
    """Return the instruction to rename a stopped member's data; empty if the member has no data.

    The data directory stays, because it may be a mount point, and etcd's user may not be able to create it.
    """
    if isinstance(member.data, Unknown):
        return f"on {member.name}, rename the folder member in etcd's data directory, and its --wal-dir if it has one"
    commands = []
    if "member" in member.data.content:
        commands.append(_rename_command(member.paths.guard))
    if log := member.written_flag("wal-dir"):
        commands.append(f"{{ [ ! -e {quote_word(log)} ] || {_rename_command(log.rstrip('/'))}; }}")
    return run_instruction(member, *commands)


def _rename_command(path: str) -> str:
    return f"mv -T {quote_word(path)} {quote_word(path + REMOVED_INFIX)}{_NOW}"

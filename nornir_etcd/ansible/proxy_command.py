"""Removes passwords from ssh's ProxyCommand, and converts a ProxyJump to a ProxyCommand."""

import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping
from typing import Any

from nornir_etcd.ssh.options import jump_command

_HOP = re.compile(r"(?:[\w.@-]+@)?(?:[\w.-]+|\[[0-9A-Fa-f:]+\])(?::[0-9]{1,5})?")
_WORD = r"""(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s'"\\])+"""
_SSHPASS = re.compile(rf"(\bsshpass\s+(?:-(?:[fdP]\s*{_WORD}|[evVh]+)\s+)*)-[evVh]*p\s*{_WORD}")
"""Matches sshpass(1) with a password as an argument. Group 1 is the text before the password option."""
_SSHPASS_PREFIX = re.compile(rf"^\s*\S*\bsshpass\s+(?:-(?:[fdP]\s*{_WORD}|[evVh]+)\s+)*")
_PASSWORD = re.compile(
    r"""proxy-?auth?|--proxy-[up]|\s-pw\s|\b\w*(?:pass|pw|secret|token)\w*=|[^\s/:@=,'"]*:(?!//)[^\s@,]+@"""
    r"""|\bcurl\b.*\s-[uU]|\bproxytunnel\b.*\s-[PR]""",
    re.IGNORECASE,
)
"""A password in the arguments of ncat, socat, curl, plink and similar programs, in an address, or in a variable."""
_KNOWN_PROGRAMS = frozenset(
    {"ssh", "nc", "netcat", "ncat", "connect", "connect-proxy", "corkscrew", "socat", "aws", "gcloud"}
)
"""Programs that take no password as an option, except in the ways that `_PASSWORD` matches."""
_SECRET_OPTION = re.compile(r"\s--?[\w-]*(?:auth|pass|pw|secret|token|header|key|cred)", re.IGNORECASE)
_SAFE_ARGUMENT = re.compile(
    r"access|ssh|--?[\w-]+|\d{1,5}|[\w.:@/~\[\]-]*%[hnpr][\w.:@/\[\]%-]*|[\w-]+(?:\.[\w-]+)+(?::\d{1,5})?|[.~]{0,2}/[\w./-]*"
)
"""Arguments that are not passwords: cloudflared's, options, ports, ssh's placeholders, hosts with a domain, paths."""
_SECRET_NAME = re.compile(
    r"(?!\w*_(?:file|path|env)\b)\w*(?:passw|passphrase|secret|token|credential|(?:\b|_)(?:pass|pw|pwd)\d*(?:\b|_))",
    re.IGNORECASE,
)
"""Matches the name of a variable that holds a secret, but not names such as `password_file` that only point to it."""
DROPPED_PROXY_NOTE = "its ProxyCommand may contain a password and is not used: write one without it into an ssh config"


def without_password(command: str) -> tuple[str, list[str]]:
    """Return a ProxyCommand without passwords (empty if that is not possible), and notes about what was removed.

    The command is written to a file, and any user can see it in the process list.
    """
    cleaned, passwords = _SSHPASS.subn(r"\1-e", command)
    note = "the password in its ProxyCommand is not written: set the environment variable SSHPASS"
    notes = [note] if passwords else []
    return ("", [*notes, DROPPED_PROXY_NOTE]) if _may_hold_password(cleaned) else (cleaned, notes)


def secret_templates(text: object, variables: Mapping[str, Any]) -> Iterator[str]:
    """Yield the Jinja expressions with a secret that a text refers to, directly or through other variables.

    A secret is known by its name or because it is in a vault.
    """
    for expression in re.findall(r"\{\{-?(.+?)-?\}\}", str(text), re.DOTALL):
        other_variables = dict(variables)
        used = {name: other_variables.pop(name) for name in re.findall(r"\w+", expression) if name in other_variables}
        if _SECRET_NAME.search(expression) or "__ansible_vault" in str(used):
            yield expression.strip()
        for value in used.values():
            yield from secret_templates(value, other_variables)


def _may_hold_password(command: str) -> bool:
    """Return whether a command may contain a password.

    If the program is unknown, any argument that `_SAFE_ARGUMENT` does not match counts as a possible password.
    """
    if _PASSWORD.search(command):
        return True
    try:
        words = shlex.split(_SSHPASS_PREFIX.sub("", command))
    except ValueError:
        return True
    program, *arguments = words or [""]
    if posixpath.basename(program) in _KNOWN_PROGRAMS:
        return False
    return _SECRET_OPTION.search(command) is not None or not all(map(_SAFE_ARGUMENT.fullmatch, arguments))


def from_proxy_jump(jump: str) -> str:
    """Return the ProxyCommand for a ProxyJump.

    Raises:
        ValueError: it is invalid.
    """
    hops = [hop.removeprefix("ssh://") for hop in jump.split(",")]
    if not all(_HOP.fullmatch(hop) for hop in hops):
        raise ValueError("a malformed ProxyJump; write [USER@]HOST[:PORT], several with commas")
    return jump_command(",".join(hops))

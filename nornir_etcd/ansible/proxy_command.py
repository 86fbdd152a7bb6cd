"""Removes passwords from ssh's ProxyCommand, and converts a ProxyJump to a ProxyCommand. Pure."""

import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping
from typing import Any

from nornir_etcd.ssh.options import jump_command

_HOP = re.compile(r"(?:[\w.@-]+@)?(?:[\w.-]+|\[[0-9A-Fa-f:]+\])(?::[0-9]{1,5})?")
_WORD = r"""(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s'"\\])+"""
_SSHPASS = re.compile(rf"(\bsshpass\s+(?:-(?:[fdP]\s*{_WORD}|[evVh]+)\s+)*)-[evVh]*p\s*{_WORD}")
"""sshpass(1) with a password as an argument. The text before it is kept."""
_SSHPASS_KEPT = re.compile(rf"^\s*\S*\bsshpass\s+(?:-(?:[fdP]\s*{_WORD}|[evVh]+)\s+)*")
_PASSWORD = re.compile(
    r"""proxy-?auth?|--proxy-[up]|\s-pw\s|\b\w*(?:pass|pw|secret|token)\w*=|[^\s/:@=,'"]*:(?!//)[^\s@,]+@"""
    r"""|\bcurl\b.*\s-[uU]|\bproxytunnel\b.*\s-[PR]""",
    re.IGNORECASE,
)
"""A password in the arguments of ncat, socat, curl, plink and similar programs, in an address, or in a variable."""
_KNOWN = frozenset({"ssh", "nc", "netcat", "ncat", "connect", "connect-proxy", "corkscrew", "socat", "aws", "gcloud"})
"""Programs that take no password as an option, except for those in `_PASSWORD`."""
_SECRET_OPTION = re.compile(r"\s--?[\w-]*(?:auth|pass|pw|secret|token|header|key|cred)", re.IGNORECASE)
_OPEN = re.compile(
    r"access|ssh|--?[\w-]+|\d{1,5}|[\w.:@/~\[\]-]*%[hnpr][\w.:@/\[\]%-]*|[\w-]+(?:\.[\w-]+)+(?::\d{1,5})?|[.~]{0,2}/[\w./-]*"
)
"""Arguments that are not passwords: cloudflared's, options, ports, ssh's placeholders, hosts with a domain, paths."""
_SECRET_NAME = re.compile(
    r"(?!\w*_(?:file|path|env)\b)\w*(?:passw|passphrase|secret|token|credential|(?:\b|_)(?:pass|pw|pwd)\d*(?:\b|_))",
    re.IGNORECASE,
)
"""A variable whose value is a password or similar, not the place where one is stored."""
NO_PROXY = "its ProxyCommand may contain a password and is not used: write one without it into an ssh config"


def without_password(command: str) -> tuple[str, list[str]]:
    """Return a ProxyCommand without passwords, and what was removed.

    The command is written to a file, and any user can see it in the process list.
    """
    cleaned, passwords = _SSHPASS.subn(r"\1-e", command)
    note = "the password in its ProxyCommand is not written: set the environment variable SSHPASS"
    notes = [note] if passwords else []
    return ("", [*notes, NO_PROXY]) if _may_hold_password(cleaned) else (cleaned, notes)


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
    """Return whether a command may contain a password: in an unknown program, any argument not in `_OPEN` may be."""
    if _PASSWORD.search(command):
        return True
    try:
        words = shlex.split(_SSHPASS_KEPT.sub("", command))
    except ValueError:
        return True
    program, *arguments = words or [""]
    if posixpath.basename(program) in _KNOWN:
        return False
    return _SECRET_OPTION.search(command) is not None or not all(map(_OPEN.fullmatch, arguments))


def of_jump(jump: str) -> str:
    """Return the ProxyCommand for a ProxyJump.

    Raises:
        ValueError: it is invalid.
    """
    hops = [hop.removeprefix("ssh://") for hop in jump.split(",")]
    if not all(_HOP.fullmatch(hop) for hop in hops):
        raise ValueError("a malformed ProxyJump; write [USER@]HOST[:PORT], several with commas")
    return jump_command(",".join(hops))

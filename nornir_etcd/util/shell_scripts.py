"""Loads the scripts for hosts. Each is a POSIX sh file beside the module that uses it."""

from functools import cache
from pathlib import Path
from shlex import quote

_PACKAGE = Path(__file__).parents[1]
PLACING = ("ssh/failing.sh", "ssh/labels.sh", "ssh/rename.sh")
"""The scripts that every script needs which puts a file in its place on a host. They need the variable `work`."""


def load_scripts(*paths: str, **variables: object) -> str:
    """Return scripts from this package, one after another, preceded by the shell variables that they need.

    Args:
        paths: paths in the package, such as `ssh/push.sh`. Each file is read on first use.
        variables: the variables' values, which are quoted automatically.
    """
    return "\n".join([*(f"{name}={quote(str(value))}" for name, value in variables.items()), *map(_read_script, paths)])


def shell_call(function: str, *arguments: str) -> str:
    """Return a line of a script that calls a function or command with these arguments, quoted."""
    return " ".join([function, *map(quote, arguments)])


@cache
def _read_script(path: str) -> str:
    """Return a script without its comment lines and its indentation, which the host does not need."""
    lines = map(str.lstrip, (_PACKAGE / path).read_text(encoding="utf-8").splitlines())
    return "\n".join(line for line in lines if not line.startswith("#"))

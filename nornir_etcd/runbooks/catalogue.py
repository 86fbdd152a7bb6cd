"""Finds the commands: each is a file in this folder with a function of the same name."""

from collections.abc import Callable
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir_etcd.report.model import Report


@cache
def commands() -> dict[str, Callable[..., "Report"]]:
    """Return the function of each command by its name in Python, in alphabetical order."""
    names = sorted(path.stem for path in Path(__file__).parent.glob("[a-z]*.py"))
    modules = {name: vars(import_module(f"{__package__}.{name}")) for name in names}
    return {name: module[name] for name, module in modules.items() if name in module}


def subcommands(group: str) -> dict[str, Callable[..., "Report"]]:
    """Return the commands of a group such as "certs" by their last word. The group "" has those with one word."""
    words = {function: vars(function)["command_name"].rpartition(" ") for function in commands().values()}
    return {last: function for function, (first, _, last) in words.items() if first == group}

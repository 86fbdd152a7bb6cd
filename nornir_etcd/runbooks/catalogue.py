"""Finds the commands: each is a file in this folder with a function of the same name."""

from collections.abc import Callable
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir_etcd.report.model import Report

_NO_COMMANDS = frozenset({"__init__", "argument_values", "arguments", "calling", "catalogue"})


@cache
def commands() -> dict[str, Callable[..., "Report"]]:
    """Return the function of each command by its name, in alphabetical order."""
    names = sorted({path.stem for path in Path(__file__).parent.glob("[a-z]*.py")} - _NO_COMMANDS)
    return {name: getattr(import_module(f"{__package__}.{name}"), name) for name in names}

"""Builds the engine's description of a command from the arguments of its function."""

from collections.abc import Callable, Mapping
from importlib import import_module
from inspect import signature
from typing import TYPE_CHECKING, Any

from nornir_etcd.engine.options import with_fields
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.arguments import read_arguments

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command
    from nornir_etcd.report.model import Report


def describe_call(function: Callable[..., "Report"], nr: "Nornir", /, **arguments: Any) -> "Command":
    """Return the `Command` that `function(nr, **arguments)` would run, without running it.

    Users' runbooks need this for `run.command(deploy, ...)`.

    Raises:
        InventoryError: the function is not a command, or an argument is invalid.
    """
    name = getattr(function, "__name__", repr(function))
    if not hasattr(function, "command_name") or _builder(name) is None:
        raise InventoryError(f"expected a command of nornir_etcd, such as nornir_etcd.deploy, found {name}")
    if unknown := sorted(arguments.keys() - signature(function).parameters.keys()):
        raise InventoryError(f"{name} has no argument {unknown[0]}; help(nornir_etcd.{name}) lists them")
    call = signature(function).bind(nr, **read_arguments(arguments, function.__annotations__))
    call.apply_defaults()
    return describe(function, call.arguments)


def _builder(name: str) -> Any:
    """Return `NAME_command` of `commands/NAME.py`; None for `usage`, which can run without a cluster."""
    return getattr(import_module(f"nornir_etcd.runbooks.commands.{name}"), f"{name}_command", None)


def describe(function: Any, arguments: Mapping[str, Any]) -> "Command":
    """Build a function's `Command`. A parameter of the builder gets the argument of its name, or is a planner's input.

    Such an input is a named tuple, whose fields get the arguments of their names.
    """
    build = _builder(function.__name__)
    values = {
        name: arguments[name] if name in arguments else with_fields(parameter.annotation(), arguments)
        for name, parameter in signature(build).parameters.items()
    }
    command: Command = build(**values)
    return command._replace(name=function.command_name)

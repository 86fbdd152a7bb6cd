"""The code that all command functions share: parsing and documenting their arguments, and calling the engine."""

from collections.abc import Callable, Collection
from functools import wraps
from importlib import import_module
from inspect import cleandoc, signature
from typing import TYPE_CHECKING, Any, ParamSpec, get_args

from nornir_etcd.engine.options import RunOptions
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.arguments import option_of

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command
    from nornir_etcd.report.model import Report

_RESULT = """Returns:
    The report. It includes errors on hosts, which are not raised.

Raises:
    InventoryError: with every problem in the inventory.
"""
_Arguments = ParamSpec("_Arguments")


def builtin_command(function: Callable[_Arguments, "Report"]) -> Callable[_Arguments, "Report"]:
    """Apply `with_arguments` to a command, and mark the command as one that users' runbooks can run."""
    function.command_name = function.__name__  # type: ignore[attr-defined]  # `describe_call` reads it
    return with_arguments(function)


def run(command: "Command", nr: "Nornir", options: RunOptions) -> "Report":
    """Load the engine, and run a command on the selected clusters."""
    from nornir_etcd.engine.all_clusters import run_clusters  # noqa: PLC0415 - loads Nornir

    return run_clusters(command, nr, options)


def describe_call(function: Callable[..., "Report"], nr: "Nornir", /, **arguments: Any) -> "Command":
    """Return the `Command` that `function(nr, **arguments)` would run, without running it.

    Users' runbooks need this for `run.command(deploy, ...)`. The command NAME is built by `NAME_command` in
    `commands/NAME.py`, whose parameters have the same names as those of the command.

    Raises:
        InventoryError: the function is not a command, or an argument is invalid.
    """
    name = getattr(function, "__name__", repr(function))
    command_name = getattr(function, "command_name", None)
    if command_name is None:
        raise InventoryError(f"expected a command of nornir_etcd, such as nornir_etcd.deploy, found {name}")
    if unknown := sorted(arguments.keys() - signature(function).parameters.keys()):
        raise InventoryError(f"{name} has no argument {unknown[0]}; help(nornir_etcd.{name}) lists them")
    call = signature(function).bind(nr, **parse_call_arguments(function, arguments))
    call.apply_defaults()
    module = import_module(f"nornir_etcd.runbooks.commands.{command_name}")
    build: Callable[..., Command] = getattr(module, f"{command_name}_command")
    return build(**{parameter: call.arguments[parameter] for parameter in signature(build).parameters})


def parse_call_arguments(
    function: Callable[..., Any], arguments: dict[str, Any], user_parameters: Collection[str] = ()
) -> dict[str, Any]:
    """Return the arguments of a call with their text parsed into lists, numbers and booleans.

    `user_parameters` names the parameters that a user's runbook declares itself. Among these, only booleans are parsed.
    """
    from nornir_etcd.runbooks.argument_values import read_arguments  # noqa: PLC0415 - loads pydantic

    parameters = signature(function).parameters.values()
    switches = [parameter.name for parameter in parameters if parameter.annotation in (bool, bool | None)]
    to_parse = {name: value for name, value in arguments.items() if name not in user_parameters or name in switches}
    return arguments | read_arguments(to_parse, switches)


def with_arguments(
    function: Callable[_Arguments, "Report"], user_parameters: Collection[str] = ()
) -> Callable[_Arguments, "Report"]:
    """Wrap a runbook so that its arguments are parsed before each call.

    For `help()`, the text of each `Option` moves from the signature into the docstring.
    """
    lines = ["Args:", "    nr: Nornir with the inventory."]
    shown = signature(function)
    parameters = []
    for name, parameter in shown.parameters.items():
        option = option_of(parameter.annotation)
        annotation = parameter.annotation
        if option:
            lines.append(f"    {name}: {option.python or option.text}")
            annotation = get_args(annotation)[0]
            # The type stays a string, so that `--help` does not import Nornir.
            annotation = getattr(annotation, "__forward_arg__", annotation)
        parameters.append(parameter.replace(annotation=annotation))
    function.__signature__ = shown.replace(parameters=parameters)  # type: ignore[attr-defined]  # help() reads it
    function.__doc__ = "\n".join([cleandoc(function.__doc__ or ""), "", *lines, "", _RESULT])

    @wraps(function)
    def call(*nornir: Any, **arguments: Any) -> Any:
        if nornir and hasattr(nornir[0], "nornir"):
            return _not_a_task_result(nornir[0], function.__name__)
        return function(*nornir, **parse_call_arguments(function, arguments, user_parameters))

    # The command line reads its options from the annotations. Since Python 3.14, `wraps` only copies annotations that a
    # `def` has made (PEP 749).
    call.__annotations__ = function.__annotations__
    return call


def _not_a_task_result(task: Any, name: str) -> Any:
    """Return a failed result for the mistake `nr.run(task=verify)`. Raising would make Nornir show a traceback."""
    from nornir.core.task import Result  # noqa: PLC0415 - loads Nornir

    line = f"{name} is a runbook for whole clusters, not a task; call `report = {name}(nr)`"
    line += ", then `report.print()` or `print_result(report.results)`"
    return Result(task.host, result=line, failed=True, exception=InventoryError(line))

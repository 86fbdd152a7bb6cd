"""The code that all command functions share: parsing and documenting their arguments, and calling the engine."""

from collections.abc import Callable, Collection, Mapping
from functools import wraps
from importlib import import_module
from inspect import cleandoc, signature
from typing import TYPE_CHECKING, Any, get_args

from nornir_etcd.engine.options import RunOptions, with_fields
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.arguments import option_of, read_arguments

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command
    from nornir_etcd.report.model import Report

_RESULT = """Returns:
    The report. It includes errors on hosts, which are not raised.

Raises:
    InventoryError: with every problem in the inventory.
"""


def builtin_command[**Arguments](
    name: str, *, extra_options: Collection[str] = (), files: Mapping[str, str] = {}
) -> Callable[[Callable[Arguments, "Report"]], Callable[Arguments, "Report"]]:
    """Return the decorator that declares a function as a command of this package.

    Args:
        name: the command's words on the command line and in reports, such as "certs renew".
        extra_options: fields of `cli.options.CommonOptions` that it gets besides those that its arguments imply.
        files: the files in a workspace's runbooks/ that can take its place on the command line, the preferred one
            first. Each has the name of the command that its `options_of` must name.
    """

    def declare(function: Callable[Arguments, Report]) -> Callable[Arguments, Report]:
        options = (*extra_options, "builtin") if files else extra_options
        vars(function).update(command_name=name, extra_options=options, runbook_files=files)
        return with_arguments(function)

    return declare


def run(function: Callable[..., "Report"], arguments: Mapping[str, Any]) -> "Report":
    """Run a command on the selected clusters. `arguments` has all arguments of its function, by name."""
    from nornir_etcd.engine.all_clusters import run_clusters  # noqa: PLC0415 - loads Nornir

    return run_clusters(_describe(function, arguments), arguments["nr"], RunOptions().with_arguments(arguments))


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
    return _describe(function, call.arguments)


def _builder(name: str) -> Any:
    """Return `NAME_command` of `commands/NAME.py`; None for `usage`, which can run without a cluster."""
    return getattr(import_module(f"nornir_etcd.runbooks.commands.{name}"), f"{name}_command", None)


def _describe(function: Any, arguments: Mapping[str, Any]) -> "Command":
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


def with_arguments[**Arguments](function: Callable[Arguments, "Report"]) -> Callable[Arguments, "Report"]:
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
        return function(*nornir, **read_arguments(arguments, function.__annotations__))

    # The command line reads its options from the annotations. `wraps` only copies annotations that a
    # `def` has made (PEP 749).
    call.__annotations__ = function.__annotations__
    return call


def _not_a_task_result(task: Any, name: str) -> Any:
    """Return a failed result for the mistake `nr.run(task=verify)`. Raising would make Nornir show a traceback."""
    from nornir.core.task import Result  # noqa: PLC0415 - loads Nornir

    line = f"{name} is a runbook for whole clusters, not a task; call `report = {name}(nr)`"
    line += ", then `report.print()` or `print_result(report.results)`"
    return Result(task.host, result=line, failed=True, exception=InventoryError(line))

"""Turns the description of a command into the function that runs it."""

from collections.abc import Callable, Collection
from functools import wraps
from inspect import cleandoc, signature
from typing import TYPE_CHECKING, Any, ParamSpec, get_args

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


def command(describe: Callable[_Arguments, "Command"]) -> Callable[_Arguments, "Report"]:
    """Return the function that runs a command, for the function that describes it.

    The run itself takes the arguments that mean the same everywhere, by their names: see `engine.options.Options` and
    `engine.fleet.Fleet`. So `describe` only uses the command's own.
    """

    @wraps(describe)
    def run(*nornir: Any, **arguments: Any) -> "Report":
        from nornir_etcd.engine.all_clusters import run_clusters

        description = describe(*nornir, **arguments)
        return run_clusters(description, nornir[0] if nornir else arguments["nr"], arguments)

    run.__annotations__ = {**describe.__annotations__, "return": "Report"}
    run.__signature__ = signature(describe).replace(return_annotation="Report")  # type: ignore[attr-defined]  # help() reads it
    run.describe = describe  # type: ignore[attr-defined]  # for `described`
    return with_arguments(run)


def described(function: Callable[..., "Report"], nr: "Nornir", /, **arguments: Any) -> "Command":
    """Return what a command would do with these arguments.

    Raises:
        InventoryError: the function is no command, or an argument is wrong.
    """
    describe: Callable[..., Command] | None = getattr(function, "describe", None)
    name = getattr(function, "__name__", repr(function))
    if describe is None:
        raise InventoryError(f"expected a command of nornir_etcd, such as nornir_etcd.deploy, found {name}")
    if unknown := sorted(arguments.keys() - signature(describe).parameters.keys()):
        raise InventoryError(f"{name} has no argument {unknown[0]}; help(nornir_etcd.{name}) lists them")
    return describe(nr, **converted_arguments(function, arguments))


def converted_arguments(
    function: Callable[..., Any], arguments: dict[str, Any], own: Collection[str] = ()
) -> dict[str, Any]:
    """Return the arguments of a call with text converted to what it means. Of a user's `own`, only switches are."""
    from nornir_etcd.runbooks.argument_values import read_arguments

    parameters = signature(function).parameters.values()
    switches = [parameter.name for parameter in parameters if parameter.annotation in (bool, bool | None)]
    known = {name: value for name, value in arguments.items() if name not in own or name in switches}
    return arguments | read_arguments(known, switches)


def with_arguments(
    function: Callable[_Arguments, "Report"], own: Collection[str] = ()
) -> Callable[_Arguments, "Report"]:
    """Return a function that reads its arguments first, describes them in its docstring and shows only their types."""
    lines = ["Args:", "    nr: Nornir with the inventory."]
    shown = signature(function)
    parameters = []
    for name, parameter in shown.parameters.items():
        option = option_of(parameter.annotation)
        annotation = parameter.annotation
        if option:
            lines.append(f"    {name}: {option.python or option.text}")
            annotation = get_args(annotation)[0]
            annotation = getattr(annotation, "__forward_arg__", annotation)  # `--help` does not import Nornir
        parameters.append(parameter.replace(annotation=annotation))
    function.__signature__ = shown.replace(parameters=parameters)  # type: ignore[attr-defined]  # help() reads it
    function.__doc__ = "\n".join([cleandoc(function.__doc__ or ""), "", *lines, "", _RESULT])

    @wraps(function)
    def run(*nornir: Any, **arguments: Any) -> Any:
        if nornir and hasattr(nornir[0], "nornir"):
            return _no_task(nornir[0], function.__name__)
        return function(*nornir, **converted_arguments(function, arguments, own))

    # They hold the options. Since Python 3.14, `wraps` only copies annotations that a `def` has made (PEP 749).
    run.__annotations__ = function.__annotations__
    return run


def _no_task(task: Any, name: str) -> Any:
    """Return the result of `nr.run(task=verify)`. Nornir would show an exception with its traceback."""
    from nornir.core.task import Result

    line = f"{name} is a runbook for whole clusters, not a task; call `report = {name}(nr)`"
    line += ", then `report.print()` or `print_result(report.results)`"
    return Result(task.host, result=line, failed=True, exception=InventoryError(line))

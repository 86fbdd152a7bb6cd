"""Reads the arguments of a call as its runbook's signature declares them, and documents that signature."""

from collections.abc import Callable, Collection, Mapping
from functools import wraps
from inspect import cleandoc, signature
from typing import TYPE_CHECKING, Any, get_args

from nornir_etcd.engine.options import GivenOption
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.arguments import long_option, option_of, read_arguments
lazy from nornir_etcd.util.fingerprint import fingerprint
lazy from nornir_etcd.workspace import workspace_folder

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report

_ONLY_FOR_THIS_RUN = ("dry_run", "plan", "events", "pause")
"""The options that the real run of a plan does not need."""
_RESULT = """Returns:
    The report. It includes errors on hosts, which are not raised.

Raises:
    InventoryError: with every problem in the inventory.
"""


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


def given_options(
    function: Callable[..., object], nr: "Nornir", arguments: Mapping[str, Any], own: Collection[str] = ()
) -> tuple[GivenOption, ...]:
    """Return the options of a call that differ from their defaults. `own` names those of a user's function."""
    given: list[GivenOption] = []
    for name, parameter in signature(function).parameters.items():
        annotation = function.__annotations__.get(name)
        option = option_of(annotation)
        value = arguments.get(name, parameter.default)
        is_default = value is parameter.default or (
            type(value) is type(parameter.default) and value == parameter.default
        )
        if option is None or not option.text or is_default or name in _ONLY_FOR_THIS_RUN:
            continue
        spelled = "" if option.is_operand else long_option(name, annotation)
        if name in own:  # Only the runbook's author knows whether its value is secret.
            compared = fingerprint(value, workspace_folder(nr.inventory.defaults.data))
            given.append(GivenOption(_as_typed(spelled, value if isinstance(value, bool) else ...), compared))
        elif name == "overrides":
            settings = (f"{key}={text if key == 'etcd_version' else '...'}" for key, text in (value or {}).items())
            given += (GivenOption(f"{spelled} {setting}") for setting in settings)
        elif value or value is False:
            given.append(GivenOption(_as_typed(spelled, value)))
    return tuple(given)


def _as_typed(option: str, value: object) -> str:
    match value:
        case True:
            return option
        case False:
            return f"--no-{option.removeprefix('--')}"
        case str() | int():
            return f"{option} {value}".strip()
        case list() | tuple() if all(isinstance(item, str) for item in value):
            return f"{option} {(',' if option else ' ').join(value)}".strip()
    return f"{option} ...".strip()

"""`@runbook`: turns a function for one cluster into a runbook with the options and the report of a command."""

import sys
from annotationlib import Format
from collections.abc import Callable
from inspect import (
    Parameter,
    Signature,
    cleandoc,
    isasyncgenfunction,
    iscoroutinefunction,
    isgeneratorfunction,
    signature,
)
from types import SimpleNamespace
from typing import TYPE_CHECKING, Annotated, Any, get_args, get_origin, get_type_hints, overload

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.arguments import (
    SCHEDULER_OPTIONS,
    Batch,
    Canary,
    DryRun,
    EventListener,
    Hosts,
    MaxFailures,
    OnExecutor,
    Option,
    Overrides,
    Pause,
    Results,
    ReviewedPlan,
    long_option,
)
from nornir_etcd.runbooks.signatures import given_options, with_arguments

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report
    from nornir_etcd.runbooks.custom.files.workspace_file import RunbookFile

Steps = Callable[..., object]
"""The type of a user's function, which takes a `Run` and the function's own options."""
Runbook = Callable[..., "Report"]

_PLAIN_TYPES = (str, int, float, bool)


def _changing_signature(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_downtime: Annotated[
        bool, Option("Allow stopping a cluster of one or two members, or the last API server.")
    ] = False,
    accept_unknown: Annotated[
        bool, Option("Continue if something cannot be checked, such as an API server, a link or the next start.")
    ] = False,
    pause: Pause = None,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> None:
    """Declare the arguments of a runbook that may change hosts. Only this function's signature is used."""


def _own_tasks_signature(
    *,
    yes: Annotated[bool, Option("Answer the runbook's questions with yes.")] = False,
    ask: Annotated[
        Callable[[str], bool] | None, Option("", python="Called with each question of the runbook. True confirms.")
    ] = None,
    skip_unfinished: Annotated[
        bool, Option("Continue although the runbook's tasks have not passed on a member in an earlier run.")
    ] = False,
) -> None:
    """Declare the arguments that every changing runbook has, unless its function has one of the same name."""


def _reading_signature(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> None:
    """Declare the arguments of a runbook that only reads. Only this function's signature is used."""


@overload
def runbook(steps: Steps, /) -> Runbook: ...


@overload
def runbook(*, reads_only: bool = False, options_of: Runbook | None = None) -> Callable[[Steps], Runbook]: ...


def runbook(
    steps: Steps | None = None, /, *, reads_only: bool = False, options_of: Runbook | None = None
) -> Runbook | Callable[[Steps], Runbook]:
    """Make a runbook of your own function. Call it like `deploy`, or pass it to `nornir_etcd.cli.script`.

    The function is called once for each cluster, in a thread of its own, with a `Run`. Its further parameters are
    arguments of the runbook, and options of its script. `Annotated[str, "Text."]` gives one a help text.

    Args:
        steps: your function.
        reads_only: declare that the runbook changes nothing. It then runs on all clusters even if some have problems,
            and has no dry run.
        options_of: a command whose arguments the runbook also takes. `Run` passes them on to that command.

    Raises:
        InventoryError: the function does not take a `Run`, or a parameter has the name of a common argument.
    """
    if steps is None:
        return lambda function: _make_runbook(function, reads_only=reads_only, options_of=options_of)
    return _make_runbook(steps, reads_only=reads_only, options_of=options_of)


def in_place_of(command: Runbook, loaded: Any, file: "RunbookFile") -> Runbook:
    """Return the runbook that a workspace's file has defined, with the name, help and options of a command."""
    replacement = _make_runbook(loaded.steps, reads_only=loaded.reads_only, options_of=command, file=file)
    text = cleandoc(command.__doc__ or "").partition("\nArgs:")[0]
    own_options = f"`nornir-etcd run {file.path} --help` also shows that file's own options"
    replacement.__doc__ = f"{text}\nIn this workspace, the command runs {file.path}. {own_options}."
    vars(replacement)["extra_options"] = vars(command)["extra_options"]
    return replacement


def _make_runbook(
    steps: Steps, *, reads_only: bool, options_of: Runbook | None, file: "RunbookFile | None" = None
) -> Runbook:
    common = _parameters(options_of or (_reading_signature if reads_only else _changing_signature))
    if file is None:  # A runbook that is called by itself has no other version to choose.
        common.pop("builtin", None)
    user_parameters = _user_parameters(steps, taken=common.keys() | _parameters(_changing_signature).keys())
    runbook_name = vars(options_of)["command_name"] if file else steps.__name__
    reads_only = reads_only or "dry_run" not in common
    if not reads_only:  # The gate checks every user's task, even a task between the steps of a command.
        common.setdefault("accept_unknown", _parameters(_changing_signature)["accept_unknown"])
        common |= _parameters_for_own_tasks(common | user_parameters)
    parameters = Signature([*common.values(), *user_parameters.values()], return_annotation="Report")

    def run(nr: "Nornir", **arguments: Any) -> Report:
        from nornir_etcd.runbooks.custom.sequence import RunbookCall, run_runbook  # noqa: PLC0415 - loads Nornir

        parameters.bind(nr, **arguments)  # This raises TypeError for wrong arguments, like any call.
        shared = {name: value for name, value in arguments.items() if name not in user_parameters}
        user_arguments = {name: value for name, value in arguments.items() if name in user_parameters}
        shared["yes"] = arguments.get("yes") is True  # A function's own `yes` answers `run.confirm` too.
        shared["given"] = given_options(run, nr, arguments, user_parameters.keys())
        return run_runbook(
            RunbookCall(file or result, user_arguments, shared, reads_only, options_of), runbook_name, nr
        )

    # Pickle needs these attributes to find the runbook by its name in another process.
    for name in ("__module__", "__name__", "__qualname__", "__doc__"):
        setattr(run, name, getattr(steps, name))
    run.__signature__ = parameters  # type: ignore[attr-defined]  # help() and the command line read it
    run.__annotations__ = {name: parameter.annotation for name, parameter in parameters.parameters.items()}
    # `run_steps` reads the first three, and the command line the others.
    vars(run).update(steps=steps, reads_only=reads_only, options_of=options_of, runbook_name=runbook_name)
    vars(run).update(user_parameters=tuple(user_parameters))
    vars(run).update(extra_options=getattr(options_of, "extra_options", SCHEDULER_OPTIONS))
    result: Runbook = with_arguments(run)
    vars(result)["runbook"] = result  # A wrapper that has copied these attributes differs from this one.
    return result


def _parameters_for_own_tasks(present: dict[str, Parameter]) -> dict[str, Parameter]:
    """Return the parameters of `_own_tasks_signature` that a runbook lacks."""
    parameters = _parameters(_own_tasks_signature)
    if any(long_option(name, parameter.annotation) == "--yes" for name, parameter in present.items()):
        # The command's own --yes also answers the runbook's questions.
        in_python = Annotated[bool, Option("", python="Answer the runbook's questions with yes.")]
        parameters["yes"] = parameters["yes"].replace(annotation=in_python)
    return {name: parameter for name, parameter in parameters.items() if name not in present}


def _parameters(function: Callable[..., object]) -> dict[str, Parameter]:
    """Return a command's parameters with their `Option` annotations, which `with_arguments` hides in the signature."""
    annotations = function.__annotations__
    return {
        name: parameter.replace(annotation=annotations[name])
        for name, parameter in signature(function).parameters.items()
    }


def _user_parameters(steps: Steps, taken: set[str]) -> dict[str, Parameter]:
    """Return the parameters of a user's function after the first, each as an option."""
    name = getattr(steps, "__name__", "")
    if not name or isgeneratorfunction(steps) or iscoroutinefunction(steps) or isasyncgenfunction(steps):
        raise InventoryError(f"@runbook: expected a plain function, without yield or async, found {name or steps!r}")
    parameters = list(_signature(steps).parameters.values())
    if not parameters or parameters[0].kind not in {Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD}:
        raise InventoryError(f"@runbook {name}: expected a first parameter for the Run, as in `def {name}(run)`")
    user_parameters = {}
    for parameter in parameters[1:]:
        if parameter.kind not in {Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY}:
            raise InventoryError(f"@runbook {name}: expected parameters with names, found {parameter}")
        if parameter.name in taken:
            remedy = "rename it; `run.dry_run` and `run.hosts` show what was passed"
            raise InventoryError(f"@runbook {name}: every runbook has the argument {parameter.name}; {remedy}")
        user_parameters[parameter.name] = parameter.replace(
            kind=Parameter.KEYWORD_ONLY, annotation=_as_option(steps, parameter)
        )
    return user_parameters


def _signature(steps: Steps) -> Signature:
    """Return the signature of a user's function, even if a name in it is only imported for the type checker."""
    try:
        return signature(steps)
    except NameError:  # Annotations are evaluated at their first use (PEP 649).
        return signature(steps, annotation_format=Format.STRING)


def _as_option(steps: Steps, parameter: Parameter) -> Any:
    """Return a parameter's type, annotated with an `Option`. An untyped parameter takes the type of its default."""
    annotation = _evaluate_annotation(steps, parameter)
    text = f"The runbook's {parameter.name.replace('_', ' ')}."
    if get_origin(annotation) is Annotated:
        annotation, *notes = get_args(annotation)
        text = next((note for note in notes if isinstance(note, str)), text)
    if annotation is Parameter.empty:
        annotation = type(parameter.default) if isinstance(parameter.default, _PLAIN_TYPES) else str
    return Annotated[annotation, Option(text, None if annotation is bool else parameter.name.upper())]


def _evaluate_annotation(steps: Steps, parameter: Parameter) -> Any:
    """Evaluate an annotation that `from __future__ import annotations` or `_signature` has left as a string."""
    if not isinstance(parameter.annotation, str):
        return parameter.annotation
    holder = SimpleNamespace(__annotations__={"value": parameter.annotation})
    names = getattr(steps, "__globals__", None) or vars(sys.modules[steps.__module__])
    try:
        return get_type_hints(holder, names, include_extras=True)["value"]
    except NameError:  # The type is only imported for the type checker.
        return Parameter.empty

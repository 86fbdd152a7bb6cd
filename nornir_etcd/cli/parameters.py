"""Makes the options of a command from the arguments of its runbook."""

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from inspect import Parameter, signature
from typing import Any, get_args

import typer

from nornir_etcd.cli.help import option_group
from nornir_etcd.cli.options import CommonOptions
from nornir_etcd.earlier_names import OPTIONS as EARLIER
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.arguments import Option, option_of
from nornir_etcd.runbooks.catalogue import commands

NEEDS = (
    {"filters": "hosts", "ask_ca_passphrase": "dry_run"}
    | dict.fromkeys(("endpoints", "cacert", "cert", "key", "lock", "quiet", "only_changes"), "ssh")
    | dict.fromkeys(("processes", "dask"), "executor")
)
"""The argument that a runbook must have for an option of `CommonOptions`. All runbooks have the others."""
ALSO = {
    ("members_plan", "ask_ca_passphrase"),  # preflight checks that the CA can sign the planned certificates
}
"""The exceptions: runbooks, each with an option that it has anyway."""
JOBS = ("maintain", "nightly")
FOR_JOBS = ("lock", "quiet", "only_changes")
"""The options for a timer, which these commands and users' own runbooks have."""


def _annotated(runbook: Callable[..., Any]) -> dict[str, Parameter]:
    """Return a runbook's parameters by name. Its signature does not show their options."""
    annotations = runbook.__annotations__
    parameters = signature(runbook).parameters.values()
    return {argument.name: argument.replace(annotation=annotations.get(argument.name)) for argument in parameters}


@cache
def _arguments() -> dict[str, Parameter]:
    """Return the arguments of all runbooks that are options, by name."""
    arguments = {}
    for runbook in commands().values():
        for argument in _annotated(runbook).values():
            option = option_of(argument.annotation)
            if option and option.text and (option.is_shared or argument.name not in arguments):
                arguments[argument.name] = argument
    return arguments


def _session() -> dict[str, Parameter]:
    """Return the options of `CommonOptions`, by name."""
    return {
        name: Parameter(name, Parameter.KEYWORD_ONLY, default=default, annotation=CommonOptions.__annotations__[name])
        for name, default in CommonOptions._field_defaults.items()
    }


def option_names() -> dict[str, str]:
    """Return the option for each argument of the runbooks, for messages."""
    return {name: _names(parameter)[-1] for name, parameter in (_arguments() | _session()).items()}


def own_arguments(runbook: Callable[..., Any]) -> tuple[str, ...]:
    """Return the arguments that a user's `@runbook` has added. They mean nothing to this program."""
    names: tuple[str, ...] = getattr(runbook, "own_arguments", ())
    return names


def offered(runbook: Callable[..., Any]) -> list[Parameter]:
    """Return the options for a runbook, as Typer parameters. Those of earlier releases are not in the help."""
    arguments = _annotated(runbook)
    shipped = _arguments()
    session = _session()
    options = {name: session[name] for name in ("config", "filters") if NEEDS.get(name) in {None, *arguments}}
    for name, argument in arguments.items():
        if (own := option_of(argument.annotation)) and not own.text:
            continue
        if own or (name in shipped and _is_shared(shipped[name])):  # functions of users need no annotations
            options[name] = argument if own else shipped[name]
    options.setdefault("events", shipped["events"])
    if taken := sorted(session.keys() & set(own_arguments(runbook))):
        raise InventoryError(f"@runbook {runbook.__name__}: every script has the option {taken[0]}; rename it")
    for name, option in session.items():
        is_for_jobs = name in FOR_JOBS and (runbook.__name__ in JOBS or getattr(runbook, "is_job", False))
        if NEEDS.get(name) in {None, *arguments} or (runbook.__name__, name) in ALSO or is_for_jobs:
            options.setdefault(name, option)
    earlier = [name for name in EARLIER.get(runbook.__name__, ()) if name not in options]
    hidden = [_typer_option((shipped | session)[name], hidden=True) for name in earlier]
    return [*map(_typer_option, options.values()), *hidden]


def _is_shared(parameter: Parameter) -> bool:
    option = option_of(parameter.annotation)
    return option is not None and option.is_shared


def _names(parameter: Parameter) -> list[str]:
    """Return the names of an argument's option, the long one last."""
    name = f"--{parameter.name.replace('_', '-')}"
    option = option_of(parameter.annotation)
    if option is None or not option.name:
        return [name]  # Typer's default would add a --no-...
    return [option.name] if option.name.startswith("--") else [option.name, name]


def _typer_option(parameter: Parameter, *, hidden: bool = False) -> Parameter:
    option = option_of(parameter.annotation) or Option("")
    kind = option.kind or get_args(parameter.annotation)[0]
    default = {str: "", bool: False}.get(kind) if option.kind else parameter.default
    default = ... if default is Parameter.empty else default  # Typer's mark for a required option
    text = option.text
    if option.is_operand:
        operand = typer.Argument(None, metavar=option.value, help=text, show_default=False)
        return parameter.replace(kind=Parameter.KEYWORD_ONLY, default=operand, annotation=kind)
    if _is_list(option.value):
        kind = list[str] | None
        default = None
        text += " Repeatable."
    typer_option = typer.Option(
        default,
        *_names(parameter),
        metavar=option.value,
        help=text,
        min=0 if option.value == "N" else None,
        hidden=hidden,
        rich_help_panel=option_group(parameter.name),
    )
    return parameter.replace(kind=Parameter.KEYWORD_ONLY, default=typer_option, annotation=kind)


def _is_list(placeholder: str | None) -> bool:
    return bool(placeholder and placeholder.endswith(",..."))


def option_values(options: Sequence[Parameter], typed: Mapping[str, Any]) -> dict[str, Any]:
    """Return what Typer has read, with each list of names as one text, as the scripts of 927b9dc expect it."""
    lists = [option.name for option in options if _is_list(option.default.metavar)]
    return {**typed, **{name: ",".join(typed.get(name) or ()) for name in lists}}

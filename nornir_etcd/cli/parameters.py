"""Makes the options of a command from the arguments of its runbook."""

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from inspect import Parameter, signature
from typing import Any, get_args

import typer

from nornir_etcd.cli.help import option_group
from nornir_etcd.cli.options import CommonOptions
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.arguments import Option, long_option, option_of
from nornir_etcd.runbooks.catalogue import commands
from nornir_etcd.util.lists import split_items

REQUIRED_ARGUMENTS = (
    {"filters": "hosts", "show_settings": "hosts", "ask_ca_passphrase": "dry_run"}
    | dict.fromkeys(("endpoints", "cacert", "cert", "key", "lock", "quiet", "only_changes"), "ssh")
    | dict.fromkeys(("processes", "dask"), "executor")
)
"""For some options of `CommonOptions`, the argument that a runbook must take to get that option.

Every runbook gets the options that are not listed here, and those that it names in `extra_options`.
"""


def _annotated_parameters(runbook: Callable[..., Any]) -> dict[str, Parameter]:
    """Return a runbook's parameters by name, with the `Option` annotations that its public signature omits."""
    annotations = runbook.__annotations__
    parameters = signature(runbook).parameters.values()
    return {argument.name: argument.replace(annotation=annotations.get(argument.name)) for argument in parameters}


@cache
def _built_in_arguments() -> dict[str, Parameter]:
    """Return every argument of the built-in runbooks that has a command-line option, by name."""
    arguments = {}
    for runbook in commands().values():
        for argument in _annotated_parameters(runbook).values():
            option = option_of(argument.annotation)
            if option and option.text and (option.is_shared or argument.name not in arguments):
                arguments[argument.name] = argument
    return arguments


def _common_parameters() -> dict[str, Parameter]:
    """Return the options of `CommonOptions`, by name."""
    return {
        name: Parameter(name, Parameter.KEYWORD_ONLY, default=default, annotation=CommonOptions.__annotations__[name])
        for name, default in CommonOptions._field_defaults.items()
    }


def option_names() -> dict[str, str]:
    """Return the long option for each argument name, so that messages can say `--dry-run` instead of `dry_run`.

    The option that turns a default off has the key `NAME=False`.
    """
    names = {
        name: _option_spellings(parameter)[-1]
        for name, parameter in (_built_in_arguments() | _common_parameters()).items()
    }
    for runbook in commands().values():
        for name, parameter in _annotated_parameters(runbook).items():
            if _is_on_by_default(parameter):
                names[f"{name}=False"] = _negated(names[name])
    return names


def user_argument_names(runbook: Callable[..., Any]) -> tuple[str, ...]:
    """Return the names of the arguments that a user's `@runbook` has added. Their values are passed on unchanged."""
    names: tuple[str, ...] = getattr(runbook, "user_parameters", ())
    return names


def typer_parameters(runbook: Callable[..., Any]) -> list[Parameter]:
    """Return a runbook's options as Typer parameters."""
    return list(map(_typer_option, declared_options(runbook).values()))


def declared_options(runbook: Callable[..., Any]) -> dict[str, Parameter]:
    """Return the declaration of each option of a runbook, by the name of its argument."""
    arguments = _annotated_parameters(runbook)
    built_in = _built_in_arguments()
    common = _common_parameters()
    options = {
        name: common[name] for name in ("config", "filters") if REQUIRED_ARGUMENTS.get(name) in {None, *arguments}
    }
    for name, argument in arguments.items():
        if (declared := option_of(argument.annotation)) and not declared.text:
            continue
        # A user's function needs no annotation for an argument that the built-in runbooks share.
        if declared or (name in built_in and _is_shared(built_in[name])):
            options[name] = argument if declared else built_in[name]
    options.setdefault("events", built_in["events"])
    if taken := sorted(common.keys() & set(user_argument_names(runbook))):
        raise InventoryError(f"@runbook {runbook.__name__}: every script has the option {taken[0]}; rename it")
    for name, option in common.items():
        if REQUIRED_ARGUMENTS.get(name) in {None, *arguments} or name in getattr(runbook, "extra_options", ()):
            options.setdefault(name, option)
    return options


def _is_shared(parameter: Parameter) -> bool:
    option = option_of(parameter.annotation)
    return option is not None and option.is_shared


def _option_spellings(parameter: Parameter) -> list[str]:
    """Return the names of an argument's option, the long one last."""
    option = option_of(parameter.annotation)
    short = [option.name] if option and option.name and not option.name.startswith("--") else []
    # Without an explicit name, Typer would add a --no-... to each flag.
    return [*short, long_option(parameter.name, parameter.annotation)]


def _is_on_by_default(parameter: Parameter) -> bool:
    """Whether an argument is a flag that needs a second option, `--no-...`, to turn it off."""
    option = option_of(parameter.annotation)
    if option is None or not option.text or option.kind:
        return False
    return parameter.default is True or get_args(parameter.annotation)[0] == bool | None  # None: on if it is needed


def _negated(option: str) -> str:
    return f"--no-{option.removeprefix('--')}"


def _typer_option(parameter: Parameter) -> Parameter:
    option = option_of(parameter.annotation) or Option("")
    kind = option.kind or get_args(parameter.annotation)[0]
    default = {str: "", bool: False}.get(kind) if option.kind else parameter.default
    default = ... if default is Parameter.empty else default  # An ellipsis is Typer's mark for a required option.
    text = option.text
    if option.is_operand:
        operand = typer.Argument(None, metavar=option.value, description=text, show_default=False)
        return parameter.replace(kind=Parameter.KEYWORD_ONLY, default=operand, annotation=kind)
    if _is_list(option.value):
        kind = list[str] | None
        default = None
        text += " Repeatable."
    *short_names, long_name = _option_spellings(parameter)
    if _is_on_by_default(parameter):
        long_name += f"/{_negated(long_name)}"
    typer_option = typer.Option(
        default,
        *short_names,
        long_name,
        metavar=option.value,
        description=text,
        ge=0 if option.value == "N" else None,
        rich_help_panel=option_group(parameter.name),
    )
    return parameter.replace(kind=Parameter.KEYWORD_ONLY, default=typer_option, annotation=kind)


def _is_list(placeholder: str | None) -> bool:
    return bool(placeholder and placeholder.endswith(",..."))


def option_values(options: Sequence[Parameter], typed: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values that Typer has parsed, with each list of names split at commas."""
    lists = [option.name for option in options if _is_list(option.default.metavar)]
    return {**typed, **{name: split_items(*typed.get(name) or ()) for name in lists}}

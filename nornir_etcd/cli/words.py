"""Looks at the command line before Typer does: expands ~ in paths, and warns about values that have no effect.

If an option that takes one value is repeated, Typer keeps the last value. Scripts rely on that to override their own
defaults, so it is a warning and not an error.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import typer
from typer.core import TyperGroup, TyperOption
from typer.main import get_command

from nornir_etcd.util.foreign_paths import is_remote
from nornir_etcd.util.lists import split_items

_PATH_METAVARS = ("FILE", "DIR", "PATH", "BACKUP")
_SELECTION_METAVARS = ("NAME,...", "ADDRESS,...", "ID,...", "ID", "CLUSTER", "BACKUP")
"""The metavars of options that select what a command works on.

An empty value gets a warning, because it may come from an unset shell variable.
"""


class CommandLine(NamedTuple):
    """The arguments to pass to Typer, and the warnings about them."""

    words: list[str]
    warnings: list[str]


def preprocess_arguments(app: typer.Typer, words: Sequence[str]) -> CommandLine:
    """Return the arguments with ~ expanded in paths, and their warnings. No shell expands --output=~/report.json."""
    if _is_plain(words):  # The closer look builds the options a second time, which takes up to 30 ms.
        return CommandLine(list(words), [])
    command, arguments = _find_subcommand(app, list(words))
    repeatable = {parameter.name for parameter in command.params if parameter.multiple}
    typed = _parse_all_values(command, arguments)
    paths = [value for parameter, values in typed.items() if parameter.metavar in _PATH_METAVARS for value in values]
    options = {parameter: values for parameter, values in typed.items() if isinstance(parameter, TyperOption)}
    is_quiet = "--quiet" in arguments or any(option.name == "only_changes" for option in options)
    warnings = [] if is_quiet else [*_ignored_value_warnings(options, repeatable), *_remote_folder_warnings(typed)]
    return CommandLine([_expand_home(word, paths) for word in words], warnings)


def _is_plain(words: Sequence[str]) -> bool:
    """Return whether the arguments certainly need neither a warning nor an expansion.

    That is so if no option is repeated or short (it might repeat a long option), and no value is empty, begins with ~
    or looks like a path on another machine.
    """
    names = [word.partition("=")[0] for word in words if word.startswith("-")]
    are_different = len(set(names)) == len(names) and all(name.startswith("--") for name in names)
    values = [word.partition("=")[2] if word.startswith("--") and "=" in word else word for word in words]
    return are_different and all(split_items(value) and value[0] != "~" and not is_remote(value) for value in values)


def _find_subcommand(app: typer.Typer, words: list[str]) -> tuple[Any, list[str]]:
    """Return the subcommand that a command line calls, and the arguments after its name."""
    command: Any = get_command(app)
    while isinstance(command, TyperGroup) and words and not words[0].startswith("-"):
        context = command.make_context("", [], resilient_parsing=True)
        _, subcommand, arguments = command.resolve_command(context, words)
        if subcommand is None:
            break
        command = subcommand
        words = arguments
    return command, words


def _parse_all_values(command: Any, words: Sequence[str]) -> dict[Any, list[str]]:
    """Return every value that was given for each option and argument, including repeated values.

    This changes the command's parameters, so the command object cannot be run afterwards.
    """
    context = command.make_context("", [], resilient_parsing=True)
    parameters = [parameter for parameter in command.params if not getattr(parameter, "is_flag", False)]
    for parameter in parameters:
        parameter.multiple = True
    parsed = command.make_parser(context).parse_args(list(words))[0]
    values = {parameter: parsed.get(parameter.name) for parameter in parameters}
    return {
        parameter: [value] if isinstance(value, str) else list(value) for parameter, value in values.items() if value
    }


def _ignored_value_warnings(options: Mapping[Any, Sequence[str]], repeatable: set[str]) -> Iterator[str]:
    for option, values in options.items():
        name = max(option.opts, key=len)
        if option.name not in repeatable and len(set(values)) > 1:
            yield f"{name}: expected one value, found {', '.join(map(repr, values))}; using the last"
        elif option.metavar in _SELECTION_METAVARS and not split_items(*values):
            yield f"{name}: the value is empty, so the option is ignored"
        elif name == "--set":
            settings = [value.partition("=") for value in dict.fromkeys(values)]
            keys = [key.strip() for key, _, _ in settings]
            repeated = [key for key in dict.fromkeys(keys) if keys.count(key) > 1]
            yield from (f"{name} {key}: set more than once; using the last value" for key in repeated)


def _remote_folder_warnings(typed: Mapping[Any, Sequence[str]]) -> Iterator[str]:
    folders = [value for parameter, values in typed.items() if parameter.metavar == "DIR" for value in values]
    for folder in filter(is_remote, folders):
        yield f"{folder!r} is a folder on this machine; to use one of another machine, mount it"


def _expand_home(word: str, paths: Sequence[str]) -> str:
    option, equals, value = word.partition("=") if word.startswith("--") else ("", "", word)
    if value.startswith("~") and value in paths:
        return f"{option}{equals}{os.path.expanduser(value)}"  # noqa: PTH111 - Path fails on an unknown user
    return word

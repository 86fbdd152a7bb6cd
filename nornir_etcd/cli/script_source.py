"""Reads what a user's script does from its syntax tree, without running it.

A script may change hosts as soon as it is loaded. Neither the Tab key nor a wrong option must lead to that.
"""

import ast
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from inspect import Parameter, Signature
from pathlib import Path
from typing import Any

import typer

from nornir_etcd.cli.command import command
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks import catalogue
from nornir_etcd.runbooks.arguments import Option
from nornir_etcd.runbooks.custom.decorator import Runbook, Steps, runbook
from nornir_etcd.runbooks.custom.files.calls import ScriptCall, calls_of, is_runbook_decorator, own_name
from nornir_etcd.runbooks.custom.files.names import Script, SourceFile
from nornir_etcd.util import textfile

_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


def script_remedy(tree: ast.Module) -> str:
    """Return how a file gets the options of a command."""
    name = next(_runbook_names(tree), "RUNBOOK")
    return f'import script from nornir_etcd.cli, and end it with `if __name__ == "__main__": script({name})`'


def runs_nothing(tree: ast.Module) -> bool:
    """Return whether a script calls nothing, or defines a runbook and then uses none of its own definitions."""
    nodes = list(_outside_definitions(tree))
    if not any(isinstance(node, (ast.Call, ast.Assert, ast.Raise)) for node in nodes):
        return True
    defined = {node.name for node in ast.walk(tree) if isinstance(node, _DEFINITIONS)}
    used = {node.id for node in nodes if isinstance(node, ast.Name)}
    return any(_runbook_names(tree)) and defined.isdisjoint(used)


def stub_app(file: str) -> typer.Typer | None:
    """Return a Typer application with the options of a script, for parsing only; None if they are unknown."""
    try:
        path = Path(file).expanduser()
        script = Script(ast.parse(textfile.read(path)), path)
    except InventoryError, SyntaxError, ValueError, RuntimeError:  # The file is missing, or is being edited.
        return None
    return stub_of_script(script, calls_of(script))


def stub_of_script(script: Script, calls: Sequence[ScriptCall]) -> typer.Typer | None:
    """Return what `stub_app` returns, for a script that has been read."""
    starts = [call for call in calls if call.kind == "script"]
    origins = {call.file.origin(argument) for call in starts for argument in getattr(call.node, "args", ())}
    if len(origins) != 1:
        return None
    app = typer.Typer(add_completion=False, rich_markup_mode=None)
    try:
        started = _started_runbook(script, *origins)
        if started is None:
            return None
        app.command()(command(started))
    except InventoryError, ValueError:  # The script itself reports what is wrong with its runbook.
        return None
    return app


def _started_runbook(script: Script, origin: str) -> Runbook | None:
    """Return a runbook with the name and the options of the one that has this full name; None if they are unknown."""
    defined = script.definition(origin)
    if defined is None:
        return catalogue.commands().get(own_name(origin))
    file, function = defined
    if not isinstance(function, ast.FunctionDef):
        return None
    match function.decorator_list:
        case [] if not file.imports(Option.__module__):  # With `Option`, a plain function may declare any option.
            return _stub_of(function)
        case [decorator] if is_runbook_decorator(file, decorator):
            decorate = _decorator_like(file, decorator)
            return decorate and decorate(_stub_of(function))
    return None


def _decorator_like(file: SourceFile, decorator: ast.expr) -> Callable[[Steps], Runbook] | None:
    """Return `@runbook` with the arguments that a script passes to it; None if only a run could show them."""
    arguments: dict[str, Any] = {}
    for keyword in getattr(decorator, "keywords", ()):
        options_of = catalogue.commands().get(own_name(file.origin(keyword.value)))
        if keyword.arg == "options_of" and options_of:
            arguments[keyword.arg] = options_of
        elif keyword.arg == "reads_only" and isinstance(keyword.value, ast.Constant):
            arguments[keyword.arg] = keyword.value.value
        else:
            return None
    return partial(runbook, **arguments)


def _stub_of(function: ast.FunctionDef) -> Callable[..., Any]:
    def steps() -> None:
        """Do nothing, because only the signature is used."""

    positional = [*function.args.posonlyargs, *function.args.args]
    defaults = dict(zip(reversed(positional), reversed(function.args.defaults), strict=False))
    given = defaults | dict(zip(function.args.kwonlyargs, function.args.kw_defaults, strict=True))
    parameters = [
        Parameter(argument.arg, Parameter.POSITIONAL_OR_KEYWORD, default=_stub_default(argument, given.get(argument)))
        for argument in (*positional, *function.args.kwonlyargs)
    ]
    steps.__name__ = function.name
    steps.__signature__ = Signature(parameters)  # type: ignore[attr-defined]  # `runbook` reads it
    return steps


def _stub_default(argument: ast.arg, default: ast.expr | None) -> bool | str:
    """Return a default that makes a parameter a flag or an option with a value. If in doubt, it can be negated."""
    if isinstance(default, ast.Constant) and isinstance(default.value, bool):
        return default.value
    if argument.annotation is not None and "bool" in ast.unparse(argument.annotation):
        return default is not None and not isinstance(default, ast.Constant)
    return ""


def _runbook_names(tree: ast.Module) -> Iterator[str]:
    for node in tree.body:
        if isinstance(node, ast.FunctionDef) and "runbook" in map(_last_name, node.decorator_list):
            yield node.name


def _outside_definitions(node: ast.AST) -> Iterator[ast.AST]:
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, _DEFINITIONS):
            yield child
            yield from _outside_definitions(child)


def _last_name(node: ast.expr) -> str:
    """Return `verify` for each of `verify`, `nornir_etcd.verify` and `nornir_etcd.verify(nr)`."""
    if isinstance(node, ast.Call):
        return _last_name(node.func)
    return ast.unparse(node).rpartition(".")[2]

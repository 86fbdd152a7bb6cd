"""Reads what a user's script does from its syntax tree, without running it.

Completion needs this: a script may change hosts as soon as it is loaded, and the Tab key must never do that.
"""

import ast
from collections.abc import Iterator
from inspect import Parameter, Signature
from pathlib import Path

import typer

from nornir_etcd.cli.command import command
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks import catalogue
from nornir_etcd.runbooks.custom.decorator import Runbook, runbook
from nornir_etcd.util import textfile

_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


def runbook_names(tree: ast.Module) -> list[str]:
    """Return the names of the functions that have the decorator `@runbook`."""
    return [function.name for function, _ in _runbooks(tree)]


def runs_nothing(tree: ast.Module) -> bool:
    """Return whether a script calls nothing, or defines a runbook and then uses none of its own definitions."""
    nodes = list(_outside_definitions(tree))
    if not any(isinstance(node, (ast.Call, ast.Assert, ast.Raise)) for node in nodes):
        return True
    defined = {node.name for node in ast.walk(tree) if isinstance(node, _DEFINITIONS)}
    used = {node.id for node in nodes if isinstance(node, ast.Name)}
    return bool(runbook_names(tree)) and defined.isdisjoint(used)


def stub_app(file: str) -> typer.Typer | None:
    """Return a Typer application with the options of a script, for parsing only; None if they are unknown."""
    app = typer.Typer(add_completion=False, rich_markup_mode=None)
    try:
        started = _started_runbook(ast.parse(textfile.read(Path(file).expanduser())))
        if started is None:
            return None
        app.command()(command(started))
    except (InventoryError, SyntaxError, ValueError, RuntimeError):  # The file is missing, or is being edited.
        return None
    return app


def _started_runbook(tree: ast.Module) -> Runbook | None:
    """Return a runbook with the name and the options of the one that is passed to `script`, if there is one."""
    calls = (node for node in ast.walk(tree) if isinstance(node, ast.Call) and _last_name(node) == "script")
    name = next((_last_name(call.args[0]) for call in calls if call.args), "")
    for function, decorator in _runbooks(tree):
        if function.name == name:
            return _stub_of(function, decorator)
    return catalogue.commands().get(name)


def _stub_of(function: ast.FunctionDef, decorator: ast.expr) -> Runbook:
    def steps() -> None:
        """Do nothing, because only the signature is used."""

    arguments = [*function.args.posonlyargs, *function.args.args, *function.args.kwonlyargs]
    parameters = [Parameter(argument.arg, Parameter.POSITIONAL_OR_KEYWORD, default="") for argument in arguments]
    steps.__name__ = function.name
    steps.__signature__ = Signature(parameters)  # type: ignore[attr-defined]  # `runbook` reads it
    keywords = {keyword.arg: _last_name(keyword.value) for keyword in getattr(decorator, "keywords", ())}
    options_of = catalogue.commands().get(keywords.get("options_of", ""))
    return runbook(reads_only=keywords.get("reads_only") == "True", options_of=options_of)(steps)


def _runbooks(tree: ast.Module) -> Iterator[tuple[ast.FunctionDef, ast.expr]]:
    for node in tree.body:
        if isinstance(node, ast.FunctionDef):
            yield from ((node, decorator) for decorator in node.decorator_list if _last_name(decorator) == "runbook")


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

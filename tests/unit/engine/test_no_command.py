"""The run and the planner do not know for which command they work."""

from __future__ import annotations

import ast

import pytest
from typer.main import get_command

from nornir_etcd.cli.main import app
from nornir_etcd.runbooks.catalogue import commands
from tests.unit.source_files import MODULES

GENERAL = [name for name in MODULES if name.startswith(("nornir_etcd.engine", "nornir_etcd.plan.planner"))]


def words_of(function: str) -> list[str]:
    """Return what an operator types for a command's function."""
    if function == "backup":
        return ["backup", "create"]
    group, _, rest = function.partition("_")
    words = [group, rest] if rest and group in {"certs", "members"} else [function]
    return [word.replace("_", "-") for word in words]


NAMES = {*commands(), *(" ".join(words_of(function)) for function in commands())}
HOLDERS = ("command.name", "run.name", "runbook", "runbook.name")
"""How expressions end that hold the name of a command."""
OF_CONSENTS = {"consent.kind == 'restore'"}
"""The kind of a question to the operator. Any command's plan may have it."""


def comparisons(source: str) -> list[str]:
    """Return the comparisons that have the name of a command in them, as text or from a variable."""
    found = []
    for node in ast.walk(ast.parse(source)):
        is_method = isinstance(node, ast.Call) and ast.unparse(node.func).endswith((".startswith", ".endswith"))
        if isinstance(node, ast.Match):
            parts = [node.subject, *(case.pattern for case in node.cases)]
        elif isinstance(node, ast.Compare) or is_method:
            parts = [node]
        else:
            continue
        if any(is_name(inner) for part in parts for inner in ast.walk(part)):
            found.append(ast.unparse(node))
    return found


def is_name(node: ast.AST) -> bool:
    """Return whether this is the name of a command."""
    if isinstance(node, ast.Constant):
        return node.value in NAMES
    return isinstance(node, ast.Attribute | ast.Name) and ast.unparse(node).endswith(HOLDERS)


@pytest.mark.parametrize("module", GENERAL)
def test_it_compares_nothing_with_the_name_of_a_command(module: str) -> None:
    assert set(comparisons(MODULES[module].read_text(encoding="utf-8"))) - OF_CONSENTS == set()


@pytest.mark.parametrize(
    "source",
    [
        "name == 'deploy'",
        "name in {'certs renew', 'other'}",
        "self.command.name != OTHER",
        "run.name.startswith('cert')",
        "match name:\n    case 'move-leader':\n        pass",
    ],
)
def test_such_a_comparison_is_found(source: str) -> None:
    assert len(comparisons(source)) == 1


@pytest.mark.parametrize("function", commands())
def test_every_runbook_is_on_the_command_line(function: str) -> None:
    found = get_command(app)
    for word in words_of(function):
        found = found.get_command(None, word)
        assert found is not None, word
    assert found.callback is not None

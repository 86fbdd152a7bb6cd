"""Only deployment/modes/ asks how etcd is started, so that a new deploy mode is one file."""

from __future__ import annotations

import ast
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

import nornir_etcd
from nornir_etcd.deployment.modes import DEPLOY_MODES

if TYPE_CHECKING:
    from collections.abc import Iterator

PACKAGE = Path(nornir_etcd.__file__).parent
MAY_ASK = {"deployment", "settings", "adoption"}
"""Besides the forms: what checks the variable, and what finds out its value."""
CLASSES = {form.__name__ for form in DEPLOY_MODES.values()}
MODES = {"etcd_deploy_mode", "mode", "other_mode"}


def names_in(*nodes: ast.AST) -> set[object]:
    """Return the names, attributes and constants in some expressions."""
    fields: dict[type, str] = {ast.Name: "id", ast.Attribute: "attr", ast.Constant: "value"}
    return {getattr(each, fields[type(each)]) for node in nodes for each in ast.walk(node) if type(each) in fields}


def questions(source: str) -> Iterator[int]:
    """Yield the lines that compare a mode with a literal, or a form with a class."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Compare):
            names = names_in(node)
        elif isinstance(node, ast.Match):
            names = names_in(node.subject, *(case.pattern for case in node.cases))
        elif isinstance(node, ast.Call) and names_in(node.func) & {"isinstance", "issubclass"}:
            names = names_in(*node.args[1:])
        else:
            continue
        if names & CLASSES or (names & MODES and names & DEPLOY_MODES.keys()):
            yield node.lineno


@pytest.mark.costly
def test_no_other_folder_asks_which_form_a_member_has() -> None:
    paths = [path for path in sorted(PACKAGE.rglob("*.py")) if path.relative_to(PACKAGE).parts[0] not in MAY_ASK]
    sources = {path.relative_to(PACKAGE): path.read_text(encoding="utf-8") for path in paths}
    suspects = {path: source for path, source in sources.items() if any(name in source for name in MODES | CLASSES)}
    assert suspects
    assert [f"{path}:{line}" for path, source in suspects.items() for line in questions(source)] == []


@pytest.mark.parametrize(
    ("source", "is_question"),
    [
        ("settings.etcd_deploy_mode == 'systemd'", True),
        ("host.get('etcd_deploy_mode') not in {'docker', 'process'}", True),
        ("'manifest' != member.deploy_mode.other_mode", True),
        ("member.deploy_mode.mode == Service.mode", True),
        ("isinstance(member.deploy_mode, systemd.Service | StaticPod)", True),
        ("mode_of_definition(text) is StaticPod", True),
        ("match form.mode:\n case 'process': pass", True),
        ("'etcd_deploy_mode' in member.set_variables", False),
        ("file.mode != 0o600", False),
        ("action.touches == 'manifest'", False),
        ("isinstance(member.deploy_mode, mode_of_definition(former))", False),
    ],
)
def test_the_guard_knows_a_question(source: str, *, is_question: bool) -> None:
    assert any(questions(source)) == is_question

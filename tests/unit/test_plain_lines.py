"""One statement on a line: the source packs no assignments together, and unpacks no literal."""

from __future__ import annotations

import ast

import pytest

from tests.unit.program import ROOT

SOURCE = ("nornir_etcd", "runbooks")


def is_packed(node: ast.AST) -> bool:
    """Whether it is `a, b = x, y`, which two lines say as well. A swap needs one statement, and so does `a, *b`."""
    if not isinstance(node, ast.Assign) or not isinstance(node.value, (ast.Tuple, ast.List)):
        return False
    target = node.targets[0]
    if not isinstance(target, (ast.Tuple, ast.List)):
        return False
    if any(isinstance(part, ast.Starred) for part in (*target.elts, *node.value.elts)):
        return False
    return sorted(map(ast.unparse, target.elts)) != sorted(map(ast.unparse, node.value.elts))


def is_unpacked_literal(node: ast.AST) -> bool:
    """Whether it is `*(x, y)`, which only hides its items from the formatter."""
    return isinstance(node, ast.Starred) and isinstance(node.value, (ast.Tuple, ast.List))


def dense_lines(text: str) -> list[int]:
    nodes = [node for node in ast.walk(ast.parse(text)) if isinstance(node, (ast.Assign, ast.Starred))]
    return sorted({node.lineno for node in nodes if is_packed(node) or is_unpacked_literal(node)})


@pytest.mark.costly
def test_the_source_has_no_dense_line() -> None:
    paths = [path for folder in SOURCE for path in sorted((ROOT / folder).rglob("*.py"))]
    assert len(paths) > 100
    places = [f"{path.relative_to(ROOT)}:{line}" for path in paths for line in dense_lines(path.read_text("utf-8"))]
    assert places == [], "write one assignment on each line, and the items of a literal without *(...)"


@pytest.mark.parametrize(
    "line", ["a, b = x, y", "self.a, b[0] = 1, 2", "[a, b] = [x, y]", "a, b = b, c", "f(*('a', 'b'))", "[a, *[b, c]]"]
)
def test_a_dense_line_is_found(line: str) -> None:
    assert dense_lines(f"def function():\n    {line}\n") == [2]


@pytest.mark.parametrize(
    "line",
    ["a, b = b, a", "a, b = pair", "pair = a, b", "a, *b = x, *y", "f(*(x for x in y))", "f(*([a] if b else []))"],
)
def test_a_plain_line_is_accepted(line: str) -> None:
    assert dense_lines(line) == []

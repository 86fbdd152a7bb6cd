"""What the package advises can be typed: the command exists, with these options, and is printed whole."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

import nornir_etcd
from nornir_etcd.checks import KINDS
from tests.faults.remedies import BY_HAND, IN_ONE_KIND, TYPED
from tests.faults.test_remedies import FAULTS
from tests.unit.advice import OWN, unknown_words

if TYPE_CHECKING:
    from collections.abc import Iterator

PACKAGE = Path(nornir_etcd.__file__).parent
TESTS = Path(__file__).parent.parent
NAMES = "adopt|backup|certs|deploy|hosts trust|maintain|members apply|recover|restore|rotate-ca|upgrade|verify"
HALF = rf"\b(?:run|then|runbook) `?(?:{NAMES})\b|`(?:{NAMES})\b"
"""A command without the program's name, which nobody can paste into a shell."""


def messages() -> Iterator[tuple[str, str]]:
    """Yield every text in the package that is no docstring, with its place. Values in it become a word."""
    for path in sorted(PACKAGE.rglob("*.py")):
        if "lab" in path.relative_to(PACKAGE).parts:
            continue
        tree = ast.parse(path.read_text(encoding="utf-8"))
        skipped = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
        for node in ast.walk(tree):
            if isinstance(node, ast.JoinedStr):
                skipped |= {id(part) for part in node.values}
                text = "".join(str(part.value) if isinstance(part, ast.Constant) else "x" for part in node.values)
            elif isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in skipped:
                text = node.value
            else:
                continue
            yield f"{path.relative_to(PACKAGE)}:{node.lineno}", text


@pytest.mark.costly
@pytest.mark.parametrize(
    ("place", "line"),
    [(place, line) for place, text in messages() for line in re.findall(OWN, text) if line != "nornir-etcd x"],
)
def test_an_advised_command_exists_with_its_options(place: str, line: str) -> None:
    assert unknown_words(line) == [], place


@pytest.mark.costly
def test_every_advised_command_is_printed_whole() -> None:
    assert [(place, text) for place, text in messages() if re.search(HALF, text)] == []


def test_a_command_that_does_not_exist_is_noticed() -> None:
    assert unknown_words("nornir-etcd members apply --hosts x --yes") == []
    assert unknown_words("nornir-etcd members mend --hosts x") == ["mend", "--hosts", "x"]
    assert unknown_words("nornir-etcd deploy --yes") == ["--yes"]


def test_each_finding_has_a_remedy_that_a_test_types_or_a_reason_why_people_are_needed() -> None:
    codes = {kind.code for kind in KINDS if kind.worst != "advice" and not kind.code.startswith("preflight.")}
    assert codes == {*TYPED, *BY_HAND}
    assert not TYPED.keys() & BY_HAND.keys()


def test_each_typed_remedy_is_tried_in_every_kind_of_cluster_or_has_a_reason() -> None:
    assert {code for fault in FAULTS.values() for code in fault.codes} == TYPED.keys() - IN_ONE_KIND.keys()


@pytest.mark.parametrize("test", sorted(set(TYPED.values())))
def test_the_test_that_types_a_remedy_exists(test: str) -> None:
    path, _, name = test.partition("::")
    assert f"def {name}(" in (TESTS / path).read_text(encoding="utf-8")

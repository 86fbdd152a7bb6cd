"""Nothing imports a test file. What several files need belongs in a helper module or in a conftest.py."""

from __future__ import annotations

import re

import pytest

from tests.unit.program import ROOT

FOLDERS = ("tests", "benchmarks", "docs")
IMPORT = re.compile(r"^ *(?:from [\w.]+ )?import (?:\([^)]*\)|[\w., ]+)", re.MULTILINE)
"""This matches the text, not the syntax tree, so that it also finds the imports of scripts in multi-line strings."""
TEST_MODULE = re.compile(r"(?:\btests\b|from \.).*\btest_", re.DOTALL)


def imports_of_test_files(source: str) -> list[str]:
    return [statement for statement in IMPORT.findall(source) if TEST_MODULE.search(statement)]


def test_nothing_imports_a_test_file() -> None:
    imports = [
        f"{path.relative_to(ROOT)}: {statement}"
        for folder in FOLDERS
        for path in (ROOT / folder).rglob("*.py")
        for statement in imports_of_test_files(path.read_text(encoding="utf-8"))
    ]
    assert imports == []


@pytest.mark.parametrize(
    "statement",
    [
        "import tests.unit.test_a",
        "from .test_a import helper",
        "    from tests.unit.test_a import helper",
        "from tests.unit import test_a as a",
        "from tests.unit import (\n    builders,\n    test_a,\n)",
    ],
)
def test_each_form_of_import_is_found(statement: str) -> None:
    assert imports_of_test_files(f"from tests.unit import builders\n{statement}\n") == [statement]

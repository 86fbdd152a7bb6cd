"""docs/project/architecture.md names functions and folders that are there."""

from __future__ import annotations

import re
from functools import reduce
from importlib import import_module
from pathlib import Path

import pytest

import nornir_etcd

PACKAGE = Path(nornir_etcd.__file__).parent
PAGE = (PACKAGE.parent / "docs" / "project" / "architecture.md").read_text(encoding="utf-8")
DECISIONS = re.findall(r"^\| .+\? \| `([\w.]+)` \|$", PAGE, re.MULTILINE)
assert DECISIONS, "no table of decisions in the page: pytest would skip the test of its rows"


@pytest.mark.parametrize("name", DECISIONS)
def test_what_decides_is_there(name: str) -> None:
    parts = name.split(".")
    depth = next(n for n in range(len(parts), 0, -1) if PACKAGE.joinpath(*parts[:n]).with_suffix(".py").is_file())
    module = import_module(".".join(["nornir_etcd", *parts[:depth]]))
    found = reduce(getattr, parts[depth:], module)
    assert callable(found) or isinstance(found, property)


def test_every_folder_has_a_row_in_the_table() -> None:
    listed = {
        name.strip("/")
        for row in re.findall(r"^\| (`\w+/`.*?) \|", PAGE, re.MULTILINE)
        for name in re.findall(r"`([^`]+)`", row)
    }
    assert listed == {path.name for path in PACKAGE.iterdir() if path.is_dir() and path.name != "__pycache__"}

"""The commands of CONTRIBUTING.md exist."""

from __future__ import annotations

import re
import shlex
import subprocess

import pytest

from tests.unit.program import ROOT

TEXT = (ROOT / "CONTRIBUTING.md").read_text(encoding="utf-8")


@pytest.mark.parametrize("line", re.findall(r"(?m)^make .*", TEXT))
def test_make_accepts_each_command(line: str) -> None:
    """tests/unit/test_parts.py runs what `make faults` passes on."""
    _make, *words = shlex.split(line, comments=True)
    done = subprocess.run(["make", "--dry-run", *words], cwd=ROOT, capture_output=True, text=True, check=False)  # noqa: S603, S607 - ours
    assert done.returncode == 0, done.stderr

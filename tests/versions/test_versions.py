"""The package works on the other versions of Python, and with the lowest and the newest dependencies."""

from __future__ import annotations

import re
import subprocess

import pytest

from tests.unit.program import ROOT


@pytest.mark.parametrize("script", ["pythons", "ranges"])
def test_the_script_passes(script: str) -> None:
    done = subprocess.run([ROOT / ".ci" / script], capture_output=True, text=True, check=False)  # noqa: S603 - our own
    assert done.returncode == 0, done.stdout + done.stderr
    # .ci/pythons passes without a version of Python that it cannot get.
    if skipped := re.findall(r"^== (.+: skipped.*)$", done.stdout, re.MULTILINE):
        pytest.skip("; ".join(skipped))

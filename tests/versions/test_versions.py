"""The package works with the lowest and the newest dependencies."""

import subprocess

from tests.unit.program import ROOT


def test_both_ends_of_the_ranges() -> None:
    done = subprocess.run([ROOT / ".ci/ranges"], capture_output=True, text=True, check=False)  # noqa: S603 - our own
    assert done.returncode == 0, done.stdout + done.stderr

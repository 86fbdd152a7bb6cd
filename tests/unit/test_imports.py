"""Every module can be imported."""

import sys
from pathlib import Path

import pytest

from tests.unit.program import run
from tests.unit.source_files import MODULES


@pytest.mark.costly
def test_every_module_can_be_imported(tmp_path: Path) -> None:
    done = run(sys.executable, "-c", f"import {', '.join(MODULES)}", cwd=tmp_path)
    assert (done.code, done.err) == (0, "")

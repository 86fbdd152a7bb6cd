"""Where runs of pytest with this project's conftest.py put their files."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.costly

PROJECT = Path(__file__).parents[2]
TESTS = """\
def test_passes(tmp_path, tmp_path_factory):
    (tmp_path / "passed.log").touch()
    tmp_path_factory.mktemp("shared")

def test_fails(tmp_path):
    (tmp_path / "failed.log").touch()
    assert False
"""


def run(folder: Path, *options: str) -> int:
    """Run the two tests with `folder/tmp` in place of /tmp, and return the exit code."""
    (folder / "tmp").mkdir(exist_ok=True)
    (folder / "test_two.py").write_text(TESTS, encoding="utf-8")
    plugins = ("-ptests.conftest", "-pxdist.plugin", "-pno:cacheprovider")
    command = [sys.executable, "-m", "pytest", "-cpyproject.toml", *plugins, *options, str(folder / "test_two.py")]
    environment = {**os.environ, "TMPDIR": str(folder / "tmp"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=PROJECT, env=environment, timeout=120, check=False).returncode  # noqa: S603


@pytest.mark.parametrize("processes", ["-n0", "-n1"])
def test_runs_share_no_folder_and_only_the_files_of_failed_tests_stay(tmp_path: Path, processes: str) -> None:
    assert run(tmp_path, processes) == 1
    assert run(tmp_path, processes) == 1
    assert run(tmp_path, processes, "-k", "passes") == 0
    kept = [[file.name for file in folder.rglob("*.log")] for folder in (tmp_path / "tmp").iterdir()]
    assert kept == [["failed.log"], ["failed.log"]]


def test_a_folder_given_as_an_option_is_used(tmp_path: Path) -> None:
    assert run(tmp_path, f"--basetemp={tmp_path / 'given'}", "-k", "passes") == 0
    assert (tmp_path / "given/shared0").is_dir()
    assert list((tmp_path / "tmp").iterdir()) == []

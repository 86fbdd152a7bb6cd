"""`make faults` on a tiny project with the real pytest, and the page that is written from its results."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from hatch_build import RELEASE
from tests import parts, reliability
from tests.junit import latest_results
from tests.unit.program import ROOT
from tests.unit.repository import git

if TYPE_CHECKING:
    from pathlib import Path

TWO_PARTS = """
FOLDERS = {"tests/steps": Folder(2, ALONE)}
"""
TESTS = """
import os, pathlib, pytest

@pytest.fixture(autouse=True)
def note(request):
    with open("ran", "a") as ran:
        ran.write(request.node.name + " ")

def test_a(request):
    assert os.environ["TRIES"] == "all"
    figures = {"command": "`deploy`", "scenario": "new flag", "fault": "SSH cut", "writes": 1200, "lost": 0}
    request.node.user_properties += (figures | {"pause": 0.25, "may_cost_quorum": False, "etcd": ["3.5.16"]}).items()

def test_b():
    pytest.skip("needs root")

def test_c():
    assert not pathlib.Path("broken").exists()

def test_d():
    if pathlib.Path("interrupt").exists():
        raise KeyboardInterrupt
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "tests/steps").mkdir(parents=True)
    for name in ("__init__.py", "junit.py"):
        shutil.copy(ROOT / "tests" / name, tmp_path / "tests")
    source = (ROOT / "tests/parts.py").read_text(encoding="utf-8")
    (tmp_path / "tests/parts.py").write_text(source.replace("\nclass Part(", f"{TWO_PARTS}\nclass Part("))
    (tmp_path / "tests/steps/test_tiny.py").write_text(TESTS)
    (tmp_path / "pytest.ini").touch()
    git(tmp_path, "init", "--quiet")
    git(tmp_path, "commit", "--quiet", "--allow-empty", "--message", "first")
    return tmp_path


def faults(project: Path, *words: str) -> tuple[int, list[str], str]:
    """Return the exit code, the tests that ran, and the output."""
    (project / "ran").write_text("")
    command = [sys.executable, "-m", "tests.parts", *words]
    done = subprocess.run(command, cwd=project, capture_output=True, text=True, check=False, timeout=240)  # noqa: S603 - ours
    return done.returncode, (project / "ran").read_text().split(), done.stdout + done.stderr


@pytest.mark.costly
def test_an_interrupted_run_is_continued_and_its_figures_reach_the_page(project: Path) -> None:
    (project / "interrupt").touch()
    code, ran, output = faults(project)
    assert (code, ran) == (1, ["test_a", "test_b", "test_c", "test_d"])
    assert "part 2 did not finish" in output
    assert re.search(r"1 passed, 1 skipped .*\n.* 1 passed, 1 to do", faults(project, "--part=list")[2])
    (project / "interrupt").unlink()
    assert faults(project)[:2] == (0, ["test_d"])
    assert faults(project)[:2] == (0, [])

    results = [result for result in latest_results(project / ".faults").values() if result.test]
    page = reliability.with_figures(reliability.PAGE.read_text(encoding="utf-8"), results)
    assert f"release {RELEASE}. Tests: 3 passed, 0 failed, 1 skipped." in page
    assert "acknowledged 1,200 writes" in page
    assert "| SSH cut | 0.2 s, **0.2 s** (1) | no case |" in page
    assert "| `tests/steps` | 3 | 0 | 1 |" in page
    assert "- Skipped (1): `needs root`\n\nThey ran with etcd 3.5.16," in page


@pytest.mark.long
def test_a_failure_stays_until_the_test_passes_on_another_commit(project: Path) -> None:
    (project / "broken").touch()
    code, ran, output = faults(project, "--part=2")
    assert (code, ran) == (1, ["test_c", "test_d"])
    assert "failed: tests.steps.test_tiny.test_c" in output
    assert faults(project)[:2] == (1, ["test_a", "test_b"])
    (project / "broken").unlink()
    assert faults(project, "--again=failed")[:2] == (1, ["test_c"])
    git(project, "commit", "--quiet", "--allow-empty", "--message", "fixed")
    assert faults(project, "--again=failed")[:2] == (0, ["test_c"])
    assert "2 passed" in faults(project, "--part=list")[2]
    assert faults(project, "--part=2", "--again=all")[:2] == (0, ["test_c", "test_d"])


@pytest.mark.long
def test_a_failure_goes_with_its_test_and_the_other_results_stay(project: Path) -> None:
    (project / "broken").touch()
    assert faults(project)[0] == 1
    (project / "broken").unlink()
    renamed = TESTS.replace("def test_c():", "@pytest.mark.parametrize('_', ['a/b.py::c'])\ndef test_e(_):")
    (project / "tests/steps/test_tiny.py").write_text(renamed.replace("def test_a(", "def removed("))
    code, ran, output = faults(project, "--again=failed")
    assert (code, ran, "failed:" in output) == (0, ["test_e[a/b.py::c]"], False)
    assert faults(project)[:2] == (0, [])


def test_every_folder_of_tests_is_in_a_part() -> None:
    folders = {"/".join(path.relative_to(ROOT).parts[:2]) for path in ROOT.glob("tests/**/test_*.py")}
    assert folders == parts.FOLDERS.keys()


def test_parts_are_chosen_by_numbers_and_ranges() -> None:
    assert [part.number for part in parts.chosen_parts("5-7, 3,6")] == [3, 5, 6, 7]


@pytest.mark.parametrize("choice", ["0", "7-5", "999", "lab", "3,"])
def test_another_choice_is_refused_in_one_line(choice: str) -> None:
    with pytest.raises(SystemExit, match=f"PART={choice}: expected numbers from 1 to "):
        parts.chosen_parts(choice)

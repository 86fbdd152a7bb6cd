"""The steps of CONTRIBUTING.md work, in a copy of the sources. tests/lab/test_docs_contributing.py adds its command."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
import textwrap
from typing import TYPE_CHECKING

import pytest

from tests.contributing import TEXT, examples
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from pathlib import Path


def insert(path: Path, text: str, *, after: str) -> None:
    content = path.read_text(encoding="utf-8")
    assert content.count(after) == 1, path
    path.write_text(content.replace(after, after + text), encoding="utf-8")


def python(folder: Path, *words: str) -> str:
    """Run a module of the copy, which must succeed."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}
    environment = inherited | {"PYTHONPATH": str(folder), "TRIES": "few"}
    command = [sys.executable, "-m", *words]
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)  # noqa: S603 - ours
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture
def changed(tmp_path: Path) -> Path:
    """The sources with the page's setting and check."""
    copy = tmp_path / "copy"
    shutil.copytree(ROOT, copy, ignore=shutil.ignore_patterns(".*", "demo", "dist"))
    (field,) = examples("Add a setting")
    insert(
        copy / "nornir_etcd/settings/defaults.py",
        textwrap.indent(field, "    "),
        after='restarted more often than this."""\n',
    )
    insert(copy / "docs/generator/settings.py", "etcd_backlog_limit ", after="etcd_metrics_window ")
    default = '"etcd_backlog_limit": 5000,'
    insert(copy / "tests/unit/settings/test_settings.py", default, after='"etcd_restarts_warning": 3,')

    check, follows, test = examples("Add a check")
    with (copy / "nornir_etcd/checks/data/database.py").open("a", encoding="utf-8") as module:
        module.write(f"\n\n{check}")
    insert(copy / "nornir_etcd/checks/causes.py", follows, after="POSSIBLE_CAUSES: dict[str, tuple[str, ...]] = {\n")
    insert(copy / "tests/faults/remedies.py", '"member.backlog": "it needs hardware",', after="\nBY_HAND = {")
    insert(copy / "tests/unit/checks/test_checks.py", '"member.backlog",', after="\nDEEP_CODES = {")
    (copy / "tests/unit/checks/test_backlog.py").write_text(test, encoding="utf-8")
    return copy


@pytest.mark.costly
def test_the_check_finds_what_it_is_about_with_the_new_setting(changed: Path) -> None:
    assert "1 passed" in python(changed, "pytest", "tests/unit/checks/test_backlog.py")


@pytest.mark.long
def test_the_steps_are_complete(changed: Path) -> None:
    python(changed, "docs.generator")
    assert "member.backlog" in (changed / "docs/reference/findings.md").read_text(encoding="utf-8")
    assert "etcd_backlog_limit" in (changed / "docs/reference/settings.md").read_text(encoding="utf-8")
    folders = [f"tests/unit/{name}" for name in ("checks", "settings", "reference", "report", "test_advice.py")]
    python(changed, "pytest", *folders)


def test_every_block_of_python_is_run() -> None:
    counts = [len(examples(title)) for title in ("Add a setting", "Add a check", "Add a command")]
    assert sum(counts) == TEXT.count("```python")


@pytest.mark.parametrize("line", re.findall(r"(?m)^make .*", TEXT))
def test_make_accepts_each_command(line: str) -> None:
    """tests/unit/test_parts.py runs what `make faults` passes on."""
    _make, *words = shlex.split(line, comments=True)
    done = subprocess.run(["make", "--dry-run", *words], cwd=ROOT, capture_output=True, text=True, check=False)  # noqa: S603, S607 - ours
    assert done.returncode == 0, done.stderr

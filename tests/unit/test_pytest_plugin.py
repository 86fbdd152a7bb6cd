"""The pytest plugin in a user's workspace. Its fixtures need test hosts, and are tried in tests/lab/."""

import sys
from pathlib import Path

import pytest

from nornir_etcd.testing import _link_users_files
from tests.unit.program import run

FILES = {
    "pytest.ini": "",
    "etcd/company.py": "",
    "etcd/colorsys.py": "raise SystemExit('this hides a module of Python')",
    "etcd/acme/__init__.py": "",
    "etcd/certs/ca.key": "",
    "etcd/config.yaml": "",
    "etcd/runbooks/sibling.py": "",
    "etcd/runbooks/patch.py": "import acme, colorsys, company, sibling",
    "etcd/tests/conftest.py": "import runbooks.patch",
    "etcd/tests/test_patch.py": "def test_import(): import runbooks.patch",
}


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """A workspace inside a larger repository."""
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path / "etcd"


@pytest.mark.costly
def test_a_runbook_imports_the_modules_of_its_workspace(workspace: Path) -> None:
    done = run(sys.executable, "-P", "-m", "pytest", cwd=workspace)
    assert done.code == 0, done.out + done.err


def test_the_test_cluster_gets_the_modules_and_no_keys(tmp_path: Path, workspace: Path) -> None:
    temporary = tmp_path / "temporary"
    temporary.mkdir()
    _link_users_files(workspace, temporary)
    assert {path.name for path in temporary.iterdir()} == {"acme", "colorsys.py", "company.py", "runbooks"}

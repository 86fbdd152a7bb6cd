"""A commit builds to the same wheel and the same sdist, whoever has cloned it, and when."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from hashlib import sha256
from typing import TYPE_CHECKING

import pytest

from tests.unit.repository import git, publish

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.long

LEFT_BY_USE = (
    "nornir.log",
    "certs/example/ca-key.pem",
    "nornir_etcd/__pycache__/workspace.cpython-310.pyc",
    "notebooks/nornir.log",
    "notebooks/.ipynb_checkpoints/ops-checkpoint.ipynb",
    "runbooks/__pycache__/deploy.cpython-310.pyc",
    "runbooks/nornir.log",
    "wheels/nornir-3.6.0-py3-none-any.whl",
)
"""Files in a clone in which somebody has run commands, scripts and notebooks."""


def build(source: Path, built: Path, umask: int = 0o022, **variables: str) -> dict[str, str]:
    """Build sdist and wheel, and return their SHA-256 by name."""
    argv = [sys.executable, "-m", "hatchling", "build", "--directory", str(built)]
    env = {"PATH": os.environ["PATH"], **variables}
    subprocess.run(argv, cwd=source, env=env, umask=umask, check=True, timeout=300)  # noqa: S603 - the build backend
    return {path.name: sha256(path.read_bytes()).hexdigest() for path in built.iterdir()}


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> str:
    return publish(tmp_path_factory.mktemp("published"))


@pytest.mark.parametrize("origin", ["/srv/nornir-etcd.git", "https://git.example/ops/nornir-etcd.git"])
def test_two_clones_and_the_sdist_build_to_the_same_bytes(url: str, origin: str, tmp_path: Path) -> None:
    """With a web page, the remote is in the links of the package."""
    fresh = tmp_path / "fresh"
    git(tmp_path, "clone", "--quiet", url, str(fresh))
    git(fresh, "remote", "set-url", "origin", origin)
    expected = build(fresh, tmp_path / "first")
    assert sorted(name.rpartition(".")[2] for name in expected) == ["gz", "whl"]

    used = tmp_path / "another place" / "used"
    git(tmp_path, "clone", "--quiet", url, str(used), umask=0o077)
    git(used, "remote", "set-url", "origin", origin)
    git(used, "tag", "v0.2.0")
    for name in LEFT_BY_USE:
        (used / name).parent.mkdir(parents=True, exist_ok=True)
        (used / name).write_text("of one user", encoding="utf-8")
    for number, path in enumerate(used.rglob("*")):
        os.utime(path, (0, 1_000_000_000 + number))
    assert build(used, tmp_path / "second", 0o077, TZ="Asia/Shanghai", LC_ALL="C") == expected

    (sdist,) = (tmp_path / "first").glob("*.tar.gz")
    shutil.unpack_archive(sdist, tmp_path / "unpacked", filter="data")
    (unpacked,) = (tmp_path / "unpacked").iterdir()
    assert build(unpacked, tmp_path / "third", 0o002) == expected

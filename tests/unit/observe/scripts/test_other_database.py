"""A member that starts or stops has no database open, and must not look as if its database had been replaced."""

from __future__ import annotations

import subprocess
import sys
from typing import TYPE_CHECKING

from nornir_etcd.util.shell_scripts import load_scripts, shell_call

if TYPE_CHECKING:
    from pathlib import Path


def has_other_database(pid: int, path: Path) -> bool:
    unused = dict.fromkeys(("unit", "is_service", "manifest", "observed", "guard"), "")
    functions = load_scripts("deployment/runtimes/identity.sh", "observe/scripts/start.sh", **unused)
    script = f"{functions}\n{shell_call('has_other_database', str(pid), str(path))}"
    return subprocess.run(["/bin/sh", "-c", script], timeout=30, check=False).returncode == 0  # noqa: S603 - our script


def test_only_the_lock_on_another_file_counts(tmp_path: Path) -> None:
    database = tmp_path / "db"
    database.touch()
    script = "input(); file = open('db', 'r+'); import fcntl; fcntl.flock(file, fcntl.LOCK_EX); input('.')"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    with subprocess.Popen([sys.executable, "-S", "-c", script], cwd=tmp_path, **pipes) as member:  # noqa: S603 - ours
        assert not has_other_database(member.pid, database)
        member.stdin.write(b"\n")
        assert member.stdout.read(1) == b"."
        assert not has_other_database(member.pid, database)
        database.rename(tmp_path / "moved")
        database.touch()
        assert has_other_database(member.pid, database)
        member.stdin.write(b"\n")

"""Silent commands renew a deadline for progress while they advance, and only then."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import CommandTimeout
from nornir_etcd.ssh.deadline import ProgressDeadline
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from conftest import Server
    from nornir.core.configuration import Config

    from nornir_etcd.ssh.result import CompletedScript

    Run = Callable[[str], CompletedScript]

pytestmark = pytest.mark.contract

LIMIT = ProgressDeadline(3)


@pytest.fixture
def run(sshd: Server, config: Config, tmp_path: Path) -> Iterator[Run]:
    """A function that runs a script with the functions of `recover`, on a member with a database."""
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").write_bytes(b"x" * 100_000)
    parts = ("ssh/failing.sh", "ssh/progress.sh", "apply/data/recovery.sh")
    functions = load_scripts(*parts, work="replay", member=tmp_path / "member", copy=tmp_path / "copy")
    functions += "\nsync() { :; }"  # It would wait for the writes of other tests.
    host = sshd.host()
    yield lambda script: run_script(
        host, config, f"{functions}\n{script}", deadline=LIMIT, purpose="copy", check=False, as_root=False
    )
    host.close_connections()


def test_a_slow_copy_outlives_the_limit(run: Run, tmp_path: Path) -> None:
    copied = run('cp() { for _ in $(seq 10); do dd bs=10000 count=1; sleep 0.6; done <"$2" >"$3"; }; copy_data')
    assert (copied.exit_status, copied.stderr.strip()) == (0, b"")
    assert copied.seconds > LIMIT.seconds
    assert (tmp_path / "copy/member/snap/db").stat().st_size == 100_000


def test_a_stalled_copy_is_ended(run: Run, tmp_path: Path) -> None:
    began = time.monotonic()
    with pytest.raises(CommandTimeout):
        run("cp() { sleep 60; }; copy_data")
    assert time.monotonic() - began < 15
    assert not (tmp_path / "copy").exists()


def test_a_failed_copy_keeps_its_error(run: Run, tmp_path: Path) -> None:
    failed = run("cp() { echo broken >&2; return 1; }; copy_data")
    assert failed.exit_status == 1
    assert failed.stderr.endswith(b"broken\n")
    assert not (tmp_path / "copy").exists()


def test_a_number_that_goes_up_and_down_is_no_progress(run: Run) -> None:
    with pytest.raises(CommandTimeout):
        run("wobble() { echo $(($(date +%s) % 2)); }; with_progress wobble sleep 20")


def test_quick_work_does_not_wait_for_its_watcher(run: Run) -> None:
    assert min(run("with_progress flushed sleep 0.05").seconds for _ in range(3)) < 1
    assert int(run("flushed").stdout) <= 0

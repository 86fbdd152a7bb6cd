"""What the threads of an observation share, and for how long."""

import os
import threading
from contextlib import suppress
from pathlib import Path

import paramiko
import pytest

from nornir_etcd.exceptions import HostKeyChanged
from nornir_etcd.ssh.known_hosts import HostKeyCheck
from nornir_etcd.util.memo import remembered, remembering
from nornir_etcd.util.threads import ThreadPool


@pytest.mark.costly
def test_threads_of_a_block_share_one_call_even_if_they_ask_at_once() -> None:
    calls = []
    together = threading.Barrier(2)

    @remembered
    def read(name: str) -> str:
        calls.append(name)
        with suppress(threading.BrokenBarrierError):
            together.wait(0.2)  # a second call would arrive now
        return name.upper()

    with remembering(), ThreadPool(4) as pool:
        assert list(pool.map(read, "aaab")) == list("AAAB")
    assert sorted(calls) == ["a", "b"]


def test_a_changed_file_is_seen_after_the_block_and_in_the_next_one(tmp_path: Path) -> None:
    size = remembered(os.path.getsize)
    path = tmp_path / "ca.pem"
    path.write_text("a")
    with remembering():
        assert size(path) == 1
        path.write_text("ab")
        assert size(path) == 1
    assert size(path) == 2
    with remembering():
        assert size(path) == 2


def test_an_error_is_not_kept(tmp_path: Path) -> None:
    size = remembered(os.path.getsize)
    with remembering():
        with pytest.raises(FileNotFoundError):
            size(tmp_path / "ca.pem")
        (tmp_path / "ca.pem").touch()
        assert size(tmp_path / "ca.pem") == 0


def test_a_host_key_that_was_just_accepted_may_not_change_within_the_block(tmp_path: Path) -> None:
    check = HostKeyCheck(tmp_path / "known_hosts", is_strict=False, adds_keys=True)
    with remembering():
        check.missing_host_key(None, "node-1", paramiko.ECDSAKey.generate())
        with pytest.raises(HostKeyChanged):
            check.missing_host_key(None, "node-1", paramiko.ECDSAKey.generate())

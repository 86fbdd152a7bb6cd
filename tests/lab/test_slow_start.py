"""A silent member gets more time while it receives a database, and for a large one."""

import threading
import time
from pathlib import Path

import pytest

from nornir_etcd import clusters_in
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.lab import Lab
from nornir_etcd.tasks import await_member
from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

SNAP = "/var/lib/etcd/member/snap"
RECEIVING = f"cd {SNAP}; for _ in $(seq 22); do echo >>tmp123; sleep 1; done"
READING = f"truncate -s 500M {SNAP}/db; sleep 22"


def test_only_a_member_with_work_outlives_the_limit(
    fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    workspace.inventory(data={"etcd_health_timeout": 12})
    monkeypatch.chdir(workspace.directory)
    pid = int(fresh_lab.run("node-1", "pgrep -x etcd").stdout)
    with workspace.nornir() as nr:
        (cluster,), _ = clusters_in(nr.inventory)

        def wait() -> BaseException | None:
            return nr.filter(name="node-1").run(await_member, cluster=cluster, on_failed=True)["node-1"][0].exception

        fresh_lab.run("node-1", f"kill -STOP {pid}")
        began = time.monotonic()
        assert isinstance(wait(), StepFailed)
        assert time.monotonic() - began < 40
        for work in (RECEIVING, READING):
            fresh_lab.run("node-1", f"kill -STOP {pid}")
            working = threading.Thread(target=fresh_lab.run, args=("node-1", f"{work}; kill -CONT {pid}"))
            working.start()
            error = wait()
            working.join()
            assert error is None

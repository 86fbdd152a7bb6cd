"""Three clusters of one member, changed as a fleet: by Dask's workers, by processes, and with a canary."""

from __future__ import annotations

import json
import time
from typing import TYPE_CHECKING

import pytest

from tests.dask_cluster import dask_cluster
from tests.lab.workspace import MANIFEST, PROGRAM, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

HOSTS = {f"node-{number}": {"deploy_name": f"c{number}", "site": "east"} for number in (1, 2, 3)}
LOCK = "/run/nornir-etcd/lock"


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(hosts=HOSTS)
    return made


def outcomes(report: dict) -> list[str]:
    return [cluster["outcome"] for cluster in report["clusters"]]


def test_the_clusters_of_a_worker_that_is_killed_are_planned_again_by_the_other(
    workspace: Workspace, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = workspace.lab
    folder = workspace.directory
    workspace.inventory(hosts=HOSTS | {"node-1": HOSTS["node-1"] | {"etcd_via": "ssh"}})  # workers open tunnels too
    (kubelet,) = lab.run("node-1", "grep -lx kubelet /proc/[0-9]*/comm | cut -d/ -f3").stdout.split()[:1]
    with dask_cluster(folder / "dask", [(folder, "east")] * 2) as dask:
        for name, value in dask.env.items():
            monkeypatch.setenv(name, value)
        lab.run("node-1", f"kill -STOP {kubelet}")  # so its worker waits for the container
        try:
            process = workspace.start("deploy", "--dask", dask.address, "--output", "report.json")
            lab.run("node-1", f"until [ -f {MANIFEST} ]; do sleep 0.1; done", timeout=120)
            holder = lab.run("node-1", f"cat {LOCK}").stdout
            (lost,) = [worker for worker in dask.workers if worker.pid == json.loads(holder)["pid"]]
            lost.kill()
            # The member starts only after the other worker has found it silent, and has taken the lock.
            (other,) = [worker for worker in dask.workers if worker is not lost]
            lab.run("node-1", f"until grep -q '\"pid\": {other.pid}\\b' {LOCK}; do sleep 0.1; done", timeout=120)
        finally:
            lab.run("node-1", f"kill -CONT {kubelet}")
        run = workspace.finish(process)
        assert run.code == 0, run.out + run.err
        assert all(cluster["members"][0]["healthy"] for cluster in run.report["clusters"])
        assert not {"make-ca", "start-member"} & {step["action"] for step in run.cluster_named("c1")["plan"]}
        assert outcomes(workspace.deploy("--dask", dask.address).report) == ["unchanged"] * 3


def test_a_bad_canary_stops_the_others_and_a_worker_waits_for_a_lock_that_is_left(workspace: Workspace) -> None:
    lab = workspace.lab
    workspace.inventory(hosts=HOSTS | {"node-1": HOSTS["node-1"] | {"registry_project": "nowhere"}})
    stopped = workspace.deploy("--canary", "1", code=3)
    assert outcomes(stopped.report) == ["refused", "skipped", "skipped"]
    assert "2 clusters not started" in stopped.out
    assert lab.run("node-2", "ls /etc/kubernetes/manifests").stdout == ""

    workspace.inventory(hosts=HOSTS)
    lock = f"mkdir -p -m 700 /run/nornir-etcd; exec 9<>{LOCK}; flock 9"
    lab.run("node-2", f"{lock}; timeout 200 sh -c 'until rm /root/free; do sleep 0.2; done' >/dev/null 2>&1 &")
    try:
        process = workspace.launch(
            str(PROGRAM), "deploy", "--canary", "1", "--processes", "2", "--output", "report.json"
        )
        log = workspace.directory / "nornir.log"
        end = time.monotonic() + 120
        while log.read_text().count("deploy c2: planned") < 2:
            assert time.monotonic() < end
            time.sleep(0.2)
    finally:
        lab.run("node-2", "touch /root/free")
    run = workspace.finish(process)
    assert (run.code, outcomes(run.report)) == (0, ["changed"] * 3), run.out + run.err

"""The log of a member that refuses to start, read only if it is needed."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
from nornir import InitNornir

from nornir_etcd import clusters_in
from nornir_etcd.apply.deployment.await_member import await_container
from nornir_etcd.etcd.log import find_damage
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.cluster import observe
from nornir_etcd.observe.containers import observe_crash_logs
from nornir_etcd.plan.member_data import data_to_replace
from tests.faults.faults import wait_for
from tests.lab.workspace import MANIFEST, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

FLIP = """\
wal=$(echo /var/lib/etcd/member/wal/*.wal)
printf '\\377\\377\\377\\377' | dd of="$wal" bs=1 seek=140 conv=notrunc 2>/dev/null
"""
CRASHED = 30.0
"""Seconds in which the kubelet has started the member with damaged data, and it has ended."""
TWO_RESTARTS = 35.0
"""Seconds. A kubelet waits for 10 s before the second restart, and for 20 s before the third."""


def test_a_member_whose_wal_is_damaged_is_found_by_its_log(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    nr = InitNornir(config_file=str(tmp_path / "config.yaml"), logging={"enabled": False})
    (cluster,), _ = clusters_in(nr.inventory)

    def evidence() -> dict[str, str]:
        observation = observe(nr, cluster)
        logs = observe_crash_logs(nr, cluster, observation)
        assert set(logs) <= {"node-3"}
        return data_to_replace(cluster_state(cluster, replace(observation, crash_logs=logs)))

    try:
        assert observe_crash_logs(nr, cluster, observe(nr, cluster)) == {}
        fresh_lab.run("node-3", f"mv {MANIFEST} /root/etcd.yaml")
        workspace.await_stop("node-3")
        fresh_lab.run("node-3", f"{FLIP}touch /root/etcd.yaml; mv /root/etcd.yaml {MANIFEST}")
        wait_for(evidence, "the damage is found", CRASHED)
        until = time.monotonic() + TWO_RESTARTS
        while time.monotonic() < until:  # At some of these moments, the member is between a restart and its next crash.
            assert evidence() == {"node-3": Mentions("damaged", "WAL", "checksum")}
        # The kubelet has created the next container, which has no log yet.
        observation = observe(nr, cluster)
        host = observation.hosts["node-3"]
        exited = next(container for container in host.containers if container.condition == "exited")
        created = replace(exited, id="0" * 64, state="CONTAINER_CREATED", attempt=exited.attempt + 1)
        observation.hosts["node-3"] = replace(host, containers=(created, exited))
        assert find_damage(observe_crash_logs(nr, cluster, observation)["node-3"]).text == Mentions("WAL", "checksum")
    finally:
        nr.close_connections()


def test_a_member_that_no_kubelet_starts_is_not_blamed_on_its_image(fresh_lab: Lab, tmp_path: Path) -> None:
    Workspace(fresh_lab, tmp_path).inventory()
    nr = InitNornir(config_file=str(tmp_path / "config.yaml"), logging={"enabled": False})
    (cluster,), _ = clusters_in(nr.inventory, {"etcd_start_timeout": "1"})

    def wait(task: Task) -> None:
        await_container(task, cluster.member(task.host.name), [])

    try:
        fresh_lab.run("node-1", "pkill -KILL -x kubelet")
        ended = nr.run(task=wait)
    finally:
        nr.close_connections(on_failed=True)
        # Without its kubelet the host serves no further test: it is switched on anew for the next.
        fresh_lab.kill("node-1")
    said = {name: str(result[0].exception) for name, result in ended.items()}
    assert said["node-1"] == Mentions("no kubelet", "systemctl status kubelet")
    assert said["node-2"] == Mentions("kubelet's log", "not pulled")

"""What keeps a plan from being carried out is reported once, by the check that knows the cause."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.engine.preflight import run_preflight
from nornir_etcd.model.observation import Kubelet
from nornir_etcd.unknown import Unknown
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, deployed
from tests.unit.commands import DEPLOY, desired_by, plan_of

DEAF = Unknown("Cannot connect to the Docker daemon")


@pytest.mark.parametrize("named", [True, False])
def test_a_runtime_that_is_not_the_kubelets_is_reported_once_per_host(named: bool) -> None:
    world = deployed()
    world.want(etcd_snapshot_count=5000)
    seen = world.observe()
    endpoint = "unix:///run/containerd/containerd.sock" if named else ""
    kubelet = Kubelet(1, "same", "", "/etc/kubernetes/manifests", endpoint)
    for name, host in seen.hosts.items():
        around = world.nodes[name].host_details({})._replace(runtime=DEAF, kubelets=(kubelet,))
        seen.hosts[name] = replace(host, containers=DEAF, images=DEAF, host_details=around)
    members = tuple(
        replace(one, settings=one.settings.model_copy(update={"container_runtime": "docker"}))
        for one in world.cluster.members
    )
    desired = desired_by(DEPLOY, replace(world.cluster, members=members), world.expected, world.names, NOW)
    refused, _ = run_preflight(DEPLOY.preflight, desired, seen, plan_of(DEPLOY, desired, seen, world.store))
    assert [line.partition(":")[0] for line in as_lines(refused.refusals)] == ["master-1", "master-2", "master-3"]
    assert all("(preflight.runtime)" in line for line in as_lines(refused.refusals))
    assert all(("set container_runtime" in line) is named for line in as_lines(refused.refusals))

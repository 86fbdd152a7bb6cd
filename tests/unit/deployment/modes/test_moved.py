"""A member that returns to a static Pod keeps its data, whatever its container calls the folder."""

from __future__ import annotations

import pytest

from nornir_etcd.deployment.files import unit
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.host_paths import host_flags
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_definitions import in_expected_deploy_mode
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.settings import HostVariables

POD = """\
kind: Pod
spec:
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.5.24-0
    command:
    - etcd
    - --data-dir=/var/lib/etcd
    - --listen-metrics-urls=http://127.0.0.1:2381
    volumeMounts: [{name: data, mountPath: /var/lib/etcd}]
  volumes: [{name: data, hostPath: {path: FOLDER}}]
"""
UNIT = "/etc/systemd/system/etcd.service"


@pytest.mark.parametrize(("former", "container"), [("/data/etcd", "/var/lib/etcd"), ("/var/lib/etcd", "/data/etcd")])
def test_a_static_pod_gets_the_data_of_the_service(former: str, container: str) -> None:
    data = {"etcd_preset": "kubeadm", "etcd_data_dir": "/data/etcd", "etcd_version": "3.5.24-0"}
    (cluster,), _ = load_clusters([HostVariables("cp1", "192.0.2.1", (("host cp1", data),))])
    member = MemberState.of(cluster.members[0], HostObservation("cp1"))
    program = "/usr/local/bin/etcd"
    service = f"[Service]\nExecStart={program} --data-dir=/data/etcd\n"
    member.host.texts[UNIT] = unit.join_parts({UNIT: service, program: "etcd Version: 3.5.24\n"})
    member.host.texts[member.paths.former] = POD.replace("FOLDER", former)
    new = POD.replace("FOLDER", "/data/etcd").replace("/var/lib/etcd", "/data/etcd")
    text = in_expected_deploy_mode(member, new).definition or ""
    assert (host_flags(text)["data-dir"], command_flags(text)["data-dir"]) == ("/data/etcd", container)

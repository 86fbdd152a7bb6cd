"""A new member of a cluster that others built starts with the text of a sibling, in which only its own words differ."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from nornir_etcd.deployment.files.pod import parse_pod
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.lab.clusters.kubespray import ENVIRONMENT, HOST_UNIT
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.definition import FirstStart, command_flags
from nornir_etcd.model.host_paths import host_flags
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.settings import HostVariables
from tests.unit.deployment.modes.members import SERVICE, SSL
from tests.unit.rendered import expected_text

START = FirstStart("etcd1=https://192.0.2.11:2380,etcd2=https://192.0.2.12:2380", joining=True)
POD = """\
apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://192.0.2.11:2379
  name: etcd
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls=https://192.0.2.11:2379
    - --initial-advertise-peer-urls=https://192.0.2.11:2380
    - --initial-cluster=etcd=https://192.0.2.11:2380
    - --listen-client-urls=https://127.0.0.1:2379,https://192.0.2.11:2379
    - --listen-peer-urls=https://192.0.2.11:2380
    - --name=etcd
    - --snapshot-count=10000
    image: registry.k8s.io/etcd:3.5.24-0
    name: etcd
"""


def joined(data: dict[str, Any], text: str, start: FirstStart | None, *names: str, former: str = "") -> str:
    """Return the text of the second host, if the first one has this text."""
    hosts = [
        HostVariables(name, f"192.0.2.{number}", (("data", data | {"etcd_name": f"etcd{number - 10}"}),))
        for number, name in enumerate(names, 11)
    ]
    (cluster,), _ = load_clusters(hosts)
    first, second = (MemberState.of(member, HostObservation(member.name)) for member in cluster.members)
    first.host.texts[first.paths.definition] = text
    if former:
        second.host.texts[second.paths.former] = former
    return expected_text(second, cluster, templates={}, trusted=None, first_start=start, members=(first, second))


def test_a_pod_differs_in_its_names_addresses_and_start_alone() -> None:
    # A host may be called as the program is: only what is certainly its name changes.
    text = joined({"etcd_preset": "kubeadm"}, POD, START, "etcd", "node2")
    expected = POD.replace("192.0.2.11", "192.0.2.12").replace("--name=etcd", "--name=etcd2")
    expected = expected.replace("etcd=https://192.0.2.12:2380", START.initial_cluster)
    state = "    - --initial-cluster-state=existing\n    image"
    assert text == expected.replace("    image", state)


def test_a_pod_has_the_inventorys_data_directory_and_its_own_certificates() -> None:
    mounts = "    volumeMounts:\n    - {mountPath: /data, name: data}\n    - {mountPath: /tls, name: tls}\n"
    volumes = "  volumes:\n  - {hostPath: {path: /ssd/etcd}, name: data}\n  - {hostPath: {path: /etc/tls}, name: tls}\n"
    pod = POD.replace("--snapshot-count=10000", "--data-dir=/data\n    - --cert-file=/tls/node1.crt") + mounts + volumes
    data = {
        "etcd_preset": "kubeadm",
        "etcd_data_dir": "{{ {'node1': '/ssd/etcd', 'node2': '/nvme/etcd'}[inventory_hostname] }}",
        "etcd_server_certificate": "/etc/tls/{{ inventory_hostname }}.crt",
        "etcd_server_key": "/etc/tls/{{ inventory_hostname }}.key",
    }
    text = joined(data, pod, START, "node1", "node2")
    assert {name: host_flags(text)[name] for name in ("data-dir", "cert-file")} == {
        "data-dir": "/nvme/etcd",
        "cert-file": "/etc/tls/node2.crt",
    }
    assert command_flags(text)["data-dir"] == "/data"
    former = text.replace("/nvme/etcd", "/hdd/etcd")
    assert host_flags(joined(data, pod, START, "node1", "node2", former=former))["data-dir"] == "/nvme/etcd"


def test_a_service_differs_in_its_names_addresses_paths_and_start_alone() -> None:
    def parts(host: str, address: str, name: str, peers: str) -> str:
        values = {"service": "etcd", "port": 2379, "peer_port": 2380, "token": "k8s_etcd", "pki": SSL, "extra": ""}
        environment = ENVIRONMENT.format(host=host, address=address, name=name, peers=peers, state="existing", **values)
        unit = "/etc/systemd/system/etcd.service"
        program = "### /usr/local/bin/etcd\netcd Version: 3.5.16\n"
        return f"### {unit}\n{HOST_UNIT.format(service='etcd')}### /etc/etcd.env\n{environment}{program}"

    found = parts("node1", "192.0.2.11", "etcd1", "etcd1=https://192.0.2.11:2380")
    expected = parts("node2", "192.0.2.12", "etcd2", START.initial_cluster)
    assert joined(SERVICE, found, START, "node1", "node2") == expected


def test_a_member_that_comes_back_gets_its_own_text_again() -> None:
    own = POD.replace("192.0.2.11", "192.0.2.12").replace("count=10000", "count=5000")
    text = joined({"etcd_preset": "kubeadm"}, POD, START, "node1", "node2", former=own)
    assert command_flags(text)["snapshot-count"] == "5000"
    text = joined({"etcd_preset": "kubeadm"}, POD, START, "node1", "node2", former=POD)
    assert command_flags(text)["snapshot-count"] == "10000"


def test_a_pod_with_a_configuration_file_is_no_model_for_a_new_member() -> None:
    pod = POD.replace("--snapshot-count=10000", "--config-file=/etc/etcd.yaml")
    with pytest.raises(InventoryError, match=r"^node2: .*copied.*node1.*/etc/etcd.yaml"):
        joined({"etcd_preset": "kubeadm"}, pod, None, "node1", "node2")


def test_a_learner_gets_a_startup_probe_that_it_can_pass() -> None:
    """A learner is not ready for as long as it is one, and the kubelet restarts what does not pass in 4 minutes."""
    manifest = (Path(__file__).parents[3] / "data/kubeadm/etcd.yaml").read_text(encoding="utf-8")
    before, after = (
        parse_pod(text)["spec"]["containers"][0]
        for text in (manifest, joined({"etcd_preset": "kubeadm"}, manifest, None, "node1", "node2"))
    )
    paths = [
        [one[kind]["httpGet"]["path"] for kind in ("startupProbe", "livenessProbe", "readinessProbe")]
        for one in (before, after)
    ]
    assert paths == [["/readyz", "/livez", "/readyz"], ["/livez", "/livez", "/readyz"]]

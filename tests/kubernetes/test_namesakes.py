"""A real control plane beside other etcds and API servers."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.provision import ETCD_IMAGE, PAUSE_IMAGE
from tests.lab.every_command import change_everything, results_without_change
from tests.lab.namesakes import FOLDER, forget_use, namesakes, start, start_hidden_etcd
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    from nornir_etcd.lab.node import Node
    from tests.kubernetes.plane import Plane

pytestmark = pytest.mark.lab


def start_hidden_apiserver(node: Node, etcd: int) -> None:
    """Start a real API server as root, in the network of an etcd."""
    node.write(
        f"{FOLDER}/real/bin/kube-apiserver", (kubernetes_programs().folder / "kube-apiserver").read_bytes(), 0o755
    )
    node.run(f"cd {FOLDER}/real && openssl genrsa -out key.pem 2048")
    flags = (
        "--etcd-servers=http://127.0.0.1:2379 --etcd-prefix=/other --cert-dir=real --advertise-address=192.0.2.1 "
        "--service-account-issuer=other --service-account-key-file=real/key.pem "
        "--service-account-signing-key-file=real/key.pem"
    )
    start(node, f"nsenter --target={etcd} --net real/bin/kube-apiserver {flags}")
    node.run(f"until grep -q 'Serving securely' {FOLDER}/log; do sleep 0.5; done", timeout=120)
    forget_use(node)


def create_pod(plane: Plane, host: str) -> None:
    """Create a Pod in kube-system with the containers `etcd`, as Cilium has one, and `kube-apiserver`."""
    urls = ["--listen-client-urls=http://127.0.0.1:3379", "--advertise-client-urls=http://127.0.0.1:3379"]
    command = ["etcd", "--data-dir=/data", "--listen-peer-urls=http://127.0.0.1:3380", *urls]
    containers = [
        {"name": "etcd", "image": f"{ETCD_IMAGE}:{plane.release}", "command": command},
        {"name": "kube-apiserver", "image": PAUSE_IMAGE},
    ]
    metadata = {"name": host, "namespace": "kube-system", "annotations": {"kubernetes.io/config.source": "file"}}
    spec = {"nodeName": host, "hostNetwork": True, "containers": containers}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    plane.lab.node("node-1").write("/root/pod.json", json.dumps(pod))
    plane.kubectl("create --filename /root/pod.json")
    plane.kubectl(f"wait --namespace kube-system --for=condition=Ready --timeout=180s pod/{host}")


def test_every_command_gives_the_same_result_beside_other_etcds_and_api_servers(plane: Plane) -> None:
    plane.build()
    plane.adopt()
    plane.kubectl("create secret generic mistake --from-literal=password=kept")
    plane.run("backup", "create")
    without = results_without_change(plane.workspace, plane.next_release)
    with namesakes(plane.lab):
        first = plane.lab.node("node-1")
        start_hidden_apiserver(first, start_hidden_etcd(first, plane.directory))
        create_pod(plane, "node-1")
        assert results_without_change(plane.workspace, plane.next_release) == without
        plane.kubectl("delete secret mistake")
        for ending in (("--dry-run",), ("--confirm", "etcd")):
            plane.run("undelete", "secret/mistake", "--namespace", "default", "--via", "node-1", *ending)
        assert plane.kubectl("get secret mistake --output jsonpath={.data.password}") == "a2VwdA=="
        plane.run("apiservers", "--update-kubeadm-config")
        change_everything(plane.workspace, plane.next_release, without)

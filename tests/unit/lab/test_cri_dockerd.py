"""The lab's cri-dockerd names, labels and limits as the real one does."""

from __future__ import annotations

import json
import socketserver
import threading
from http.server import BaseHTTPRequestHandler
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.lab.host import cri_dockerd, docker_conversion
from nornir_etcd.lab.host.cri_client import RuntimeCallError
from nornir_etcd.lab.host.static_pod import HostPod, container_config, parse_pod, sandbox_config

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

MANIFEST = """
apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system, labels: {component: etcd}}
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  securityContext: {seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: etcd
    image: registry.example/etcd:1
    command: [etcd, --data-dir=/var/lib/etcd]
    env: [{name: A, value: b}]
    securityContext: {capabilities: {drop: [ALL]}, allowPrivilegeEscalation: false, runAsUser: 5, runAsGroup: 6}
    volumeMounts: [{name: data, mountPath: /var/lib/etcd}, {name: certs, mountPath: /certs, readOnly: true}]
  volumes:
  - {name: data, hostPath: {path: /data}}
  - {name: certs, hostPath: {path: /pki}}
"""


@pytest.fixture
def pod() -> HostPod:
    return parse_pod(MANIFEST, "/etc/kubernetes/manifests/etcd.yaml", "node-1", "2026-11-26T00:00:00Z")


def bodies(pod: HostPod) -> tuple[dict[str, Any], dict[str, Any]]:
    sandbox = sandbox_config(pod, 2, "/lab/node-1")
    container = container_config(pod, 3, "sha256:1")
    return (
        docker_conversion.sandbox_body(sandbox, "pause:1"),
        docker_conversion.container_body("0123", sandbox, container),
    )


def test_names_are_a_kubelets(pod: HostPod) -> None:
    sandbox = sandbox_config(pod, 2, "/")["metadata"]
    container = container_config(pod, 3, "sha256:1")["metadata"]
    assert docker_conversion.container_name(sandbox, container) == f"k8s_etcd_etcd-node-1_kube-system_{pod.uid}_3"


def test_labels_hold_the_kubelets_labels_and_annotations_and_are_read_again(pod: HostPod) -> None:
    sandbox, container = bodies(pod)
    assert sandbox["Labels"]["io.kubernetes.docker.type"] == "podsandbox"
    assert sandbox["Labels"]["component"] == "etcd"
    labels = container["Labels"]
    assert labels["io.kubernetes.container.name"] == "etcd"
    assert labels["io.kubernetes.pod.name"] == "etcd-node-1"
    assert labels["io.kubernetes.sandbox.id"] == "0123"
    assert labels["annotation.io.kubernetes.container.restartCount"] == "3"
    name = f"/k8s_etcd_etcd-node-1_kube-system_{pod.uid}_3"
    entry = {"Id": "4567", "Names": [name], "Image": "sha256:1", "ImageID": "sha256:1", "Created": 7}
    found = docker_conversion.read_container(entry | {"Status": "Up 2 minutes (Paused)", "Labels": labels})
    assert found["metadata"] == {"name": "etcd", "attempt": 3}
    assert (found["podSandboxId"], found["state"], found["createdAt"]) == ("0123", "CONTAINER_RUNNING", "7000000000")
    assert found["labels"] == {
        "io.kubernetes.container.name": "etcd",
        "io.kubernetes.pod.name": "etcd-node-1",
        "io.kubernetes.pod.namespace": "kube-system",
        "io.kubernetes.pod.uid": pod.uid,
    }
    assert found["annotations"]["io.kubernetes.container.restartCount"] == "3"
    dead = docker_conversion.read_container(entry | {"Status": "Dead", "Labels": labels})
    assert dead["state"] == "CONTAINER_UNKNOWN"


def test_a_container_gets_what_the_manifest_specifies(pod: HostPod) -> None:
    sandbox, container = bodies(pod)
    host = container["HostConfig"]
    assert (container["Entrypoint"], container["Cmd"]) == (["etcd", "--data-dir=/var/lib/etcd"], None)
    assert (container["Env"], container["User"], container["Image"]) == (["A=b"], "5:6", "sha256:1")
    assert host["Binds"][:2] == ["/data:/var/lib/etcd", "/pki:/certs:ro"]
    assert (host["NetworkMode"], host["IpcMode"]) == ("container:0123", "container:0123")
    assert sandbox["HostConfig"]["NetworkMode"] == "host"
    assert host["CgroupParent"] == sandbox["HostConfig"]["CgroupParent"] == "/lab/node-1"
    assert host["CapDrop"] == ["ALL"]
    assert host["SecurityOpt"] == ["no-new-privileges"], "RuntimeDefault is Docker's own profile"


def test_a_docker_that_does_not_run_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cri_dockerd, "DOCKER_SOCKET", str(tmp_path / "nosuch.sock"))
    with pytest.raises(RuntimeCallError, match="Cannot connect to the Docker daemon"):
        cri_dockerd.call_docker("pause:1", "Version", {}, 5)


class Dockerd(BaseHTTPRequestHandler):
    """Answers two paths of Docker's API, and 404 to the rest."""

    def do_GET(self) -> None:
        answers = {
            "/v1.41/version?": {"Version": "20.10"},
            "/v1.41/images/json?": [],
            "/v1.41/containers/dead/json?": {"State": {"FinishedAt": "2026-11-22T11:33:59.972323085Z"}},
            "/v1.41/containers/new/json?": {"State": {"FinishedAt": "0001-01-01T00:00:00Z"}},
        }
        found = self.path in answers
        body = json.dumps(answers.get(self.path, {"message": "No such thing"})).encode()
        self.send_response(200 if found else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass

    def address_string(self) -> str:
        return "unix"


@pytest.fixture
def dockerd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    path = str(tmp_path / "docker.sock")
    monkeypatch.setattr(cri_dockerd, "DOCKER_SOCKET", path)
    with socketserver.ThreadingUnixStreamServer(path, Dockerd) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield
        server.shutdown()


@pytest.mark.costly
@pytest.mark.usefixtures("dockerd")
def test_calls_of_the_cri_are_answered_from_dockers_api() -> None:
    assert cri_dockerd.call_docker("pause:1", "Version", {}, 5)["runtimeVersion"] == "20.10"
    assert cri_dockerd.call_docker("pause:1", "ListImages", {}, 5) == {"images": []}
    for container, finished in (("dead", 1795347239 * 10**9), ("new", 0)):
        found = cri_dockerd.call_docker("pause:1", "ContainerStatus", {"containerId": container}, 5)["status"][
            "finishedAt"
        ]
        assert max(0, int(found)) == finished
    assert cri_dockerd.call_docker("pause:1", "ImageStatus", {"image": {"image": "nosuch:1"}}, 5) == {"image": None}
    with pytest.raises(RuntimeCallError, match="code = NotFound desc = Error response from daemon: No such thing"):
        cri_dockerd.call_docker("pause:1", "ContainerStatus", {"containerId": "1"}, 5)
    with pytest.raises(RuntimeCallError, match="Attach not implemented"):
        cri_dockerd.call_docker("pause:1", "Attach", {}, 5)

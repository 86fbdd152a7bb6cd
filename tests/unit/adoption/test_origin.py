"""Who built a cluster is recognised from what one host shows, and what cannot be taken over gets another command."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.adoption.host_facts import (
    APISERVER,
    KUBELET,
    POD,
    UNIT,
    HostFacts,
    parse_facts,
    parse_rows,
)
from nornir_etcd.adoption.origin import recognise_origin, starting_file, version_and_image
from nornir_etcd.adoption.platforms import PLATFORMS
from nornir_etcd.deployment.modes.static_pod import TRUSTED_CA
from nornir_etcd.exceptions import InventoryError
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Mapping

LISTEN = "--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379"
MUTUAL = "--trusted-ca-file=/ca.pem --listen-peer-urls=https://10.0.0.1:2380 --peer-trusted-ca-file=/ca.pem"
MUTUAL += " --peer-cert-file=/peer.pem"
ANNOTATION = "kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.1:2379"


def pod(certificate: str, annotation: str = "a: b") -> str:
    return f"""
apiVersion: v1
kind: Pod
metadata:
  annotations:
    {annotation}
spec:
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.6.8-0
    command: [etcd, --name=node-1, "{LISTEN}", --cert-file={certificate}]
"""


def host(
    command: str = "",
    environment: str = "",
    texts: Mapping[str, str] | None = None,
    places: str = "",
    services: Mapping[str, str] | None = None,
    **facts: str,
) -> HostFacts:
    """Return a host as its script shows it: a process of etcd, files, and places that exist."""
    printed = [("fact", name, value) for name, value in {"hostname": "node-1", "addresses": "10.0.0.1"}.items()]
    printed += [("text", path, text) for path, text in (texts or {}).items()]
    printed += [("place", place, "") for place in places.split()]
    if "docker" in facts:
        printed.append(("fact", "docker", facts.pop("docker")))
    printed += [("service", path, text) for path, text in (services or {}).items()]
    if command:
        shown = ["process 7", "program etcd", *(f"word {word}" for word in command.split())]
        shown += [f"variable {line}" for line in environment.splitlines()]
        if not facts.get("unit") and (texts or services):
            shown.append("own 1 1 0:50 / / rw - overlay overlay rw")
        printed.append(("process", "7", "\n".join(shown) + "\n"))
        printed += [(kind, "7", value) for kind, value in facts.items()]
        if unit := facts.get("unit"):
            printed.insert(0, ("service", unit, f"### {unit}\n[Service]\nExecStart={command}\n"))
    lines = (f"{kind} {name} {base64.b64encode(value.encode()).decode()}\n" for kind, name, value in printed)
    return parse_facts(parse_rows("".join(lines).encode()))


def of_a_pod(certificate: str, annotation: str = "a: b") -> HostFacts:
    command = f"etcd --name=node-1 {LISTEN} {MUTUAL} --cert-file={certificate}"
    return host(command, texts={POD: pod(certificate, annotation)})


KUBESPRAY = (
    "ETCD_NAME=etcd1\nETCD_LISTEN_CLIENT_URLS=https://10.0.0.1:2379,https://127.0.0.1:2379\n"
    "ETCD_CERT_FILE=/etc/ssl/etcd/ssl/member-node1.pem\n"
)
IN_DOCKER = {UNIT: f"### {UNIT}\n[Service]\nExecStart=/opt/etcd\n### /opt/etcd\ndocker run -v /etc/ssl:/etc/ssl etcd\n"}
GUIDE = f"/usr/local/bin/etcd {LISTEN} {MUTUAL} --cert-file=/etc/kubernetes/pki/etcd/etcd.pem"
OURS = {UNIT: f"### {UNIT}\n[Service]\nExecStart={GUIDE}\n[X-nornir-etcd]\nTrustedCA=ab\n"}
BY_HAND = "hand, or by another tool"


@pytest.mark.parametrize(
    ("found", "builder", "preset", "mode"),
    [
        (of_a_pod("/etc/kubernetes/pki/etcd/server.crt", ANNOTATION), "kubeadm", "kubeadm", "manifest"),
        (of_a_pod("/etc/kubernetes/ssl/etcd/server.crt", ANNOTATION), "kubespray with kubeadm", "kubeadm", "manifest"),
        (of_a_pod("/etc/kubernetes/pki/etcd.pem"), "the Ansible role etcd", "found", "manifest"),
        (of_a_pod("/etc/kubernetes/pki/etcd/etcd.pem", f"{TRUSTED_CA}: ab"), "nornir-etcd", "cfssl", "manifest"),
        (host(GUIDE, unit=UNIT, services=OURS), "nornir-etcd", "cfssl", "systemd"),
        (host(GUIDE, unit=UNIT), BY_HAND, "found", "systemd"),
        (host(GUIDE), BY_HAND, "found", "process"),
        (host(GUIDE, texts={UNIT: "left from before"}), BY_HAND, "found", "process"),
        (host(GUIDE, unit="/lib/systemd/system/supervisor.service"), BY_HAND, "found", "process"),
        (host(GUIDE, unit="/run/systemd/transient/etcd.service"), BY_HAND, "found", "process"),
        (of_a_pod("/srv/tls.crt"), "hand, or by another tool", "found", "manifest"),
        (host("/usr/local/bin/etcd", KUBESPRAY, unit=UNIT), "kubespray (host)", "found", "systemd"),
        (
            host("/usr/local/bin/etcd", KUBESPRAY, services=IN_DOCKER, docker="etcd1 quay.io/coreos/etcd:v3.5.16"),
            "kubespray (docker)",
            "found",
            "docker",
        ),
        (
            host(f"/usr/bin/etcd --cert-file /srv/tls.crt {LISTEN}", unit="/lib/systemd/system/etcd.service"),
            "hand, or by another tool",
            "found",
            "systemd",
        ),
    ],
)
def test_the_builder_is_recognised(found: HostFacts, builder: str, preset: str, mode: str) -> None:
    origin = recognise_origin("node-1", found)
    assert (origin.builder, origin.preset, origin.mode) == (builder, preset, mode)
    assert origin.evidence


RKE2 = host(
    f"etcd {LISTEN} --data-dir=/var/lib/rancher/rke2/server/db/etcd --cert-file=/var/lib/rancher/rke2/server/tls/a.crt"
)
API = """
kind: Pod
spec:
  containers:
  - name: kube-apiserver
    command: [kube-apiserver, "--etcd-servers=https://10.0.0.8:2379"]
"""


@pytest.mark.parametrize(
    ("found", "told"),
    [
        *((host(places=one.place), Mentions(one.name, one.remedy)) for one in PLATFORMS),
        (RKE2, Mentions("RKE2", "`rke2 etcd-snapshot`")),
        (host(texts={POD: "x"}), Mentions("etcd", "stopped")),
        (host(texts={APISERVER: API}), Mentions("API server", "https://10.0.0.8:2379")),
        (
            host(texts={KUBELET: "    server: https://10.0.0.9:6443\n"}),
            Mentions("worker", "10.0.0.9:6443"),
        ),
        (host(places="/etc/haproxy/haproxy.cfg"), Mentions("load balancer")),
        (host(), Mentions("no etcd", "pass")),
        (
            host("etcd --listen-client-urls=https://10.0.0.1:2383", unit=UNIT),
            Mentions("no etcd", "pass"),
        ),
    ],
)
def test_what_cannot_be_taken_over_gets_the_command_to_use(found: HostFacts, told: Mentions) -> None:
    with pytest.raises(InventoryError) as error:
        recognise_origin("node-1", found)
    assert str(error.value).startswith("node-1: ")
    assert str(error.value) == told
    assert "\n" not in str(error.value)


@pytest.mark.parametrize("certificates", ["/etc/kubernetes/pki/etcd", "/etc/kubernetes/tls/etcd"])
def test_paths_that_only_resemble_those_of_a_distribution_are_adopted(certificates: str) -> None:
    command = f"etcd {LISTEN} --data-dir=/etc/kubernetes/etcd --trusted-ca-file={certificates}/ca.crt"
    assert recognise_origin("node-1", host(command)).mode == "process"


def test_the_command_for_k3s_has_its_own_address_and_quoted_paths() -> None:
    config = """
data-dir: /my data/server/db/etcd
advertise-client-urls: https://[fd00::1]:2379
client-transport-security:
  cert-file: /my data/server/tls/etcd/server-client.crt
  trusted-ca-file: /my data/server/tls/etcd/server-ca.crt
"""
    with pytest.raises(InventoryError) as error:
        recognise_origin("node-1", parse_facts({"fact": {"k3s": config.encode()}}))
    assert str(error.value) == Mentions("k3s", "'https://[fd00::1]:2379'", "'/my data/server/tls/etcd/client.key'")


def test_files_that_another_distribution_has_left_do_not_hide_the_etcd_that_runs() -> None:
    command = f"etcd --name=node-1 {LISTEN} --cert-file=/etc/kubernetes/pki/etcd/server.crt"
    texts = {POD: pod("/etc/kubernetes/pki/etcd/server.crt", ANNOTATION)}
    assert (
        recognise_origin("node-1", host(command, texts=texts, places="/var/lib/rancher/k3s/server")).builder
        == "kubeadm"
    )


def test_the_version_is_that_of_what_starts_etcd() -> None:
    assert version_and_image(of_a_pod("/a.crt")) == ("3.6.8-0", "registry.k8s.io/etcd:3.6.8-0")
    service = host(f"etcd {LISTEN}", unit=UNIT, release="etcd Version: 3.5.16\nGit SHA: a")
    assert (version_and_image(service), starting_file(service)) == (("v3.5.16", "quay.io/coreos/etcd:v3.5.16"), UNIT)
    image = "quay.io/coreos/etcd:v3.5.16"
    docker = host("/usr/local/bin/etcd", KUBESPRAY, services=IN_DOCKER, docker=f"etcd1 {image}\nother nginx:1")
    assert (version_and_image(docker), starting_file(docker)) == (("v3.5.16", image), UNIT)

"""Recognises which tool has built a cluster, from the facts of one of its hosts."""

import posixpath
import re
from typing import Literal, NamedTuple

from nornir_etcd.adoption.host_facts import APISERVER, KUBELET, POD, UNIT, EtcdProcess, HostFacts
from nornir_etcd.adoption.platforms import PLATFORMS, platform_problem
from nornir_etcd.adoption.tls import tls_variables
from nornir_etcd.deployment.modes import mode_of_definition
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model import apiserver
from nornir_etcd.model.definition import image_of, trusted_ca
from nornir_etcd.settings.defaults import Preset

KUBEADM_ANNOTATION = "kubeadm.kubernetes.io/etcd.advertise-client-urls"
"""The annotation by which kubeadm finds members (cmd/kubeadm/app/constants)."""
KUBESPRAY_CERTIFICATE = r"/(member|admin|node)-[^/]+\.pem$"
"""The pattern of Kubespray's certificate files, which are named after hosts (roles/etcd/templates/etcd.env.j2)."""
RELEASE_IMAGE = "quay.io/coreos/etcd"
"""The official image with the binaries of each etcd release (https://github.com/etcd-io/etcd/releases)."""
ROLE = "the Ansible role etcd"
BY_HAND = "hand, or by another tool"
BALANCERS = ("/etc/haproxy/haproxy.cfg", "/etc/keepalived/keepalived.conf", "/etc/nginx/nginx.conf")
PLACES = (*(platform.place for platform in PLATFORMS), *BALANCERS)


class Origin(NamedTuple):
    """How a cluster was built.

    Attributes:
        builder: the tool that built the cluster, for the report.
        evidence: the file, annotation or flag by which that tool was recognised.
        preset: value of etcd_preset.
        mode: value of etcd_deploy_mode.
    """

    builder: str
    evidence: str
    preset: Preset
    mode: Literal["manifest", "systemd", "docker", "process"]


def recognise_origin(name: str, host: HostFacts) -> Origin:
    """Recognise how a host's cluster was built.

    Args:
        name: the host's name, for errors.
        host: the host's facts.

    Raises:
        InventoryError: the host has no etcd that can be taken over. The error says what to do instead.
    """
    if problem := platform_problem(host):
        raise InventoryError(f"{name}: {problem}")
    if not host.flags:
        raise InventoryError(f"{name}: {_explain_missing_etcd(host)}")
    etcd = host.etcd
    if not etcd.text:
        return Origin(BY_HAND, "its process, which no unit or static Pod of its own starts", "found", "process")
    if starting_file(host) == POD:
        origin = _origin_of_pod(etcd.text, host.flags.get("cert-file", ""))
    else:
        origin = _origin_of_service(etcd)
    if origin.preset == "cfssl" and tls_variables(host):  # A cluster that this program deploys always has mutual TLS.
        return Origin(BY_HAND, starting_file(host), "found", origin.mode)
    return origin


def _explain_missing_etcd(host: HostFacts) -> str:
    if host.unproven:
        problem = f"no etcd on the client port (pid {', '.join(host.unproven)}) is known to be this host's member"
        remedy = f"pass another member, or start this one from {POD} or etcd.service; remove these if they are unused"
        return f"{problem}; {remedy}"
    if host.texts.keys() & {POD, UNIT}:
        return "its etcd is stopped; start it, or pass another member"
    if text := host.texts.get(APISERVER):
        try:
            servers = apiserver.parse_apiserver(text).etcd_servers
        except ValueError:
            servers = ()
        return f"no etcd runs on this host, and its API server uses {', '.join(servers)}; pass one of them"
    if server := re.search(r"server: https?://(\S+)", host.texts.get(KUBELET, "")):
        return f"this is a worker node of the cluster at {server[1]}; pass a host with etcd"
    if host.places & set(BALANCERS):
        return "this is a load balancer without etcd; pass a control plane host"
    return "no etcd runs on this host; pass a host with etcd, usually a control plane host"


def _origin_of_pod(manifest: str, certificate: str) -> Origin:
    if trusted_ca(manifest):
        return Origin("nornir-etcd", f"its annotation in {POD}", "cfssl", "manifest")
    if certificate.startswith("/etc/kubernetes/ssl/"):
        return Origin("kubespray with kubeadm", f"--cert-file={certificate} in {POD}", "kubeadm", "manifest")
    if KUBEADM_ANNOTATION in manifest:
        return Origin("kubeadm", f"its annotation in {POD}", "kubeadm", "manifest")
    if posixpath.basename(certificate) == "etcd.pem":
        return Origin(ROLE, f"--cert-file={certificate} in {POD}", "found", "manifest")
    return Origin(BY_HAND, POD, "found", "manifest")


def _origin_of_service(etcd: EtcdProcess) -> Origin:
    certificate = etcd.flags.get("cert-file", "")
    mode: Literal["systemd", "docker"] = "systemd" if etcd.unit else "docker"
    if trusted_ca(etcd.text):
        return Origin("nornir-etcd", f"its section in {etcd.unit}", "cfssl", mode)
    if re.search(KUBESPRAY_CERTIFICATE, certificate):
        name = f"kubespray ({'host' if etcd.unit else 'docker'})"
        return Origin(name, f"ETCD_CERT_FILE={certificate}", "found", mode)
    return Origin(BY_HAND, etcd.unit or UNIT, "found", mode)


def starting_file(host: HostFacts) -> str:
    """Return the file that starts a host's etcd: its manifest or its unit; empty if there is none."""
    text = host.etcd.text
    return next(iter(mode_of_definition(text).parts(text, POD))) if text else ""


def version_and_image(host: HostFacts) -> tuple[str, str]:
    """Return the version of a host's etcd as a tag, and the image that has it; empty if they are unknown."""
    etcd = host.etcd
    image = ""
    if starting_file(host) == POD:
        image = image_of(etcd.text)
    elif not etcd.unit:
        image = _docker_image(host)
    if not image and etcd.release:
        return f"v{etcd.release}", f"{RELEASE_IMAGE}:v{etcd.release}"
    return image.partition("@")[0].rpartition(":")[2], image


def _docker_image(host: HostFacts) -> str:
    """Return the image of the Docker container that runs a host's etcd; empty if there is none."""
    names = (host.flags.get("name", ""), "etcd") if host.flags else ()
    return next((host.docker[name] for name in names if name in host.docker), "")

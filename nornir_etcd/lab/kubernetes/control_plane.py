"""Builds a control plane with the real kubeadm, on the hosts of a lab that has Kubernetes.

    lab = Lab("mine", kubernetes=find_programs())
    lab.up()
    build(lab)
    lab.run("node-1", "kubectl get nodes")

There is no network for Pods, no kube-proxy and no DNS: Pods need `hostNetwork`.
"""

import re
import secrets
from collections.abc import Mapping

import yaml

from nornir_etcd.lab.clusters import DEFAULT_VERSION, check_version
from nornir_etcd.lab.lab import Lab
from nornir_etcd.lab.machine import LabError, read_template
from nornir_etcd.lab.node import Node
from nornir_etcd.lab.provision import API_NAME, ETCD_IMAGE, FILES, REGISTRY_NAME
from nornir_etcd.util import yaml_writer

CONFIG = "/root/kubeadm.yaml"
"""The path of kubeadm's configuration file on each host."""
# kubeadm's own limit is four minutes for each thing that it waits for.
KUBEADM_SECONDS = 600
# kubeadm's preflight checks that a lab host may fail: it has the machine's kernel, cores and swap, forwards no packets,
# and may already run an external etcd.
IGNORED_CHECKS = """[SystemVerification, NumCPU, Swap, FileContent--proc-sys-net-ipv4-ip_forward,
    FileAvailable--etc-kubernetes-manifests-etcd.yaml]"""


def build(lab: Lab, *, version: str = DEFAULT_VERSION, size: int | None = None) -> None:
    """Run `kubeadm init` on the first host, and `kubeadm join --control-plane` on the others.

    Args:
        lab: a lab with new or wiped hosts.
        version: the version of etcd; a tag in `lab.versions`.
        size: how many of the hosts become part of the control plane; all if None.

    Raises:
        LabError: the lab has no Kubernetes or not this version of etcd, or kubeadm failed.
    """
    check_version(lab, version)
    init(lab, {"local": {"imageRepository": ETCD_IMAGE.rpartition("/")[0], "imageTag": version}})
    for node in lab.nodes[1:size]:
        join(lab, node.name)


def init(lab: Lab, etcd: Mapping[str, object]) -> None:
    """Run `kubeadm init` on the first host.

    Args:
        lab: the lab.
        etcd: the `etcd` section of kubeadm's ClusterConfiguration, with `local` or `external`.

    Raises:
        LabError: the lab has no Kubernetes, or kubeadm failed.
    """
    if not lab.kubernetes_version:
        raise LabError(f"lab {lab.name}: has no Kubernetes; run `nornir-etcd lab up --name {lab.name} --kubernetes`")
    first = lab.nodes[0]
    kubelet = (FILES / "kubernetes/var/lib/kubelet/config.yaml").read_text(encoding="utf-8")
    values = {"kubernetes": lab.kubernetes_version, "registry": REGISTRY_NAME, "kubelet": kubelet}
    _write_config(first, "kubeadm-init.yaml", etcd=yaml_writer.inline(etcd), key=secrets.token_hex(32), **values)
    run_kubeadm(first, f"init --config {CONFIG}")
    _let_root_use_kubectl(first)


def join(lab: Lab, host: str) -> None:
    """Run `kubeadm join --control-plane` on a host, with a token and the certificates of the lab's first host.

    Raises:
        LabError: kubeadm failed.
    """
    first = lab.nodes[0]
    node = lab.node(host)
    key = next(yaml.safe_load_all(first.run(f"cat {CONFIG}").stdout))["certificateKey"]
    run_kubeadm(first, f"init phase upload-certs --upload-certs --config {CONFIG}")
    token = run_kubeadm(first, "token create").strip()
    _write_config(node, "kubeadm-join.yaml", key=key, token=yaml_writer.quoted(token))
    run_kubeadm(node, f"join --config {CONFIG}")
    _let_root_use_kubectl(node)


def run_kubeadm(node: Node, arguments: str) -> str:
    """Run kubeadm on a host, and return its output.

    Raises:
        LabError: it failed. The message has its errors, which are rarely its last lines.
    """
    process = node.run(f"kubeadm {arguments}", check=False, timeout=KUBEADM_SECONDS)
    if process.returncode != 0:
        errors = re.findall(r"^\s*((?:\[ERROR|error).*)", process.stdout + process.stderr, re.MULTILINE)
        reason = "; ".join(errors) or f"exit code {process.returncode}"
        raise LabError(f"lab {node.lab}: {node.name}: kubeadm {arguments}: {reason}")
    return process.stdout


def _write_config(node: Node, template: str, **values: str) -> None:
    text = read_template(template).format(address=node.address, api=API_NAME, ignored=IGNORED_CHECKS, **values)
    node.write(CONFIG, text, 0o600)


def _let_root_use_kubectl(node: Node) -> None:
    node.run("mkdir -p /root/.kube && ln -sf /etc/kubernetes/admin.conf /root/.kube/config")

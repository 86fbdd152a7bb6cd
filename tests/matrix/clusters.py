"""Healthy clusters of every kind that a controller may meet, each built on hosts as new."""

from __future__ import annotations

import shutil
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from nornir_etcd.lab.clusters import DEFAULT_VERSION, build, hand_made, kubeadm, kubespray
from nornir_etcd.lab.clusters.kubeadm import DATA
from nornir_etcd.lab.clusters.site import Site
from nornir_etcd.lab.reset import wipe_hosts
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_etcd.lab import Lab

FOLDER = Path("certs/example")
"""The default of generate_certs_dir, below a workspace."""
OTHERS_PKI = hand_made.PKI
USER = 999
KUBELETS_CONFIG = "/var/lib/kubelet/config.yaml"
KEPT_CONFIG = "/var/lib/lab-kubelet.yaml"
LEFT = f"""
if test -e {KEPT_CONFIG}; then mv {KEPT_CONFIG} {KUBELETS_CONFIG}; fi
if pgrep -x dockerd; then docker ps --all --quiet | xargs --no-run-if-empty docker rm --force; fi
rm -rf /etc/etcd /usr/local/bin/etcd
"""
"""Removes what the clusters below leave on a host that is wiped; their processes end with a power cycle."""


@dataclass(frozen=True)
class Kind:
    """A way to run etcd.

    Args:
        build: builds it on hosts as new, and fills FOLDER below the directory given with what a controller may know.
        client: names in FOLDER of a client's CA, certificate and key.
        settings: for the group etcd: those that are right for it, as far as there are any.
        docker: whether its hosts have Docker.
        systemd: whether its hosts run systemd.
    """

    build: Callable[[Lab, Path], None]
    client: tuple[str, str, str]
    settings: dict[str, Any] = field(default_factory=dict)
    docker: bool = False
    systemd: bool = False


def clean(lab: Lab) -> Lab:
    """Make the hosts of a lab as new, whatever kind of cluster they had."""
    for node in lab.nodes:
        if lab.is_running(node.name):
            lab.run(node.name, LEFT)
            lab.kill(node.name)
    return wipe_hosts(lab)


def _ours(lab: Lab, directory: Path) -> None:
    workspace = Workspace(lab, directory)
    workspace.inventory(data={"etcd_timeout": 5})
    workspace.deployed()


def _roles(lab: Lab, directory: Path) -> None:
    build(lab, "role", directory=directory / FOLDER)
    (directory / FOLDER).chmod(0o700)


def _kubeadms(lab: Lab, directory: Path) -> None:
    build(lab, "kubeadm")
    _take(lab, directory, f"{kubeadm.PKI}/etcd", kubeadm.PKI)


def _kubesprays(lab: Lab, directory: Path) -> None:
    build(lab, "kubespray")
    files = kubespray.CLIENT.for_host("node-1")
    _copy(lab, directory, (files.ca, f"{kubespray.PKI}/ca-key.pem", files.certificate, files.key))


def _services(lab: Lab, directory: Path) -> None:
    build(lab, "systemd")
    _take(lab, directory, hand_made.PKI, hand_made.PKI)


def _take(lab: Lab, directory: Path, etcd: str, pki: str) -> None:
    """Copy a CA and a client's certificate from a host to FOLDER."""
    client = f"{pki}/apiserver-etcd-client"
    _copy(lab, directory, (f"{etcd}/ca.crt", f"{etcd}/ca.key", f"{client}.crt", f"{client}.key"))


def _copy(lab: Lab, directory: Path, paths: tuple[str, str, str, str]) -> None:
    """Copy a CA, its key, a client's certificate and its key from a host to FOLDER."""
    (directory / FOLDER).mkdir(parents=True, mode=0o700)
    for name, path in zip(("ca.pem", "ca-key.pem", "client.pem", "client-key.pem"), paths, strict=True):
        shutil.copy(f"{lab.root('node-1')}{path}", directory / FOLDER / name)


def _others(lab: Lab, directory: Path) -> tuple[Site, dict[str, str]]:
    """Place certificates, and return the command line of an etcd that no tool has started, by host."""
    site = Site(lab, DEFAULT_VERSION, directory)
    kubeadm.write_certificates(site, OTHERS_PKI, OTHERS_PKI)
    _take(lab, directory, OTHERS_PKI, OTHERS_PKI)
    names = {node.name: node.name.replace("node-", "etcd") for node in lab.nodes}
    commands = {}
    for node in lab.nodes:
        flags = kubeadm.member_flags(node, OTHERS_PKI) | {
            "name": names[node.name],
            "initial-cluster": site.initial_cluster(names),
        }
        commands[node.name] = " ".join(["etcd", *(f"--{name}={value}" for name, value in flags.items())])
    return site, commands


def _plain(lab: Lab, directory: Path) -> None:
    """Run etcd as a process that no unit has started, as a user of its own."""
    site, commands = _others(lab, directory)
    site.install_programs()
    for node, command in commands.items():
        lab.run(
            node,
            f"install -d -m 0700 -o {USER} -g {USER} {DATA}; chown -R {USER}:{USER} {OTHERS_PKI}; cd /; "
            f"setsid setpriv --reuid={USER} --regid={USER} --clear-groups {command} >/var/log/etcd.log 2>&1 &",
        )
    site.await_health(hand_made.CLIENT.etcdctl)


def _dockers(lab: Lab, directory: Path) -> None:
    site, commands = _others(lab, directory)
    for node, command in commands.items():
        folders = f"-v {DATA}:{DATA} -v {OTHERS_PKI}:{OTHERS_PKI}:ro"
        lab.run(
            node,
            f"mv {KUBELETS_CONFIG} {KEPT_CONFIG} && kill -KILL $(pgrep -x kubelet) && "
            f"docker run --detach --name=etcd --net=host --restart=always {folders} {site.image} {command}",
            timeout=60,
        )
    site.await_health(hand_made.CLIENT.etcdctl)


_CLIENT = ("ca.pem", "client.pem", "client-key.pem")
_ELSEWHERE = {"etcd_preset": "kubeadm", "etcd_pki_dir": OTHERS_PKI}
_MEMBER = f"{kubespray.PKI}/member-{{{{ inventory_hostname }}}}"
_SERVICE = {
    "etcd_preset": "found",
    "etcd_deploy_mode": "systemd",
    "etcd_programs": "programs/{{ etcd_version }}/usr/local/bin",
}
_KUBESPRAYS = {
    **_SERVICE,
    "etcd_name": "{{ inventory_hostname | replace('node-', 'etcd') }}",
    "ca_dir": kubespray.PKI,
    "etcd_pki_dir": kubespray.PKI,
    **{f"etcd_{kind}_certificate": f"{_MEMBER}.pem" for kind in ("server", "peer")},
    **{f"etcd_{kind}_key": f"{_MEMBER}-key.pem" for kind in ("server", "peer")},
    "etcd_trusted_ca": f"{kubespray.PKI}/ca.pem",
}
_BY_HAND = {**_SERVICE, "etcd_preset": "kubeadm", "etcd_pki_dir": hand_made.PKI, "etcd_user": "etcd"}

KINDS = {
    "ours": Kind(_ours, _CLIENT),
    "role": Kind(_roles, ("ca.pem", "etcd.pem", "etcd-key.pem")),
    "kubeadm": Kind(_kubeadms, _CLIENT, {"etcd_preset": "kubeadm"}),
    "plain": Kind(_plain, _CLIENT, _ELSEWHERE),
    "docker": Kind(_dockers, _CLIENT, _ELSEWHERE, docker=True),
    "kubespray": Kind(_kubesprays, _CLIENT, _KUBESPRAYS, systemd=True),
    "systemd": Kind(_services, _CLIENT, _BY_HAND, systemd=True),
}

"""Builds etcd clusters on lab hosts as other tools do, following those tools' own templates.

`adopt` has to recognise clusters that this program did not build. To test that realistically, nothing in this package
uses the program's own templates. For example:

    lab = Lab("mine", systemd=True)
    lab.up()
    build(lab, "kubespray")
    lab.run("node-1", f"{KINDS['kubespray'].client('node-1').etcdctl} member list")

Begin reading at `KINDS`, which names the function for each tool. `site.py` has the code that they share.
"""

import shutil
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.lab import debian
from nornir_etcd.lab.clusters import hand_made, kubeadm, kubespray, role
from nornir_etcd.lab.clusters.site import ClientFiles, Site
from nornir_etcd.lab.lab import Lab
from nornir_etcd.lab.machine import LabError

DEFAULT_VERSION = f"{debian.DEFAULT_VERSION}-0"


class ClusterKind(NamedTuple):
    """A kind of cluster that another tool, such as kubeadm or kubespray, builds.

    Attributes:
        build: the function that builds such a cluster.
        files: the paths of a client's TLS files on a host.
        description: a phrase for users that says how etcd runs.
        systemd: whether the hosts need systemd.
        docker: whether the hosts need Docker.
    """

    build: Callable[[Site], None]
    files: ClientFiles
    description: str
    systemd: bool = False
    docker: bool = False

    def client(self, host: str) -> ClientFiles:
        """Return the paths of a client's CA, certificate and key on a host."""
        return self.files.for_host(host)


KINDS = {
    "kubeadm": ClusterKind(kubeadm.build_stacked_etcd, kubeadm.CLIENT, "static Pods of kubeadm"),
    "kubespray": ClusterKind(
        kubespray.run_playbook, kubespray.CLIENT, "etcd.service of kubespray, with /etc/etcd.env", systemd=True
    ),
    "kubespray-docker": ClusterKind(
        kubespray.run_playbook_for_docker,
        kubespray.CLIENT,
        "Docker containers of kubespray's etcd.service",
        systemd=True,
        docker=True,
    ),
    "role": ClusterKind(role.apply_role, role.CLIENT, "static Pods of the Ansible role"),
    "systemd": ClusterKind(
        hand_made.build_service, hand_made.CLIENT, "a hand-made etcd.service, with flags", systemd=True
    ),
}


def find_kind(name: str) -> ClusterKind:
    """Return a kind of cluster by its name in KINDS.

    Raises:
        LabError: there is none.
    """
    if name not in KINDS:
        raise LabError(f"lab: cluster {name!r}: expected one of {', '.join(KINDS)}")
    return KINDS[name]


def check_version(lab: Lab, version: str) -> None:
    """Check that a lab's registry has an image of etcd with this tag.

    Raises:
        LabError: it has none.
    """
    if version not in lab.versions:
        raise LabError(f"lab {lab.name}: etcd {version}: expected one of {', '.join(lab.versions)}")


def build(
    lab: Lab, kind_name: str, *, version: str = DEFAULT_VERSION, directory: Path | None = None, size: int | None = None
) -> Site:
    """Build a cluster on the hosts of a lab as another tool does, and wait until it is healthy.

    Args:
        lab: a lab with new or wiped hosts. For kubespray the cluster may exist, and the playbook then runs again.
        kind_name: a name in KINDS.
        version: a tag in `lab.versions`.
        directory: the folder for the tool's files on the controller (generate_certs_dir of the Ansible role). It must
            not exist. The default is in the lab's state and disappears with the lab.
        size: how many of the hosts get a member; all if None.

    Raises:
        LabError: the kind or version is unknown, the hosts lack systemd or Docker, or the cluster is not healthy.
    """
    kind = find_kind(kind_name)
    check_version(lab, version)
    for node in lab.nodes:
        if (kind.systemd and not node.systemd) or (kind.docker and node.runtime != "docker"):
            options = "--systemd"
            if kind.docker:
                options += f" --docker {len(lab.nodes)}"
            raise LabError(
                f"lab {lab.name}: {node.name}: {kind_name} needs other hosts; run `nornir-etcd lab up {options}`"
            )
    if directory is None:
        directory = lab.key_file.with_name("certs")
        shutil.rmtree(directory, ignore_errors=True)  # A wiped cluster may have left the directory behind.
    site = Site(lab, version, directory, tuple(node.name for node in lab.nodes[:size]))
    kind.build(site)
    site.await_health(kind.client(site.hosts[0]).etcdctl)
    return site

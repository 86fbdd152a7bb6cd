"""Code that all cluster builders share: installs etcd's binaries on lab hosts, and waits for healthy members."""

from __future__ import annotations

import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.lab.debian import REPOSITORY
from nornir_etcd.lab.lab import Lab
from nornir_etcd.lab.machine import LabError, attempts
from nornir_etcd.lab.node import Node
from nornir_etcd.lab.provision import ETCD_IMAGE
from nornir_etcd.lab.registry_storage import PROGRAM_DIRECTORY, RegistryStorage

HEALTH_SECONDS = 60


class ClientFiles(NamedTuple):
    """Paths of a CA, a client's certificate and its key on each host. They may contain the host's name as {host}."""

    ca: str
    certificate: str
    key: str

    def for_host(self, host: str) -> ClientFiles:
        """Return the paths with the host's name filled in."""
        return ClientFiles(*(path.format(host=host) for path in self))

    @property
    def etcdctl(self) -> str:
        """The etcdctl command line that uses these files to reach the member on the same host."""
        tls = f"--cacert={self.ca} --cert={self.certificate} --key={self.key}"
        return f"etcdctl --endpoints=https://127.0.0.1:2379 {tls}"


class Site(NamedTuple):
    """The lab hosts and the etcd version with which a cluster is built.

    Attributes:
        lab: the lab.
        version: the tag of etcd's image.
        directory: the folder for the tool's files on the controller; only the Ansible role uses it.
        hosts: the hosts that get a member; empty for all.
    """

    lab: Lab
    version: str
    directory: Path
    hosts: tuple[str, ...] = ()

    @property
    def nodes(self) -> list[Node]:
        """The hosts that get a member, in order."""
        return [self.lab.node(host) for host in self.hosts] or self.lab.nodes

    @property
    def image(self) -> str:
        """The full reference of the etcd image in the lab's registry."""
        return f"{ETCD_IMAGE}:{self.version}"

    @property
    def release(self) -> str:
        """The version of etcd without the image's build number: 3.5.16 for the tag 3.5.16-0."""
        return self.version.partition("-")[0]

    def initial_cluster(self, names: Mapping[str, str] = {}) -> str:
        """Return the value of --initial-cluster with all members.

        Args:
            names: names of members by host, if they are not the same.
        """
        return ",".join(f"{names.get(node.name, node.name)}=https://{node.address}:2380" for node in self.nodes)

    def install_programs(self) -> None:
        """Copy etcd and its tools from the image to /usr/local/bin of each host."""
        storage = RegistryStorage(self.lab.node("registry").disk.machine_path("/var/lib/docker-registry"))
        for name in ("etcd", "etcdctl", "etcdutl"):
            if program := storage.read_file(REPOSITORY, self.version, f"{PROGRAM_DIRECTORY}/{name}"):
                for node in self.nodes:
                    node.write(f"/{PROGRAM_DIRECTORY}/{name}", program, 0o755)

    def run_on_all(self, command: str) -> None:
        """Run a shell command on all hosts at once."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: node.run(command, timeout=HEALTH_SECONDS), self.nodes))

    def await_health(self, etcdctl: str) -> None:
        """Wait until every host has a healthy member.

        Args:
            etcdctl: the command, with its options for the first host.

        Raises:
            LabError: a member is missing or not healthy in time.
        """
        command = f"{etcdctl} --command-timeout=2s endpoint health --cluster -w json"
        for _ in attempts(HEALTH_SECONDS):
            health = self.nodes[0].run(command, check=False)
            if health.returncode == 0 and len(json.loads(health.stdout)) == len(self.nodes):
                return
        last_line = "; ".join((health.stderr or health.stdout).strip().splitlines()[-1:])
        raise LabError(f"lab {self.lab.name}: the cluster is not healthy after {HEALTH_SECONDS} s: {last_line}")


def start_flags(initial_cluster: str) -> dict[str, str]:
    """Return the flags for the first start of a new cluster's members."""
    new = {"initial-cluster-state": "new", "initial-cluster-token": "etcd-cluster"}
    return {"initial-cluster": initial_cluster} | new

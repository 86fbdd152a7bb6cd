"""The hosts on which a cluster is built: installs etcd's programs, and waits for its members."""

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

HEALTH_TIMEOUT = 60


class ClientFiles(NamedTuple):
    """Paths of a CA, a client's certificate and its key on each host. They may contain the host's name as {host}."""

    ca: str
    certificate: str
    key: str

    def on(self, host: str) -> ClientFiles:
        """Return the paths on a host."""
        return ClientFiles(*(path.format(host=host) for path in self))

    @property
    def etcdctl(self) -> str:
        """The command etcdctl that uses them for this host's member."""
        tls = f"--cacert={self.ca} --cert={self.certificate} --key={self.key}"
        return f"etcdctl --endpoints=https://127.0.0.1:2379 {tls}"


class Site(NamedTuple):
    """Where a cluster is built.

    Attributes:
        lab: the lab.
        version: tag of etcd's image.
        directory: what the tool keeps on the controller; only the role keeps anything.
        hosts: the hosts that get a member; empty for all.
    """

    lab: Lab
    version: str
    directory: Path
    hosts: tuple[str, ...] = ()

    @property
    def nodes(self) -> list[Node]:
        """The hosts, the first one first."""
        return [self.lab.node(host) for host in self.hosts] or self.lab.nodes

    @property
    def image(self) -> str:
        """The etcd image."""
        return f"{ETCD_IMAGE}:{self.version}"

    @property
    def release(self) -> str:
        """The version of etcd, without the image's own number."""
        return self.version.partition("-")[0]

    def initial_cluster(self, names: Mapping[str, str] = {}) -> str:
        """Return the value of --initial-cluster with all members.

        Args:
            names: names of members by host, if they are not the same.
        """
        return ",".join(f"{names.get(node.name, node.name)}=https://{node.address}:2380" for node in self.nodes)

    def install_programs(self) -> None:
        """Copy etcd and its tools from the image to /usr/local/bin of each host."""
        storage = RegistryStorage(self.lab.node("registry").disk.inside("/var/lib/docker-registry"))
        for name in ("etcd", "etcdctl", "etcdutl"):
            if program := storage.read_file(REPOSITORY, self.version, f"{PROGRAM_DIRECTORY}/{name}"):
                for node in self.nodes:
                    node.write(f"/{PROGRAM_DIRECTORY}/{name}", program, 0o755)

    def run_on_all(self, command: str) -> None:
        """Run a shell command on all hosts at once."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: node.run(command, timeout=HEALTH_TIMEOUT), self.nodes))

    def await_health(self, etcdctl: str) -> None:
        """Wait until every host has a healthy member.

        Args:
            etcdctl: the command, with its options for the first host.

        Raises:
            LabError: a member is missing or not healthy in time.
        """
        command = f"{etcdctl} --command-timeout=2s endpoint health --cluster -w json"
        for _ in attempts(HEALTH_TIMEOUT):
            health = self.nodes[0].run(command, check=False)
            if health.returncode == 0 and len(json.loads(health.stdout)) == len(self.nodes):
                return
        last_line = "; ".join((health.stderr or health.stdout).strip().splitlines()[-1:])
        raise LabError(f"lab {self.lab.name}: the cluster is not healthy after {HEALTH_TIMEOUT} s: {last_line}")


def start_flags(initial_cluster: str) -> dict[str, str]:
    """Return the flags for the first start of a new cluster's members."""
    new = {"initial-cluster-state": "new", "initial-cluster-token": "etcd-cluster"}
    return {"initial-cluster": initial_cluster} | new

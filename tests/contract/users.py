"""These helpers start a real etcd, and give it users."""

from __future__ import annotations

import shlex
import subprocess
from typing import TYPE_CHECKING

from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.releases import programs

if TYPE_CHECKING:
    from pathlib import Path


def one_member(directory: Path, release: str) -> EtcdCluster:
    """Return a cluster of one member of a release, not started yet."""
    cluster = EtcdCluster(directory)
    cluster.nodes[0].binary = programs(release, directory) / "etcd"
    return cluster


def etcdctl(cluster: EtcdCluster, *commands: str) -> None:
    """Run commands with the cluster's own client certificate, whose name is `client`."""
    node = cluster.nodes[0]
    files = cluster.client_files
    assert node.binary is not None
    tls = (f"--cacert={cluster.ca.path}", f"--cert={files.cert}", f"--key={files.key}")
    for command in commands:
        words = [str(node.binary.with_name("etcdctl")), f"--endpoints={node.client_url}", *tls, *shlex.split(command)]
        subprocess.run(words, check=True, capture_output=True, timeout=60)  # noqa: S603 - arguments of our own


def authenticate(cluster: EtcdCluster) -> None:
    """Switch authentication on. The cluster's own client certificate is root's equal."""
    cluster.wait_healthy()
    for user in ("root", "client"):
        etcdctl(cluster, f"user add {user} --no-password", f"user grant-role {user} root")
    etcdctl(cluster, "auth enable")

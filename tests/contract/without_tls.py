"""These helpers start a real etcd that does not use mutual TLS."""

from __future__ import annotations

import time
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from nornir_etcd.etcd_client.connection import Etcd
from nornir_etcd.etcd_client.rpc import linearizable_read
from nornir_etcd.exceptions import EtcdError
from tests.contract.etcd_cluster import START_TIMEOUT, EtcdCluster

if TYPE_CHECKING:
    from collections.abc import Iterator

PATIENT = {"etcd_timeout": "30"}


@contextmanager
def running(directory: Path, tls: str, binary: Path | None = None) -> Iterator[EtcdCluster]:
    """Yield one member whose client port has this kind of TLS, and whose peer port has none."""
    cluster = EtcdCluster(directory, tls=False)
    (node,) = cluster.nodes
    node.binary = binary
    extras: dict[str, Any] = {"tls": tls}
    if tls != "none":
        node.arguments = [text.replace("client-urls=http:", "client-urls=https:") for text in node.arguments]
    if tls == "auto":
        node.arguments.append("--auto-tls")
    if tls == "server":
        files = cluster.ca.leaf(node.name, [node.address], end_days=100)
        node.arguments += [f"--cert-file={files.cert}", f"--key-file={files.key}"]
        extras["cacert"] = str(cluster.ca.path)
    with cluster:
        wait_for_read(node.address, extras)
        yield cluster


def wait_for_read(address: str, extras: dict[str, Any]) -> None:
    deadline = time.monotonic() + START_TIMEOUT
    while True:
        try:
            plugin = Etcd()
            plugin.open(address, extras=extras)
            with closing(plugin):
                linearizable_read(plugin.connection, timeout=2)
        except EtcdError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)
        else:
            return

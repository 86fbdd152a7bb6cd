"""These helpers read a real cluster or its snapshot as the program does, for example with `verify` or `usage`."""

from __future__ import annotations

import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from nornir_etcd import usage
from nornir_etcd.backups.snapshot import open_snapshot
from nornir_etcd.backups.stored_values import StoredValues
from nornir_etcd.cli.endpoints import nornir_for
from nornir_etcd.model.facts import Fact
from nornir_etcd.observe.cluster import observe
from tests.contract.backups import database
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir
from tests.unit.program import PROGRAM, Done, run

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.report.model import Report
    from nornir_etcd.report.usage.model import UsageReport


def live(cluster: EtcdCluster, **arguments: Any) -> Report:
    files = cluster.client_files
    addresses = [node.address for node in cluster.nodes]
    return usage(nornir_for(addresses, cacert=cluster.ca.path, cert=files.cert, key=files.key), ssh=False, **arguments)


def usage_in(report: Report) -> UsageReport:
    (cluster,) = report.clusters
    assert cluster.usage, cluster.error
    assert report.exit_code == 0
    return cluster.usage


def offline(client: MultiEndpointEtcd3Client, folder: Path) -> UsageReport:
    (folder / "snapshot.db").write_bytes(database(client))
    return usage_in(usage(None, source=folder / "snapshot.db"))


def wait_version(cluster: EtcdCluster) -> None:
    """Wait until the members have agreed on their minor: it is 3.0.0 where two had a leader before the third came."""
    ends = time.monotonic() + 30
    while any(one.cluster_version == "3.0.0" for one in observed(cluster).endpoints.values()):
        assert time.monotonic() < ends, "the cluster's version stays 3.0.0"
        time.sleep(0.2)


def observed(cluster: EtcdCluster, **data: Any) -> ClusterObservation:
    """Return what a deep look at the cluster finds."""
    nr, found = nornir(cluster, **data)
    try:
        return observe(nr, found, Fact.DEEP, ssh=False)
    finally:
        for host in nr.inventory.hosts.values():
            host.close_connections()


def verify(cluster: EtcdCluster, *words: str) -> Done:
    """Run verify with nothing but endpoints and certificates."""
    endpoints = ",".join(node.client_url for node in cluster.nodes)
    files = cluster.client_files
    paths = {"--cacert": cluster.ca.path, "--cert": files.cert, "--key": files.key}
    options = [f"{option}={path}" for option, path in paths.items() if option not in words]
    return run(PROGRAM, "verify", "--endpoints", endpoints, *options, *words, cwd=cluster.directory)


@contextmanager
def stored(content: bytes, folder: Path) -> Iterator[StoredValues]:
    path = folder / "snapshot.db"
    path.write_bytes(content)
    with open_snapshot(path, "file", list, lambda _: None) as file, StoredValues(file, lambda _: None) as values:
        yield values

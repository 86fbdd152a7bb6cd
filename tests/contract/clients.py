"""These helpers connect to a real etcd and write to it, as its clients do."""

from __future__ import annotations

from contextlib import closing, contextmanager
from typing import TYPE_CHECKING

import grpc
import pytest

from nornir_etcd.etcd_client import rpc
from tests.contract.backups import TIMEOUT
from tests.contract.etcd_cluster import EtcdCluster

if TYPE_CHECKING:
    from collections.abc import Iterator

    from etcd3 import MultiEndpointEtcd3Client

MIB = 1024 * 1024


def fill_up(client: MultiEndpointEtcd3Client) -> None:
    """Write until etcd refuses for want of space: it counts what it has committed, ten times a second."""
    for number in range(10_000):
        try:
            client.put(f"key{number}", "x" * 4096)
        except grpc.RpcError as error:
            assert "database space exceeded" in str(error)  # noqa: PT017 - which put is refused is etcd's to say
            return
    pytest.fail("the quota holds no one back")


@contextmanager
def client_of(cluster: EtcdCluster) -> Iterator[MultiEndpointEtcd3Client]:
    cluster.wait_healthy()
    with closing(cluster.open(cluster.nodes[0], timeout=TIMEOUT)) as plugin:
        yield plugin.connection


def put(client: MultiEndpointEtcd3Client, key: bytes, value: bytes = b"value") -> int:
    answer = rpc.call_etcd(client, "KV/Txn", TIMEOUT, success=[{"request_put": {"key": key, "value": value}}])
    return answer.header.revision


def endpoints(cluster: EtcdCluster) -> list[str]:
    files = cluster.client_files
    addresses = ",".join(node.address for node in cluster.nodes)
    return [f"--endpoints={addresses}", f"--cacert={cluster.ca.path}", f"--cert={files.cert}", f"--key={files.key}"]

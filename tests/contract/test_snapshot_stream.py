"""A real member's snapshot may take long, as long as it advances."""

import os
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest

from nornir_etcd.apply.data.database import stream_database
from nornir_etcd.apply.undelete.search.history import open_history
from nornir_etcd.backups.checksum import Checksum
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.connection import Etcd
from nornir_etcd.exceptions import BackupError, EtcdTimeout
from nornir_etcd.tasks import save_snapshot
from tests.contract.backups import client_of
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir

pytestmark = pytest.mark.contract

MB = 1_000_000
SIZE = 10 * MB


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    with EtcdCluster(tmp_path_factory.mktemp("one")) as one:
        one.wait_healthy()
        with client_of(one) as client:
            for number in range(SIZE // MB):
                client.put(f"large{number}", os.urandom(MB))
        yield one


@contextmanager
def slow_connection(cluster: EtcdCluster) -> Iterator[Etcd]:
    """Connect to the member over a link that carries one MB a second."""
    node = cluster.nodes[0]

    def copy(source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(2**16):
                target.sendall(data)
                time.sleep(len(data) / MB)

    def serve() -> None:
        with listener.accept()[0] as near, socket.create_connection((node.address, node.client_port)) as far:
            threading.Thread(target=copy, args=(far, near), daemon=True).start()
            copy(near, far)

    with socket.create_server((node.address, 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        with closing(cluster.open(node, port=listener.getsockname()[1])) as plugin:
            yield plugin


def test_a_backup_over_a_slow_link_outlasts_both_timeouts(cluster: EtcdCluster) -> None:
    checksum = Checksum()
    with (
        slow_connection(cluster) as plugin,
        stream_database(plugin.connection, timeout=8, patience=1.5, report_progress=lambda *_: None) as database,
    ):
        for chunk in database.chunks:
            checksum.update(chunk)
    assert (checksum.is_snapshot, checksum.size) == (True, database.size)


def test_the_history_is_read_over_a_slow_link(cluster: EtcdCluster) -> None:
    progress: list[int] = []
    with slow_connection(cluster) as plugin, open_history(plugin.connection, 3, b"/", lambda _: progress.append):
        assert max(progress) > SIZE


def test_a_slow_store_is_no_stalled_member(cluster: EtcdCluster) -> None:
    with client_of(cluster) as client, closing(rpc.snapshot(client, timeout=2, size=SIZE)) as stream:
        first = next(stream)
        time.sleep(3)
        assert sum(len(answer.blob) for answer in stream) == first.remaining_bytes + 32


def test_a_reader_cannot_keep_a_snapshot_open_forever(cluster: EtcdCluster) -> None:
    size = rpc.MIN_SNAPSHOT_BYTES_PER_SECOND
    with client_of(cluster) as client, closing(rpc.snapshot(client, timeout=2, size=size)) as stream:
        next(stream)
        time.sleep(4)
        with pytest.raises(EtcdTimeout, match="3 s"):
            list(stream)


def test_a_snapshot_is_only_saved_if_it_fits(
    cluster: EtcdCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Mounting a small disk needs root, so the free space is a fake."""
    nr, model = nornir(cluster, etcd_backup_store=str(tmp_path))
    with nr:
        saved = nr.run(task=save_snapshot, cluster=model)["m1"].result
        assert saved.path.stat().st_size == saved.bytes > SIZE
        saved.path.unlink()
        monkeypatch.setattr(WatchedFolder, "room", lambda *_: SIZE)
        assert isinstance(nr.run(task=save_snapshot, cluster=model)["m1"].exception, BackupError)
    assert not list(tmp_path.glob("*.db*"))

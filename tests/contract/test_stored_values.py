"""Keys and values in a snapshot are those that a real etcd answers with."""

from __future__ import annotations

import random
import tracemalloc
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.lease import grant
from nornir_etcd.exceptions import BackupDamaged, BackupError
from tests.contract.backups import TIMEOUT, database
from tests.contract.clients import MIB, client_of, put
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.readings import stored
from tests.contract.releases import RELEASES, programs

if TYPE_CHECKING:
    from pathlib import Path

    from etcd3 import MultiEndpointEtcd3Client

pytestmark = pytest.mark.contract

KEYS = [b"\0", b"/a", b"/a/", b"/a/\xff", b"/a/\xff\xff", b"/a0", b"\xff", b"\xff\xff", b"/b/" + b"long" * 100]
KEYS += [b"/a/%d" % number for number in range(30)]


def in_etcd(client: MultiEndpointEtcd3Client) -> list[tuple[bytes, int, bool]]:
    answer = rpc.call_etcd(client, "KV/Range", TIMEOUT, key=b"\0", range_end=b"\0", keys_only=True)
    return [(pair.key, pair.create_revision, bool(pair.lease)) for pair in answer.kvs]


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """A database with 24 values of 1 MiB, and many small ones."""
    with EtcdCluster(tmp_path_factory.mktemp("values")) as cluster, client_of(cluster) as client:
        for number in range(24):
            put(client, b"/large/%02d" % number, bytes([number]) * MIB)
        for number in range(300):
            put(client, b"/small/%d" % number, b"content" * 50)
        return database(client)


@pytest.mark.parametrize("release", RELEASES)
def test_names_and_versions_are_those_that_were_written(release: str, tmp_path: Path) -> None:
    chance = random.Random(1)  # noqa: S311 - test data
    history: dict[bytes, list[tuple[int, int, bytes | None]]] = {key: [] for key in KEYS}
    cluster = EtcdCluster(tmp_path)
    cluster.nodes[0].binary = programs(release, tmp_path) / "etcd"
    with cluster, client_of(cluster) as client:
        with stored(database(client), tmp_path) as values:
            assert (values.revision, list(values.names(b"")), list(values.versions(b"/a"))) == (1, [], [])
        grant(client, 7, ttl=3600, timeout=TIMEOUT)
        for writes, sizes in ((2, [5]), (3, [400]), (300, [0, 1, 127, 128, 5000, 70_000])):  # no page, one, many
            for key in chance.choices(KEYS, k=writes):
                created = history[key][0][1] if history[key] else 0
                value = None if created and chance.random() < 0.3 else chance.randbytes(chance.choice(sizes))
                if value is None:
                    revision = client.delete(key, return_response=True).header.revision
                else:
                    revision = client.put(key, value, lease=chance.choice([0, 7])).header.revision
                history[key].insert(0, (revision, 0 if value is None else created or revision, value))
            names = in_etcd(client)
            with stored(database(client), tmp_path) as values:
                assert values.revision == revision
                assert {key: list(values.versions(key)) for key in KEYS} == history
                for prefix in (b"", b"/missing", *KEYS):
                    assert list(values.names(prefix)) == [name for name in names if name[0].startswith(prefix)]
        client.compact(revision := put(client, b"/last"), physical=True)
        with stored(database(client), tmp_path) as values:
            assert (values.revision, list(values.names(b""))) == (revision, in_etcd(client))
            for key, *_ in names:
                assert list(values.versions(key)) == history[key][:1]


def test_values_are_not_kept_in_memory(snapshot: bytes, tmp_path: Path) -> None:
    tracemalloc.start()
    try:
        with stored(snapshot, tmp_path) as values:
            firsts = [next(values.versions(key))[2][0] for key, *_ in values.names(b"/large/")]
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert firsts == list(range(24))
    assert peak < len(snapshot) / 2


def test_an_altered_snapshot_is_refused(snapshot: bytes, tmp_path: Path) -> None:
    with pytest.raises(BackupDamaged, match="SHA-256"), stored(snapshot.replace(b"content", b"CONTENT", 1), tmp_path):
        pass


def test_damaged_pages_without_a_checksum_are_read_or_refused(snapshot: bytes, tmp_path: Path) -> None:
    chance = random.Random(1)  # noqa: S311 - test data
    pages = [start for start in range(0, len(snapshot) - 32, 4096) if b"/small/" in snapshot[start : start + 4096]]
    refused = 0
    for _ in range(20):
        content = bytearray(snapshot[:-32])
        for _ in range(3):
            content[chance.choice(pages) + chance.randrange(256)] = chance.randrange(256)
        try:
            with stored(content, tmp_path) as values:
                assert all(list(values.versions(key)) for key, *_ in values.names(b""))
        except BackupError:
            refused += 1
    assert refused

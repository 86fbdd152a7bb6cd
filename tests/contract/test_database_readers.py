"""Each reader of a database agrees with etcd after restores, a recovery, compactions, defragmentation and upgrades."""

from __future__ import annotations

import shutil
import struct
import subprocess
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.backups.contents import PassingContents, SnapshotContents
from nornir_etcd.backups.encrypted_values import count_encryption
from nornir_etcd.backups.snapshot import open_snapshot
from nornir_etcd.backups.stored_values import StoredValues
from nornir_etcd.etcd.database import LITTLE_ENDIAN, file_reader, last_applied_entry, members_in_database
from nornir_etcd.etcd.membership import current_members
from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.lease import grant
from nornir_etcd.etcd_client.membership_rpc import member_add, read_current_members
from nornir_etcd.etcd_client.scan import KeyScan
from nornir_etcd.exceptions import BackupDamaged
from nornir_etcd.model.own_keys import LOCK_KEY
from nornir_etcd.observe.old_data import BLOCK_BYTES, MAX_BLOCKS, old_data_in
from nornir_etcd.plan.data.restoration import REVISION_BUMP
from tests.contract.backups import TIMEOUT, database
from tests.contract.clients import client_of, put
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.releases import newest_release, older_minor, programs

if TYPE_CHECKING:
    from collections.abc import Iterator

    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.backups.snapshot import Snapshot

pytestmark = pytest.mark.contract

QUICK_ELECTION = ("--heartbeat-interval=5", "--election-timeout=50")
RAISED = (f"--bump-revision={REVISION_BUMP}", "--mark-compacted")
SECRETS = b"/registry/secrets/shop/"
ENCRYPTED = b"k8s:enc:aescbc:v1:first:" + b"x" * 500


def ignore(_: int) -> None:
    """Show no progress."""


@pytest.fixture(autouse=True)
def _without_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    """Nobody else uses these members, and the pauses of a scan would double the time."""
    monkeypatch.setattr("nornir_etcd.etcd_client.scan.PAUSE_FACTOR", 0)


@pytest.fixture(scope="module")
def tools(tmp_path_factory: pytest.TempPathFactory) -> Path:
    release = newest_release(
        "etcd 3.5 that raises the revision",
        lambda version: version.series == (3, 5) and has_feature(version, BUMP_REVISION),
    )
    return programs(release, tmp_path_factory.mktemp("tools"))


@contextmanager
def running(cluster: EtcdCluster, tools: Path) -> Iterator[MultiEndpointEtcd3Client]:
    cluster.nodes[0].binary = tools / "etcd"
    with cluster, client_of(cluster) as client:
        yield client


@contextmanager
def opened(content: bytes, folder: Path) -> Iterator[Snapshot]:
    path = folder / "read.db"
    path.write_bytes(content)
    with open_snapshot(path, "file", list, ignore) as snapshot:
        yield snapshot


def file_of(cluster: EtcdCluster) -> Path:
    return cluster.directory / "m1/member/snap/db"


def restore(cluster: EtcdCluster, tool: Path, content: bytes, *flags: str) -> bytes:
    """Replace the data of the stopped member, and return its database as the tool has left it."""
    source = cluster.directory / "source.db"
    source.write_bytes(content)
    shutil.rmtree(cluster.directory / "m1")
    member = [flag for flag in cluster.nodes[0].arguments if flag.startswith(("--name", "--data-dir", "--initial-"))]
    subprocess.run([tool, "snapshot", "restore", source, *member, *flags], check=True, timeout=60)  # noqa: S603 - etcd's
    return file_of(cluster).read_bytes()


def write(client: MultiEndpointEtcd3Client) -> int:
    """Fill several pages with Secrets, and return the last revision, which is a deletion."""
    for number in range(20):
        put(client, SECRETS + b"%d" % (number % 15), ENCRYPTED)
    put(client, b"/empty", b"")
    return client.delete(SECRETS + b"3", return_response=True).header.revision


def all_keys(client: MultiEndpointEtcd3Client, revision: int = 0) -> Any:
    return rpc.call_etcd(client, "KV/Range", TIMEOUT, key=b"\0", range_end=b"\0", revision=revision)


def assert_keys_agree(client: MultiEndpointEtcd3Client, content: bytes, folder: Path) -> None:
    """Compare what the readers of keys find in a file, and in the member, with the member's answers."""
    answer = all_keys(client)
    compacted = max(0, rpc.hash_kv(client, revision=0, timeout=TIMEOUT).compact_revision)
    old = old_data_in(lambda start, size: content[start : start + size], "1", 0)
    assert (old.revision, old.compacted) == (answer.header.revision, compacted)
    scan = KeyScan(client, timeout=TIMEOUT, report_progress=ignore)
    with opened(content, folder) as snapshot, StoredValues(snapshot, ignore) as values:
        contents = SnapshotContents(snapshot, ignore)
        sizes = {pair.key: pair.ByteSize() for pair in answer.kvs}
        assert {key: size for key, size, *_ in scan} == sizes
        deleted = {key for key, _, created in values.changes(b"") if not created}
        assert {key: size for key, size, *_ in contents} == dict.fromkeys(deleted, 0) | sizes
        passing = PassingContents("m1", len(content), [content[:70_001], content[70_001:]])
        assert (list(passing), passing.lease_count) == (list(contents), contents.lease_count)
        assert deleted <= {SECRETS + b"3"}
        for source in (scan, contents, passing, values):
            assert (source.revision, source.compact_revision) == (answer.header.revision, compacted)
        for revision in (0, compacted):
            names = [(pair.key, pair.create_revision, bool(pair.lease)) for pair in all_keys(client, revision).kvs]
            assert list(values.names(b"", revision)) == names
        for pair in answer.kvs:
            assert next(values.versions(pair.key)) == (pair.mod_revision, pair.create_revision, pair.value)
        assert contents.lease_count == len({pair.lease for pair in answer.kvs} - {0})
        secrets = sum(row.count for row in count_encryption(snapshot, ignore))
        assert secrets == sum(key.startswith(SECRETS) for key in sizes)
    assert rpc.count_keys(client, revision=0, timeout=TIMEOUT) == len(sizes)


def assert_readers_agree(client: MultiEndpointEtcd3Client, folder: Path) -> bytes:
    """Try all readers on a new snapshot, and return it."""
    content = database(client)
    assert_keys_agree(client, content, folder)
    status = rpc.member_status(client, timeout=TIMEOUT)
    with opened(content, folder) as snapshot:
        listed = members_in_database(file_reader(snapshot.file))
        term, index = last_applied_entry(file_reader(snapshot.file))
        assert term in {0, status.raft_term}
        assert 0 < index <= status.raft_applied_index
    data = folder / "m1/member"
    newest = max(data.glob("snap/*.snap"), default=None)
    logs = map(Path.read_bytes, sorted(data.glob("wal/*.wal")))
    members = current_members(listed, index, newest.read_bytes() if newest else b"", lambda _: logs)
    assert {member.id for member in members} == {
        member.id for member in read_current_members(client, timeout=TIMEOUT).members
    }
    return content


def test_readers_agree_with_etcd_through_the_life_of_a_database(tools: Path, tmp_path: Path) -> None:
    older = programs(older_minor(), tmp_path)
    cluster = EtcdCluster(tmp_path, flags=QUICK_ELECTION)
    with running(cluster, older) as client:
        grant(client, 7, ttl=3600, timeout=TIMEOUT)
        client.put("/leased", "value", lease=7)
        member_add(client, peer_url=cluster.joining().peer_url, timeout=TIMEOUT)  # A restore by 3.4 leaves it listed.
        write(client)
        saved = assert_readers_agree(client, tmp_path)
    restore(cluster, older / "etcdctl", saved, "--initial-cluster-token=older")
    for release in (older, tools):
        with running(cluster, release) as client:
            if release == older:  # Only the log shows that this one is a member.
                member_add(client, peer_url=cluster.joining().peer_url, timeout=TIMEOUT)
            write(client)
            saved = assert_readers_agree(client, tmp_path)
    for token in ("once", "twice", "recovered"):
        flags = [*RAISED, f"--initial-cluster-token={token}"]
        if token == "recovered":  # noqa: S105 - no password
            saved = file_of(cluster).read_bytes()
            flags.append("--skip-hash-check")
        never_started = restore(cluster, tools / "etcdutl", saved, *flags)
        with running(cluster, tools) as client:
            assert_keys_agree(client, never_started, tmp_path)
            assert_readers_agree(client, tmp_path)
            revision = write(client)
            saved = assert_readers_agree(client, tmp_path)
    assert revision > 3 * REVISION_BUMP
    with running(cluster, tools) as client:
        client.compact(revision, physical=True)
        assert_readers_agree(client, tmp_path)
        client.defragment()
        assert_readers_agree(client, tmp_path)


@pytest.mark.parametrize("keys", [0, 1])
def test_a_bump_at_the_very_end_of_a_small_bucket_is_read(keys: int, tools: Path, tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path, flags=QUICK_ELECTION)
    with running(cluster, tools) as client:
        for number in range(keys):
            put(client, b"/%d" % number)
        saved = database(client)
    marked = restore(cluster, tools / "etcdutl", saved, *RAISED)
    # etcdutl refuses a bump without --mark-compacted, so the mark gets a name that etcd does not know.
    file_of(cluster).write_bytes(marked.replace(b"scheduledCompactRev", b"scheduledCompactOff"))
    with running(cluster, tools) as client:
        assert all_keys(client, revision=1).header.revision >= REVISION_BUMP
        assert_readers_agree(client, tmp_path)


def test_a_compaction_counts_before_it_has_finished(tools: Path, tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path, flags=[*QUICK_ELECTION, "--experimental-compaction-batch-limit=1"])
    with running(cluster, tools) as client:
        for _ in range(10):  # etcd rests for 10 ms after each batch
            rpc.call_etcd(
                client, "KV/Txn", TIMEOUT, success=[{"request_put": {"key": b"/%d" % key}} for key in range(128)]
            )
        client.compact(write(client) - 1)
        assert b"finishedCompactRev" not in assert_readers_agree(client, tmp_path)


def test_a_revision_that_has_lost_its_value_is_not_taken_for_a_bump(tools: Path, tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path, flags=QUICK_ELECTION)
    with running(cluster, tools) as client:
        revision = put(client, b"/only")
        size = all_keys(client).kvs[0].ByteSize()
        content = database(client)[:-32]
    entry = LITTLE_ENDIAN.leaf
    name = struct.pack(">QcQ", revision, b"_", 0)
    intact = entry.pack(0, entry.size, len(name), size) + name + b"\n\x05/only"
    without_size = entry.pack(0, entry.size, len(name), 0)
    for damaged in (
        without_size + intact[entry.size :],
        without_size,
        without_size + struct.pack(">QcQ", revision, b"_", 1),
        entry.pack(0, entry.size, len(name) + 1, 0) + name + b"t",
        intact[: entry.size] + name,
        intact[: entry.size] + name + b"\n",
    ):
        with opened(content.replace(intact, damaged.ljust(len(intact), b"\0")), tmp_path) as snapshot:
            with pytest.raises(BackupDamaged):
                list(SnapshotContents(snapshot, ignore))
            with pytest.raises(BackupDamaged), StoredValues(snapshot, ignore):
                pass


def test_the_newest_revisions_of_a_stopped_member_are_read_up_to_a_limit(tools: Path, tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path, flags=QUICK_ELECTION)
    with running(cluster, tools) as client:
        large = [put(client, b"/large", bytes(2 * BLOCK_BYTES)) for _ in range(MAX_BLOCKS)]
        locked = put(client, LOCK_KEY)
        client.delete(LOCK_KEY)
        puts = [{"request_put": {"key": b"/%d" % key, "value": ENCRYPTED}} for key in range(100)]
        rpc.call_etcd(client, "KV/Txn", TIMEOUT, success=puts)
        newest = write(client)
        database(client)  # A snapshot commits all writes to the file.
    with file_of(cluster).open("rb") as file:
        complete = old_data_in(file_reader(file), "1", large[-1])
        limited = old_data_in(file_reader(file), "1", 1)
    assert complete.by_clients == tuple(range(newest, locked + 1, -1))
    assert complete.by_program == limited.by_program == (locked + 1, locked)
    assert (limited.revision, large[-1] in limited.by_clients, large[0] in limited.by_clients) == (newest, True, False)

"""The digest of a snapshot has the hash, the keys and the revisions that etcd itself reports."""

from __future__ import annotations

import random
import subprocess
from contextlib import suppress

import pytest

from nornir_etcd.apply.data.lineage import KUBE_SYSTEM, key_sample_of, read_key_sample
from nornir_etcd.etcd import digest as digests
from nornir_etcd.etcd.digest import DigestBuilder
from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.revisions import newest_revision
from tests.contract.backups import TIMEOUT, cluster_of, database
from tests.contract.clients import client_of, put
from tests.contract.releases import RELEASES, programs, version_of

pytestmark = [pytest.mark.contract, pytest.mark.parametrize("release", RELEASES)]


@pytest.fixture
def client(release, tmp_path):
    with cluster_of(tmp_path / "cluster", programs(release, tmp_path)) as cluster, client_of(cluster) as client:
        yield client


def digest_of(content, chunk=70_001):
    builder = DigestBuilder(KUBE_SYSTEM)
    for start in range(0, len(content), chunk):
        builder.update(content[start : start + chunk])
    return builder.finish()


def assert_as_etcd(client):
    digest = digest_of(database(client))
    assert digest.hash_kv(digest.revision, digest.compact_revision) == rpc.hash_kv(client, revision=0, timeout=TIMEOUT)
    assert digest.count_keys(digest.revision) == rpc.count_keys(client, revision=0, timeout=TIMEOUT)
    assert key_sample_of(digest) == read_key_sample(client, revision=0, timeout=TIMEOUT)
    return digest


def change(client, chance, count):
    """Write and delete keys, in transactions, with values from nothing to many pages."""
    for _ in range(count):
        keys = [b"/k/%d" % number + b"x" * (200 * (number == 7)) for number in chance.sample(range(150), 4)]
        sizes = (chance.choice((0, 9, 300, 4000, 30_000)) for _ in keys)
        operations = [
            {"request_put": {"key": key, "value": chance.randbytes(size)}}
            for key, size in zip(keys, sizes, strict=True)
        ]
        rpc.call_etcd(client, "KV/Txn", TIMEOUT, success=operations[: chance.randint(1, 4)])
        if chance.random() < 0.3:
            client.delete_prefix(b"/k/%d" % chance.randrange(5, 150))


def test_it_matches_after_any_writes_deletions_and_compactions(client):
    chance = random.Random(1)  # noqa: S311 - the same changes in every run
    assert_as_etcd(client)
    put(client, KUBE_SYSTEM, b"uid")
    compacted = assert_as_etcd(client).compact_revision
    for _ in range(25):
        change(client, chance, chance.choice((1, 3, 40)))
        digest = assert_as_etcd(client)
        earlier = chance.randint(compacted + 1, digest.revision)
        assert digest.hash_kv(earlier, compacted) == rpc.hash_kv(client, revision=earlier, timeout=TIMEOUT)
        assert digest.count_keys(earlier) == rpc.count_keys(client, revision=earlier, timeout=TIMEOUT)
        if chance.random() < 0.5:
            compacted = chance.choice((earlier, digest.revision))
            client.compact(compacted, physical=True)
            assert digest.hash_kv(digest.revision, compacted) == rpc.hash_kv(client, revision=0, timeout=TIMEOUT)
            assert_as_etcd(client)


@pytest.mark.parametrize("back", [0, 1, 2])
def test_it_matches_if_no_key_is_left(client, back):
    for key in (b"a", b"b", b"a"):
        put(client, key)
    client.delete(b"a")
    client.delete(b"b")
    before = assert_as_etcd(client)
    client.compact(before.revision - back, physical=True)
    after = assert_as_etcd(client)
    assert before.hash_kv(after.revision, after.compact_revision) == after.hash_kv(
        after.revision, after.compact_revision
    )


def test_the_sample_has_no_gap_if_most_of_the_first_keys_are_deleted(client, monkeypatch):
    monkeypatch.setattr(digests, "MAX_FIRST_NAMES", 8)
    put(client, KUBE_SYSTEM)
    for number in random.Random(2).sample(range(60), 60):  # noqa: S311 - the same order in every run
        put(client, b"/a/%02d" % number)
    for number in range(6):
        client.delete(b"/a/%02d" % number)
    sample = key_sample_of(digest_of(database(client)))
    whole = read_key_sample(client, revision=0, timeout=TIMEOUT)
    assert 2 <= len(sample.first) < 54
    assert (sample.first, sample.namespace, sample.is_complete) == (
        whole.first[: len(sample.first)],
        whole.namespace,
        False,
    )


def test_it_matches_after_restores_that_raised_the_revision(release, client, tmp_path):
    if not has_feature(version_of(release), BUMP_REVISION):
        return
    put(client, b"key")
    content = database(client)
    for number in range(2):
        (tmp_path / "snapshot").write_bytes(content)
        restored = cluster_of(tmp_path / f"restored-{number}", programs(release, tmp_path))
        (node,) = restored.nodes
        flags = [flag for flag in node.arguments if flag.startswith(("--name", "--data-dir", "--initial"))]
        tool = [node.binary.with_name("etcdutl"), "snapshot", "restore", tmp_path / "snapshot", *flags]
        subprocess.run([*tool, "--bump-revision=1000", "--mark-compacted"], check=True, capture_output=True)  # noqa: S603
        with restored, client_of(restored) as again:
            assert assert_as_etcd(again).revision == newest_revision(again, timeout=TIMEOUT) > 1000
            again.compact(put(again, b"key"), physical=True)
            assert_as_etcd(again)
            content = database(again)


def test_a_damaged_database_has_a_digest_or_a_value_error(client):
    chance = random.Random(3)  # noqa: S311 - the same damage in every run
    change(client, chance, 25)
    content = database(client)
    whole = digest_of(content)
    for _ in range(300):
        damaged = bytearray(content)
        start = chance.randrange(len(content) // 4096) * 4096 + chance.randrange(64)
        damaged[start : start + 4] = chance.choice((bytes(4), b"\xff" * 4, chance.randbytes(4)))
        with suppress(ValueError):
            digest = digest_of(bytes(damaged))
            digest.hash_kv(digest.revision, digest.compact_revision)
            key_sample_of(digest)
    for size in (0, 100, 4096, len(content) // 2):
        with pytest.raises(ValueError, match="database"):
            digest_of(content[:size])
    assert digest_of(content, chunk=999).hash_kv(whole.revision, 0) == whole.hash_kv(whole.revision, 0)

"""Values are counted by provider and key: live, in a snapshot, and by the proof of a backup."""

from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.temporary_etcd import restore as prove
from nornir_etcd.apply.temporary_etcd.on_controller import restore_on_controller
from nornir_etcd.backups import catalogue
from nornir_etcd.backups.encrypted_values import count_encryption
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.snapshot import open_snapshot
from nornir_etcd.backups.stream import no_space_error
from nornir_etcd.engine.backup_ages import backup_lines, backup_report, start_reading_backups
from nornir_etcd.etcd.encryption_counts import EncryptionCount
from tests.contract import backups
from tests.contract.backups import TIMEOUT, tools
from tests.contract.clients import client_of, endpoints, put
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir
from tests.contract.readings import live, offline, usage_in
from tests.contract.releases import OWN, RELEASES, programs
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from etcd3 import MultiEndpointEtcd3Client


pytestmark = pytest.mark.contract

PLAIN = b"k8s\0plain"
LONG = "/registry/secrets/shop/" + "n" * 253
COUNTS = [
    ("secrets", "aescbc", "new", 201, "/registry/secrets/ci/000"),
    ("secrets", "identity", "", 2, "/registry/secrets/shop/decrypted"),
    ("secrets", "kms", "vault", 1, LONG),
    ("configmaps", "identity", "", 1, "/registry/configmaps/ci/plain"),
    ("configmaps", "secretbox", "box", 1, "/registry/configmaps/shop/encrypted"),
]


def encrypted(header: str) -> bytes:
    return f"k8s:enc:{header}:".encode() + os.urandom(400)


def write_values(client: MultiEndpointEtcd3Client) -> None:
    """Write what `COUNTS` has. No value that exists is under the key `old`."""
    for name in ("rotated", "decrypted", "deleted"):
        put(client, f"/registry/secrets/shop/{name}".encode(), encrypted("aescbc:v1:old"))
    for number in range(200):
        put(client, b"/registry/secrets/ci/%03d" % number, encrypted("aescbc:v1:new"))
    put(client, b"/registry/secrets/shop/rotated", encrypted("aescbc:v1:new"))
    put(client, b"/registry/secrets/shop/decrypted", PLAIN)
    client.delete(b"/registry/secrets/shop/deleted")
    put(client, b"/registry/secrets/shop/quoting", b"k8s\0" + encrypted("aescbc:v1:old"))
    put(client, LONG.encode(), encrypted("kms:v2:vault"))
    put(client, b"/registry/configmaps/ci/plain", PLAIN)
    put(client, b"/registry/configmaps/shop/encrypted", encrypted("secretbox:v1:box"))
    put(client, b"/registry/pods/shop/k8s:enc:aescbc:v1:old:", PLAIN)
    put(client, b"/vault/secrets/shop/foreign", b"of another program")


def rows(counts: Iterable[EncryptionCount]) -> list[tuple[str, str, str, int, str]]:
    return [(row.resource, row.provider, row.key, row.count, row.example) for row in counts]


@pytest.mark.parametrize("release", RELEASES)
def test_only_the_newest_revision_of_a_key_that_exists_counts(release: str, tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path)
    cluster.nodes[0].binary = programs(release, tmp_path) / "etcd"
    with cluster, client_of(cluster) as client:
        assert usage_in(live(cluster)).encryption == []
        write_values(client)
        assert rows(usage_in(live(cluster)).encryption) == COUNTS
        assert rows(offline(client, tmp_path).encryption) == COUNTS
    with open_snapshot(tmp_path / "snapshot.db", "file", list, lambda _: None) as snapshot:
        assert rows(count_encryption(snapshot, lambda _: None)) == COUNTS


def test_a_report_has_what_the_last_test_restore_has_counted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    work = tmp_path / "work"
    work.mkdir()
    monkeypatch.setenv("PATH", f"{programs(OWN, tmp_path)}:{os.defpath}")
    secrets = "Secrets: 201 with aescbc key new, 1 with KMS plugin vault, 2 in plain text"
    with EtcdCluster(tmp_path) as cluster, client_of(cluster) as client:
        write_values(client)
        assert run(PROGRAM, "backup", "create", *endpoints(cluster), cwd=work).code == 0
        store = FolderStore(work / "backups")
        manifest = catalogue.read_backup_manifest(store, *catalogue.list_complete_backups(store, "endpoints"))
        nr, model = nornir(cluster, deploy_name="endpoints", etcd_backup_store=str(work / "backups"))
        assert prove.describe_test_restore(manifest, prove.run_test_restore(nr, model, manifest)).endswith(
            f"it was saved; {secrets}"
        )
    report = backup_report(start_reading_backups(model)())
    assert list(backup_lines(report, report.newest_at))[1:] == [f"the last test restore counted {secrets}"]
    assert rows(report.encryption) == COUNTS


def test_a_backup_is_proven_even_if_its_values_cannot_be_counted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise no_space_error("database or disk is full")

    monkeypatch.setattr(prove, "count_encryption", fail)
    store = FolderStore(tmp_path / "store")
    with EtcdCluster(tmp_path) as cluster, client_of(cluster) as client:
        put(client, b"/registry/secrets/shop/db", PLAIN)
        manifest = backups.stored(store, backups.manifest(client), backups.database(client))
    restore = partial(restore_on_controller, programs=tools(OWN, tmp_path), quota=manifest.quota, timeout=TIMEOUT)
    proof = prove.restore_and_compare(store, manifest, restore, identity=None, timeout=TIMEOUT)
    assert proof.encryption is None
    assert prove.describe_test_restore(manifest, proof) == Mentions("Secrets", "not counted")

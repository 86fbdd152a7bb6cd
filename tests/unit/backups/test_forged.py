"""A forged backup has valid checksums. It still chooses no path or command."""

import hashlib
from pathlib import Path

import pytest

from nornir_etcd.apply.data.unpacked import read_backup_files
from nornir_etcd.backups.archive import SourceFile, save_archive
from nornir_etcd.backups.catalogue import read_backup_history, read_backup_manifest, save_start_record
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.exceptions import BackupDamaged, PkiError
from nornir_etcd.model.backup_manifest import DATABASE, File, KeySample, LineageBreak, LineageRecord
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.lineage import ClusterStartRecord
from nornir_etcd.pki.keys import dump_key
from nornir_etcd.pki.trust import Trust, dump_trust
from nornir_etcd.plan.data.saved_cas import restored_cas
from nornir_etcd.settings import HostVariables
from nornir_etcd.signers.replacement import replace_cas
from nornir_etcd.signers.store import store_of
from tests.unit.backups.samples import database, manifest, stored
from tests.unit.builders import authority

GAP = LineageBreak.model_construct(after="20260102T030405Z; id", reason="")
CAS = ("trust.json", "ca.pem", "ca-key.pem", "authorities/etcd-1/ca.pem", "authorities/etcd-1/ca-key.pem")


@pytest.mark.parametrize(
    ("field", "value", "problem"),
    [
        ("archive", File(name="../west/20260102T030405Z.tar.zst", size=1, sha256=""), "expected the archive"),
        ("archive", File(name="20250102T030405Z.tar.zst", size=1, sha256=""), "expected the archive"),
        ("etcd_version", "3.5.16/../..", "expected a release of etcd"),
        ("line", LineageRecord(breaks=(GAP,), raft_index=1, sample=KeySample()), "cannot be read as the manifest"),
    ],
)
def test_a_manifest_with_a_path_or_a_command_is_damaged(
    field: str, value: object, problem: str, tmp_path: Path
) -> None:
    store = FolderStore(tmp_path)
    earlier = stored(store, hours=-1, content=database(512))
    forged = stored(store, content=database(512)).model_copy(update={field: value})
    store.put(forged.backup.manifest, forged.to_bytes())
    with pytest.raises(BackupDamaged, match=problem):
        read_backup_manifest(store, forged.backup)
    assert read_backup_history(store, "east").manifests == (earlier,)


def test_the_record_of_a_start_with_a_command_is_ignored(tmp_path: Path) -> None:
    store = FolderStore(tmp_path)
    save_start_record(
        store, "east", ClusterStartRecord(cluster_id="cd", after="20260102T030405Z", former_id="ab", breaks=(GAP,))
    )
    assert not read_backup_history(store, "east").starts


def restore_cas(folder: Path, *names: str) -> None:
    """Give a controller without CAs those of a backup, which has these further files for its folder."""
    data = {"etcd_backup_store": str(folder / "backups"), "generate_certs_dir": str(folder / "certs")}
    (cluster,), _ = load_clusters([HostVariables("node-1", "192.0.2.11", (("group etcd", data),))])
    ca = authority()
    contents = dict(zip(CAS, (dump_trust(Trust()), *(ca.pem, dump_key(ca.key)) * 2), strict=True))
    contents |= dict.fromkeys(names, b"x")
    files = [SourceFile(f"controller/{name}", 0o4755, len(content), [content]) for name, content in contents.items()]
    snapshot = bytes(512) + hashlib.sha256(bytes(512)).digest()
    files.append(SourceFile(DATABASE, 0o600, len(snapshot), [snapshot]))
    saved = save_archive(FolderStore(folder / "backups"), manifest(), files, ())
    fetched = read_backup_files(cluster.members[0].settings, saved, lambda _: lambda _: None, ())
    store = store_of(cluster)
    replace_cas(store.directory, store.ca_files(restored_cas(store.read(), (), fetched.controller, {})))


@pytest.mark.costly
def test_cas_are_restored_as_private_files(tmp_path: Path) -> None:
    restore_cas(tmp_path)
    assert {(tmp_path / "certs" / name).stat().st_mode & 0o7777 for name in CAS} == {0o600}


@pytest.mark.costly
@pytest.mark.parametrize("name", ["cfssl/cfssl", ".gitignore", ".git/config", "authorities/a/b/ca.pem"])
def test_no_other_file_gets_into_the_workspace(name: str, tmp_path: Path) -> None:
    with pytest.raises(PkiError, match=f"only CAs.*'{name}'"):
        restore_cas(tmp_path, name)
    assert not (tmp_path / "certs").exists()

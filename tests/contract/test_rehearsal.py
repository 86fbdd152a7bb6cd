"""Backups of every release at hand, proven by restoring them; and backups that only look right."""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
import tempfile
import time
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from etcd3 import etcdrpc

from nornir_etcd.apply.temporary_etcd.on_controller import (
    EtcdBinaries,
    restore_in_scratch_directory,
    restore_on_controller,
    start_temporary_etcd,
)
from nornir_etcd.apply.temporary_etcd.restore import describe_test_restore, restore_and_compare
from nornir_etcd.apply.temporary_etcd.scratch import ScratchDirectory
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.lab.machine import attempts
from tests import proc
from tests.contract import backups
from tests.contract.backups import TIMEOUT, stored, tools
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.releases import OWN, RELEASES
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator

    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.model.backup_manifest import BackupManifest, RestoreTestResult

pytestmark = pytest.mark.contract


@pytest.fixture(autouse=True)
def places(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Path]:
    """Where rehearsals work: empty after each of them, with no process of theirs left."""
    assert tmp_path.exists()  # pytest makes its own folder first, elsewhere
    with tempfile.TemporaryDirectory(prefix="rehearsals-") as folder:  # tmp_path may be too long for a socket
        monkeypatch.setattr(tempfile, "tempdir", folder)
        yield Path(folder)
        assert not list(Path(folder).iterdir())
        # A shell that deleted the folder ends a moment later.
        assert any(not [line for line in proc.command_lines() if folder in line] for _ in attempts(10))


@pytest.fixture
def store(tmp_path: Path) -> FolderStore:
    return FolderStore(tmp_path / "store")


@pytest.fixture(scope="module")
def own(tmp_path_factory: pytest.TempPathFactory) -> EtcdBinaries:
    return tools(OWN, tmp_path_factory.mktemp("own"))


@contextmanager
def client_of(directory: Path, with_programs: EtcdBinaries) -> Iterator[MultiEndpointEtcd3Client]:
    """An etcd with some history: keys that were changed, deleted and compacted."""
    cluster = EtcdCluster(directory)
    cluster.nodes[0].binary = Path(with_programs.etcd[0])
    with cluster:
        cluster.wait_healthy()
        with closing(cluster.open(cluster.nodes[0], timeout=TIMEOUT)) as plugin:
            client = plugin.connection
            for number in range(30):
                client.put(f"key{number % 10}", f"value{number}")
            client.delete("key9")
            client.compact(20, physical=True)
            yield client


@pytest.fixture(scope="module")
def taken(own: EtcdBinaries, tmp_path_factory: pytest.TempPathFactory) -> tuple[BackupManifest, bytes]:
    """A manifest without an archive, and its database."""
    with client_of(tmp_path_factory.mktemp("one"), own) as client:
        return backups.manifest(client), backups.database(client)


def command(line: str) -> None:
    subprocess.run(line.split(), check=True, capture_output=True, timeout=TIMEOUT)  # noqa: S603 - etcdctl or mount


def run(store: FolderStore, manifest: BackupManifest, with_programs: EtcdBinaries) -> RestoreTestResult:
    how = partial(restore_on_controller, programs=with_programs, quota=manifest.quota, timeout=TIMEOUT)
    return restore_and_compare(store, manifest, how, identity=None, timeout=TIMEOUT)


def refused(store: FolderStore, manifest: BackupManifest, content: bytes, with_programs: EtcdBinaries) -> str:
    with pytest.raises(BackupError) as caught:
        run(store, stored(store, manifest, content), with_programs)
    line = str(caught.value)
    assert line == Mentions(manifest.backup.id, "example", "test restore failed")
    assert "\n" not in line
    return line


@pytest.mark.parametrize("release", RELEASES)
def test_a_backup_is_proven_by_its_own_release(release: str, store: FolderStore, tmp_path: Path) -> None:
    used = tools(release, tmp_path)
    with client_of(tmp_path / "one", used) as client:
        first = backups.manifest(client)
        client.put("later", "is in the database, but maybe not in the manifest")
        manifest = stored(
            store, first.model_copy(update={"last_revision": first.revision + 1}), backups.database(client)
        )
    proof = run(store, manifest, used)
    assert describe_test_restore(manifest, proof) == Mentions(
        "test restore passed", f"{proof.seconds:.1f} s", "9 keys", "revision 32", "same hash", lines=1
    )


@pytest.mark.parametrize("release", RELEASES)
def test_a_backup_is_proven_if_its_newest_revision_is_the_compacted_one(
    release: str, store: FolderStore, tmp_path: Path
) -> None:
    """As after a restore."""
    used = tools(release, tmp_path)
    with client_of(tmp_path / "one", used) as client:
        client.compact(32, physical=True)
        manifest = backups.manifest(client)
        assert manifest.revision == manifest.compact_revision == 32
        manifest = stored(store, manifest, backups.database(client))
    run(store, manifest, used)


@pytest.mark.parametrize("release", RELEASES)
def test_a_backup_under_alarms_is_proven_and_one_that_fills_the_quota_is_not(
    release: str, store: FolderStore, tmp_path: Path
) -> None:
    """etcd arms the alarms of a snapshot again, though their members are gone. Then it refuses all writes."""
    used = tools(release, tmp_path)
    with client_of(tmp_path / "one", used) as client:
        for kind in (1, 2):
            arm = etcdrpc.AlarmRequest(action=etcdrpc.AlarmRequest.ACTIVATE, memberID=7, alarm=kind)
            client.maintenancestub.Alarm(arm, timeout=TIMEOUT)
        manifest = backups.manifest(client)
        content = backups.database(client)
    run(store, stored(store, manifest, content), used)
    small = manifest.model_copy(update={"quota": len(content) - 32})
    line = refused(FolderStore(tmp_path / "other"), small, content, used)
    assert "the restored etcd refuses writes: RESOURCE_EXHAUSTED" in line


def test_a_database_of_another_revision_is_refused(
    store: FolderStore, taken: tuple[BackupManifest, bytes], own: EtcdBinaries, tmp_path: Path
) -> None:
    manifest, content = taken
    later = manifest.model_copy(update={"revision": 40, "last_revision": 41})
    assert refused(store, later, content, own) == Mentions("40 to 41", "revision 32")
    earlier = manifest.model_copy(update={"revision": 29, "last_revision": 29})
    assert "expected revision 29, found revision 32" in refused(FolderStore(tmp_path / "other"), earlier, content, own)


def test_one_changed_value_is_found_though_all_checksums_fit(
    store: FolderStore, taken: tuple[BackupManifest, bytes], own: EtcdBinaries
) -> None:
    manifest, content = taken
    changed = content[:-32].replace(b"value29", b"value28")  # also in free pages, which still have older copies
    line = refused(store, manifest, changed + hashlib.sha256(changed).digest(), own)
    assert line == Mentions("revision 32", "9 keys", f"hash {manifest.hash_kv}")


def test_a_snapshot_that_was_restored_changed_and_saved_again_is_found(
    store: FolderStore, taken: tuple[BackupManifest, bytes], own: EtcdBinaries
) -> None:
    """The forger lets etcd itself write database and checksum, and puts the deleted key back."""
    manifest, content = taken
    with ScratchDirectory(0) as place:
        (place.folder / "etcd.db").write_bytes(content)
        restore_in_scratch_directory(place, own, "etcd.db", timeout=TIMEOUT)
        with start_temporary_etcd(place, own, quota=2**31, timeout=TIMEOUT) as client:
            client.put("key9", "another")
            again = backups.database(client)
    wide = manifest.model_copy(update={"revision": 33, "last_revision": 33})
    assert refused(store, wide, again, own) == Mentions("revision 33", "9 keys")


def test_a_truncated_archive_and_a_database_that_is_none_are_refused(
    store: FolderStore, taken: tuple[BackupManifest, bytes], own: EtcdBinaries, tmp_path: Path
) -> None:
    manifest, content = taken
    damaged = content[:8192] + bytes(len(content) - 8192 - 32)
    with pytest.raises(BackupDamaged, match=r"test restore failed.*(cannot be restored|does not start)"):
        run(store, stored(store, manifest, damaged + hashlib.sha256(damaged).digest()), own)
    (archive,) = (tmp_path / "store/example").glob("*.tar.zst")
    os.truncate(archive, archive.stat().st_size // 2)
    found = stored(FolderStore(tmp_path / "other"), manifest, content)
    with pytest.raises(BackupError, match="test restore failed"):
        run(store, found, own)


def test_an_etcd_that_does_not_start_is_reported_with_its_crash_log(
    store: FolderStore, taken: tuple[BackupManifest, bytes], own: EtcdBinaries
) -> None:
    manifest, content = taken
    small = own._replace(etcd=(*own.etcd, "--quota-backend-bytes=none"))
    assert "etcd does not start with it: " in refused(store, manifest, content, small)


def test_without_enough_space_nothing_is_unpacked(
    store: FolderStore, taken: tuple[BackupManifest, bytes], own: EtcdBinaries, monkeypatch: pytest.MonkeyPatch
) -> None:
    manifest, content = taken
    usage: Any = type("usage", (), {"free": 1024})
    monkeypatch.setattr("nornir_etcd.apply.temporary_etcd.scratch.shutil.disk_usage", lambda _: usage)
    line = refused(store, manifest, content, own)
    assert line == Mentions("found 1.00 KiB", "TMPDIR")


def test_a_killed_controller_leaves_neither_data_nor_processes(places: Path) -> None:
    """`places` sees that nothing is left."""
    script = f"""if True:
        import tempfile, time
        from nornir_etcd.apply.temporary_etcd.scratch import ScratchDirectory
        tempfile.tempdir = {str(places)!r}
        with ScratchDirectory(0) as place:
            (place.folder / "etcd.db").write_bytes(b"secret")
            place.start(["tail", "-f", str(place.folder / "etcd.db")], "log")
            print(place.folder, flush=True)
            time.sleep(60)
    """
    with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, text=True) as controller:  # noqa: S603
        assert controller.stdout is not None
        folder = Path(controller.stdout.readline().strip())
        assert folder.stat().st_mode & 0o777 == 0o700
        controller.kill()
    deadline = time.monotonic() + TIMEOUT
    while folder.exists():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_a_backup_with_authentication_is_proven(store: FolderStore, own: EtcdBinaries, tmp_path: Path) -> None:
    with EtcdCluster(tmp_path / "one") as cluster:
        cluster.wait_healthy()
        node = cluster.nodes[0]
        root = cluster.ca.leaf("root")
        tls = f"--cacert={cluster.ca.path} --cert={root.cert} --key={root.key}"
        for words in ("user add root --new-user-password=secret", "user grant-role root root", "auth enable"):
            command(f"{Path(own.etcd[0]).with_name('etcdctl')} --endpoints={node.client_url} {tls} {words}")
        with closing(cluster.open(node, cert=str(root.cert), key=str(root.key))) as plugin:
            manifest = stored(store, backups.manifest(plugin.connection), backups.database(plugin.connection))
    assert run(store, manifest, own).host == ""


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: mounts a small disk")
@pytest.mark.parametrize("size", ["16k", "1m"])  # too small for the snapshot, and for etcd's WAL
def test_a_disk_that_becomes_full_is_reported_and_nothing_is_left(
    taken: tuple[BackupManifest, bytes], own: EtcdBinaries, places: Path, monkeypatch: pytest.MonkeyPatch, size: str
) -> None:
    """The disk had room when it was checked."""
    usage: Any = type("usage", (), {"free": 2**40})
    monkeypatch.setattr("nornir_etcd.apply.temporary_etcd.scratch.shutil.disk_usage", lambda _: usage)
    with tempfile.TemporaryDirectory(dir=places.parent) as store:
        command(f"mount -t tmpfs -o size={size} tmpfs {places}")
        try:
            line = refused(FolderStore(Path(store)), *taken, own)
            assert not list(places.iterdir())
        finally:
            command(f"umount {places}")
    assert "no space left on device" in line.lower()
    assert line == Mentions("free space", "TMPDIR")

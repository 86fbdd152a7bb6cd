"""Backups of real members of every release at hand: taken under writes, restored, and compared by etcd's own hash."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
import time
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

import pytest
from etcd3 import etcdrpc

from nornir_etcd.backups.archive import fetch, save_archive
from nornir_etcd.backups.catalogue import list_complete_backups, read_saved_order
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.etcd_client import rpc
from nornir_etcd.exceptions import EtcdRefused, EtcdTimeout, EtcdUnreachable
from nornir_etcd.model.backup_manifest import DATABASE
from nornir_etcd.tasks import save_backup
from tests.contract.backups import TIMEOUT, client_of, cluster_of, restore, saved
from tests.contract.etcd_cluster import EtcdCluster, suspend
from tests.contract.inventory import nornir
from tests.contract.releases import OWN, RELEASES, programs
from tests.mentions import Mentions
from tests.unit.program import PROGRAM
from tests.unit.program import run as run_program

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir.core.task import MultiResult

pytestmark = pytest.mark.contract

VALUE = os.urandom(100_000).hex()  # 200 kB
LARGE = 120
"""Values of a database that does not fit into what gRPC and the kernel hold on the way."""
WRITES = 2000


@pytest.fixture(scope="module")
def large(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    """One member with some 25 MB of data."""
    with EtcdCluster(tmp_path_factory.mktemp("large")) as cluster:
        fill(cluster)
        yield cluster


def fill(cluster: EtcdCluster) -> None:
    cluster.wait_healthy()
    with client_of(cluster) as client:
        for number in range(LARGE):
            client.put(f"large{number}", VALUE)


class Writer:
    """Puts key after key until it is stopped, and knows which of them etcd has acknowledged."""

    def __init__(self, cluster: EtcdCluster) -> None:
        self.acknowledged = 0
        self._cluster = cluster
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._write, daemon=True)

    def _write(self) -> None:
        with client_of(self._cluster) as client:
            for number in range(WRITES):
                if self._stop.is_set():
                    return
                client.put(f"key{number}", f"value{number}")
                self.acknowledged = number + 1

    def __enter__(self) -> Self:
        self._thread.start()
        deadline = time.monotonic() + TIMEOUT
        while not self.acknowledged:
            assert time.monotonic() < deadline
            time.sleep(0.01)
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(TIMEOUT)


def run(cluster: EtcdCluster, name: str, **data: Any) -> MultiResult:
    """Run the task on one member."""
    nr, found = nornir(cluster, **data)
    try:
        return nr.filter(name=name).run(task=save_backup, cluster=found)[name]
    finally:
        nr.close_connections(on_failed=True)


@pytest.mark.parametrize("name", RELEASES)
def test_a_backup_under_writes_restores_every_acknowledged_write_with_the_hash_in_its_manifest(
    name: str, tmp_path: Path
) -> None:
    release = programs(name, tmp_path)
    with cluster_of(tmp_path / "one", release) as one:
        fill(one)
        with client_of(one) as client:  # the hash of a compacted database depends on its compact revision
            client.compact(rpc.member_status(client, timeout=TIMEOUT).revision)
        with Writer(one) as writer:
            before = writer.acknowledged
            taken = saved(run(one, "m1", etcd_backup_store=str(tmp_path / "store")))
            assert writer.acknowledged > before, "no write went on meanwhile"
    manifest = taken.manifest
    assert (manifest.member, len(manifest.members)) == ("m1", 1)
    assert manifest.revision <= manifest.last_revision
    found = fetch(FolderStore(tmp_path / "store"), manifest, None, tmp_path / "unpacked", lambda _: None)
    with restore(found[DATABASE], release, tmp_path / "again") as again:
        again.wait_healthy()
        with client_of(again) as client:
            hashed = rpc.hash_kv(client, revision=manifest.revision, timeout=TIMEOUT)
            assert hashed.hash == manifest.hash_kv
            assert rpc.count_keys(client, revision=manifest.revision, timeout=TIMEOUT) == manifest.keys
            assert manifest.revision <= rpc.member_status(client, timeout=TIMEOUT).revision <= manifest.last_revision
            values = {meta.key.decode(): value.decode() for value, meta in client.get_prefix("key")}
            assert {f"key{number}": f"value{number}" for number in range(before)}.items() <= values.items()


def test_a_dry_run_writes_nothing(large: EtcdCluster, tmp_path: Path) -> None:
    nr, found = nornir(large, etcd_backup_store=str(tmp_path / "store"))
    nr.data.dry_run = True
    done = nr.run(task=save_backup, cluster=found)["m1"]
    nr.close_connections()
    assert (done[0].changed, done[0].diff, done[0].result) == (True, f"+ {tmp_path}/store/example: a backup\n", None)
    assert not (tmp_path / "store").exists()


def test_a_backup_under_an_alarm_reports_the_alarm(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path / "one") as cluster:
        cluster.wait_healthy()
        with client_of(cluster) as client:
            arm = etcdrpc.AlarmRequest(action=etcdrpc.AlarmRequest.ACTIVATE, memberID=7, alarm=1)
            client.maintenancestub.Alarm(arm, timeout=TIMEOUT)
        taken = saved(run(cluster, "m1", etcd_backup_store=str(tmp_path / "store")))
    assert taken.manifest.alarms == ("NOSPACE",)
    assert Mentions("example:", "saved", "NOSPACE") in taken.lines


def test_backups_in_a_row_have_their_own_names_and_replace_the_oldest(large: EtcdCluster, tmp_path: Path) -> None:
    keep = {f"etcd_backup_keep_{period}": 0 for period in ("hourly", "daily", "weekly")} | {"etcd_backup_keep_last": 2}
    taken = [saved(run(large, "m1", etcd_backup_store=str(tmp_path), **keep)) for _ in range(3)]
    ids = [one.manifest.backup.id for one in taken]
    assert len(set(ids)) == 3
    assert [one.removed for one in taken] == [(), (), (f"example/{ids[0]}.json", f"example/{ids[0]}.tar.zst")]
    assert [one.id for one in list_complete_backups(FolderStore(tmp_path), "example")] == ids[1:]
    assert f"example: removed older backups: {ids[0]}" in taken[-1].lines
    later = taken[-1].manifest.backup._replace(time=taken[-1].manifest.created_at + timedelta(days=1))
    (tmp_path / later.manifest).write_bytes(b"")  # of a machine whose clock is ahead
    last = saved(run(large, "m1", etcd_backup_store=str(tmp_path), **keep))
    assert last.removed == (f"example/{ids[1]}.json", f"example/{ids[1]}.tar.zst")
    assert Mentions("dated later", later.id, "clock") in last.lines


def test_a_backup_is_the_newest_even_if_an_older_one_is_dated_in_the_future(large, tmp_path):
    store = FolderStore(tmp_path)
    first = saved(run(large, "m1", etcd_backup_store=str(tmp_path))).manifest
    next_year = first.model_copy(update={"created_at": first.created_at + timedelta(days=365), "cluster_id": "ab"})
    future = save_archive(store, next_year, [], ())
    keep = {f"etcd_backup_keep_{kind}": 0 for kind in ("hourly", "daily", "weekly")} | {"etcd_backup_keep_last": 1}
    last = saved(run(large, "m1", etcd_backup_store=str(tmp_path), **keep))
    assert Mentions(future.backup.id, "clock") in last.notes
    assert read_saved_order(store, "example") == (future.backup, last.manifest.backup)


def test_without_a_quorum_or_a_member_no_backup_is_saved(tmp_path: Path) -> None:
    store = tmp_path / "store"
    with EtcdCluster(tmp_path / "three", 3) as cluster:
        cluster.wait_healthy()
        for node in cluster.nodes[1:]:
            node.stop(signal.SIGKILL)
        assert isinstance(run(cluster, "m1", etcd_backup_store=str(store), etcd_timeout=1)[0].exception, EtcdTimeout)
        assert isinstance(run(cluster, "m2", etcd_backup_store=str(store))[0].exception, EtcdUnreachable)
    assert not store.exists()


def _interrupted(cluster: EtcdCluster, store: Path, monkeypatch: pytest.MonkeyPatch, action: Callable[[], Any]) -> str:
    """Do something once the stream has begun; return the error. Nothing may be left in the store."""
    real = rpc.snapshot

    def snapshot(*args: Any, **keywords: Any) -> Iterator[Any]:
        stream = real(*args, **keywords)
        try:
            for number, answer in enumerate(stream):
                if number == 1:  # the figures are known
                    action()
                yield answer
        finally:
            stream.close()

    monkeypatch.setattr(rpc, "snapshot", snapshot)
    done = run(cluster, "m1", etcd_backup_store=str(store), etcd_snapshot_timeout=3)
    assert done.failed
    assert list_complete_backups(FolderStore(store), "example") == ()
    assert [path.name for path in (store / "example").iterdir() if "tar" in path.name] == []
    return str(done[0].exception)


def test_a_member_that_is_killed_or_hangs_while_it_sends_leaves_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with EtcdCluster(tmp_path / "one") as cluster:
        fill(cluster)
        node = cluster.nodes[0]
        process = node.process
        assert process is not None
        line = _interrupted(cluster, tmp_path / "store", monkeypatch, lambda: suspend(process))
        assert line == Mentions("snapshot", f"{node.address}:2379", "timed out", "3 s")
        assert line == Mentions("without progress", "bytes still to come", "etcd_snapshot_timeout")
        process.send_signal(signal.SIGCONT)
        monkeypatch.undo()
        line = _interrupted(cluster, tmp_path / "store", monkeypatch, lambda: node.stop(signal.SIGKILL))
        assert line == Mentions("snapshot", f"{node.address}:2379", "broke off")
        assert " bytes still to come (" in line


def test_a_client_that_may_not_read_all_gets_no_backup(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path / "one") as cluster:
        cluster.wait_healthy()
        tool = programs(OWN, tmp_path) / "etcdctl"
        files = cluster.client_files
        node = cluster.nodes[0]
        for words in ("user add root --new-user-password=secret", "user grant-role root root", "auth enable"):
            tls = (f"--cacert={cluster.ca.path}", f"--cert={files.cert}", f"--key={files.key}")
            command = [str(tool), f"--endpoints={node.client_url}", *tls, *words.split()]
            subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT)  # noqa: S603 - as above
        done = run(cluster, "m1", etcd_backup_store=str(tmp_path / "store"))
    assert isinstance(done[0].exception, EtcdRefused)
    assert not (tmp_path / "store").exists()


def test_the_command_saves_any_etcd_by_its_endpoints_from_a_follower(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path / "three", 3) as cluster:
        cluster.wait_healthy()
        files = cluster.client_files
        argv = ["backup", "create", "--endpoints", ",".join(node.client_url for node in cluster.nodes)]
        argv += ["--cacert", str(cluster.ca.path), "--cert", str(files.cert), "--key", str(files.key)]
        argv += ["--set", f"etcd_backup_store={tmp_path}/store"]
        planned = run_program(PROGRAM, *argv, "--dry-run", cwd=tmp_path)
        assert (planned.code, "1 step planned" in planned.out) == (0, True), planned.out + planned.err
        assert not (tmp_path / "store").exists()
        done = run_program(PROGRAM, *argv, cwd=tmp_path)
    assert (done.code, "1 backup saved" in done.out) == (0, True), done.out + done.err
    assert "a follower, to spare the leader" in done.out
    assert len(list_complete_backups(FolderStore(tmp_path / "store"), "endpoints")) == 1


def _memory(field: str) -> int:
    lines = Path("/proc/self/status").read_text(encoding="ascii").splitlines()
    return next(int(line.split()[1]) * 1024 for line in lines if line.startswith(field))


@pytest.mark.long
@pytest.mark.parametrize("size", [2**27, pytest.param(2**31)])
def test_a_backup_needs_at_most_64_mib_however_large_the_database_is(size: int, tmp_path: Path) -> None:
    with EtcdCluster(tmp_path / "one", flags=["--quota-backend-bytes=8589934592"]) as cluster:
        cluster.wait_healthy()
        saved(run(cluster, "m1", etcd_backup_store=str(tmp_path / "first")))  # what is imported does not count
        with client_of(cluster) as client:
            for number in range(size // 2**20):
                client.put(f"large{number}", os.urandom(2**20))
        before = _memory("VmRSS:")
        Path("/proc/self/clear_refs").write_text("5", encoding="ascii")  # VmHWM is what it is now: proc(5)
        key = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"  # of age's README
        taken = saved(run(cluster, "m1", etcd_backup_store=str(tmp_path / "store"), etcd_backup_recipients=[key]))
        assert taken.manifest.files[0].size > size
        assert _memory("VmHWM:") - before < 64 * 2**20

"""Which real clusters continue their backups, and which only look as if they did."""

from __future__ import annotations

import shutil
import subprocess
import time
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.apply.data.lineage import KUBE_SYSTEM, SAMPLE_KEYS
from nornir_etcd.backups.archive import fetch
from nornir_etcd.backups.catalogue import list_complete_backups
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.etcd_client import rpc
from nornir_etcd.model.backup_manifest import DATABASE
from nornir_etcd.tasks import save_backup
from tests.contract.backups import TIMEOUT, client_of, cluster_of, saved
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir
from tests.contract.releases import OWN, RELEASES, programs
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from nornir_etcd.apply.data.backup import SavedBackup

pytestmark = pytest.mark.contract

ONLY_THE_LAST = {f"etcd_backup_keep_{period}": 0 for period in ("hourly", "daily", "weekly")} | {
    "etcd_backup_keep_last": 1
}
MANY = [f"key{number:03}" for number in range(SAMPLE_KEYS + 6)]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[EtcdCluster]:
    with EtcdCluster(tmp_path / "etcd") as made:
        made.wait_healthy()
        yield made


def back_up(cluster: EtcdCluster, **arguments: Any) -> SavedBackup:
    nr, declared = nornir(cluster, etcd_backup_store=str(cluster.directory / "store"), **ONLY_THE_LAST)
    try:
        return saved(nr.filter(name="m1").run(task=save_backup, cluster=declared, **arguments)["m1"])
    finally:
        nr.close_connections(on_failed=True)


def reasons(backup: SavedBackup) -> list[str]:
    assert backup.manifest.line is not None
    return [gap.reason for gap in backup.manifest.line.breaks]


def stored(cluster: EtcdCluster) -> list[str]:
    return [backup.id for backup in list_complete_backups(FolderStore(cluster.directory / "store"), "example")]


def put(cluster: EtcdCluster, keys: Iterable[str | bytes], value: str = "value", *, compact: bool = False) -> None:
    with client_of(cluster) as client:
        for key in keys:
            client.put(key, value)
        if compact:
            client.compact(rpc.member_status(client, timeout=TIMEOUT).revision)


def lose_data(cluster: EtcdCluster) -> None:
    cluster.nodes[0].stop()
    shutil.rmtree(cluster.directory / "m1")


def start(cluster: EtcdCluster) -> None:
    cluster.nodes[0].start()
    cluster.wait_healthy(cluster.nodes[:1])


@pytest.mark.parametrize("name", RELEASES)
def test_writes_deletions_compactions_and_restarts_are_no_break(name: str, tmp_path: Path) -> None:
    with cluster_of(tmp_path / "etcd", programs(name, tmp_path)) as cluster:
        cluster.wait_healthy()
        put(cluster, [*MANY, KUBE_SYSTEM], compact=True)
        assert reasons(back_up(cluster)) == []
        with client_of(cluster) as client:
            client.delete_prefix("key00")
        put(cluster, ["a", "key003", "key020", KUBE_SYSTEM], "another")
        assert reasons(back_up(cluster)) == []
        with client_of(cluster) as client:
            client.delete_prefix("key01")
        put(cluster, ["key011"], compact=True)
        cluster.nodes[0].stop()
        start(cluster)
        last = back_up(cluster)
    assert (reasons(last), stored(cluster)) == ([], [last.id])


def test_an_empty_cluster_displaces_no_backup_until_its_line_is_accepted(cluster: EtcdCluster) -> None:
    put(cluster, "abc")
    former = back_up(cluster)
    lose_data(cluster)
    start(cluster)
    first = back_up(cluster)
    assert first.manifest.cluster_id == former.manifest.cluster_id
    put(cluster, "defgh")
    second = back_up(cluster)
    assert reasons(first) == reasons(second) == [Mentions("revision", "4 to 1")]
    assert Mentions("not continue", former.id) in second.lines
    assert stored(cluster) == [former.id, second.id]
    assert reasons(back_up(cluster, accept_new_line=True)) == []
    last = back_up(cluster)
    assert (reasons(last), stored(cluster)) == ([], [last.id])


@pytest.mark.parametrize(
    ("before", "after", "compact"),
    [
        pytest.param("abc", "abc", False, id="other values"),
        pytest.param("abc", "xyz", True, id="other keys"),
        pytest.param(MANY, MANY[::-1], True, id="many keys in another order"),
        pytest.param([KUBE_SYSTEM], [KUBE_SYSTEM], True, id="another Kubernetes"),
    ],
)
def test_a_new_cluster_with_the_same_ids_is_noticed_after_it_has_overtaken(
    cluster: EtcdCluster, before: Iterable[str], after: Iterable[str], *, compact: bool
) -> None:
    put(cluster, before)
    former = back_up(cluster)
    lose_data(cluster)
    start(cluster)
    put(cluster, [*after, *["later"] * 10], "another", compact=compact)
    assert reasons(back_up(cluster)) == [Mentions("other keys", f"revision {former.manifest.revision}")]


def test_a_backup_of_an_earlier_release_is_compared_too(cluster: EtcdCluster) -> None:
    for value, expected in (("", []), ("another", [Mentions("other keys", "revision 7")])):
        put(cluster, "abc")
        manifest = back_up(cluster).manifest
        path = cluster.directory / "store" / manifest.backup.manifest
        path.write_bytes(manifest.model_copy(update={"line": None}).to_bytes())
        if value:
            lose_data(cluster)
            start(cluster)
            put(cluster, "abcabcabc", value)
        assert reasons(back_up(cluster)) == expected


@pytest.mark.parametrize(("token", "reason"), [("etcd-cluster", "raft index went back"), ("other", "ID changed")])
def test_a_restore_by_hand_is_a_break(cluster: EtcdCluster, token: str, reason: str, tmp_path: Path) -> None:
    put(cluster, MANY[:20])
    manifest = back_up(cluster).manifest
    files = fetch(FolderStore(cluster.directory / "store"), manifest, None, tmp_path / "files", lambda _: None)
    lose_data(cluster)
    node = cluster.nodes[0]
    command = [str(programs(OWN, tmp_path) / "etcdctl"), "snapshot", "restore", str(files[DATABASE]), "--name=m1"]
    command += [f"--initial-cluster=m1={node.peer_url}", f"--initial-advertise-peer-urls={node.peer_url}"]
    command += [f"--initial-cluster-token={token}", f"--data-dir={cluster.directory / 'm1'}"]
    subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT)  # noqa: S603 - etcd's tool
    start(cluster)
    (found,) = reasons(back_up(cluster))
    assert reason in found


def test_a_forced_new_cluster_is_a_break(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path / "etcd", 3) as cluster:
        cluster.wait_healthy()
        put(cluster, "abc")
        back_up(cluster)
        time.sleep(0.2)  # etcd commits its database every 100 ms
        for node in reversed(cluster.nodes):
            node.stop()
        cluster.nodes[0].arguments.append("--force-new-cluster")
        start(cluster)
        assert reasons(back_up(cluster)) == [Mentions("--force-new-cluster")]

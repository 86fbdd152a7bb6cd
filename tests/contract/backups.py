"""Backups of a real etcd, in a folder."""

from __future__ import annotations

import subprocess
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from nornir_etcd.apply.data.backup import SavedBackup
from nornir_etcd.apply.temporary_etcd.on_controller import EtcdBinaries
from nornir_etcd.backups.archive import SourceFile, save_archive
from nornir_etcd.etcd_client import rpc
from nornir_etcd.model.backup_manifest import DATABASE, BackupManifest
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.releases import programs

if TYPE_CHECKING:
    from collections.abc import Iterator

    from etcd3 import MultiEndpointEtcd3Client
    from nornir.core.task import MultiResult

    from nornir_etcd.backups.store import Store

TIMEOUT = 20.0


def database(client: MultiEndpointEtcd3Client) -> bytes:
    """Return a snapshot of a member."""
    with closing(rpc.snapshot(client, timeout=TIMEOUT)) as stream:
        return b"".join(chunk.blob for chunk in stream)


def manifest(client: MultiEndpointEtcd3Client, **changes: Any) -> BackupManifest:
    """Return what a member's data should be after a restore."""
    status = rpc.member_status(client, timeout=TIMEOUT)
    hashed = rpc.hash_kv(client, revision=0, timeout=TIMEOUT)
    facts = {
        "cluster": "example",
        "cluster_id": f"{status.cluster_id:x}",
        "created_at": datetime.now(tz=UTC),
        "member": "m1",
        "etcd_version": status.version,
        "image": "",
        "revision": status.revision,
        "last_revision": status.revision,
        "compact_revision": hashed.compact_revision,
        "keys": rpc.count_keys(client, revision=status.revision, timeout=TIMEOUT),
        "hash_kv": hashed.hash,
        "quota": 2 * 1024**3,
        "members": (),
    }
    return BackupManifest(**{**facts, **changes})


def stored(store: Store, described: BackupManifest, content: bytes) -> BackupManifest:
    """Store a backup with this database."""
    return save_archive(store, described, [SourceFile(DATABASE, 0o600, len(content), [content])], described.recipients)


def cluster_of(directory: Path, release: Path, size: int = 1) -> EtcdCluster:
    made = EtcdCluster(directory, size)
    for node in made.nodes:
        node.binary = release / "etcd"
    return made


@contextmanager
def client_of(cluster: EtcdCluster) -> Iterator[MultiEndpointEtcd3Client]:
    with closing(cluster.open(cluster.nodes[0], timeout=TIMEOUT)) as plugin:
        yield plugin.connection


def saved(done: MultiResult) -> SavedBackup:
    assert not done.failed, done[0].exception
    assert isinstance(done[0].result, SavedBackup)
    return done[0].result


def restore(snapshot: Path, release: Path, directory: Path) -> EtcdCluster:
    """Make a data directory of a snapshot, with the release's own tool, and a cluster of one on it."""
    made = cluster_of(directory, release)
    node = made.nodes[0]
    tool = release / "etcdutl"
    command = [
        *(str(tool if tool.exists() else release / "etcdctl"), "snapshot", "restore", str(snapshot)),
        f"--name={node.name}",
        f"--initial-cluster={node.name}={node.peer_url}",
        f"--initial-advertise-peer-urls={node.peer_url}",
        f"--data-dir={directory / node.name}",
    ]
    done = subprocess.run(  # noqa: S603 - etcd's tool with arguments of our own
        command, capture_output=True, text=True, timeout=TIMEOUT, check=False, env={"ETCDCTL_API": "3"}
    )
    assert done.returncode == 0, done.stderr
    return made


def tools(release: str, directory: Path) -> EtcdBinaries:
    folder = programs(release, directory)
    restores = folder / "etcdutl" if (folder / "etcdutl").exists() else folder / "etcdctl"
    return EtcdBinaries((str(folder / "etcd"),), (str(restores),))

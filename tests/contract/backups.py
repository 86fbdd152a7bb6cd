"""Backups of a real etcd, in a folder."""

from __future__ import annotations

from contextlib import closing
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any

from nornir_etcd.backups.archive import SourceFile, save_archive
from nornir_etcd.etcd_client import rpc
from nornir_etcd.model.backup_manifest import DATABASE, BackupManifest

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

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
        "created_at": datetime.now(tz=timezone.utc),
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

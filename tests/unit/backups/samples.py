"""Backups without an etcd: random data with the checksum of a snapshot."""

from __future__ import annotations

import hashlib
import random
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

import pyrage

from nornir_etcd.backups.archive import SourceFile, save_archive
from nornir_etcd.model.backup_manifest import DATABASE, BackupManifest

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from nornir_etcd.backups.store import Store

TIME = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
CA_KEY = "hosts/node-1/etc/kubernetes/pki/ca.key"


def database(size: int = 200 * 1024) -> bytes:
    """Return what looks like a snapshot."""
    data = random.Random(size).randbytes(size)  # noqa: S311 - no secret
    return data + hashlib.sha256(data).digest()


def manifest(hours: float = 0, **changes: Any) -> BackupManifest:
    """Return the manifest of a backup that was begun so many hours after TIME."""
    facts: dict[str, Any] = {
        "cluster": "east",
        "cluster_id": "ab",
        "created_at": TIME + timedelta(hours=hours),
        "member": "node-1",
        "etcd_version": "3.5.16",
        "image": "",
        "revision": 50,
        "last_revision": 60,
        "compact_revision": 1,
        "keys": 3,
        "hash_kv": 4,
        "quota": 2 * 1024**3,
        "members": (),
    }
    return BackupManifest(**facts | changes)


def sources(content: bytes) -> list[SourceFile]:
    """Return the files of a backup: a database in pieces, a key and an empty file."""
    pieces = [content[start : start + 70_000] for start in range(0, len(content), 70_000)]
    return [
        SourceFile(DATABASE, 0o600, len(content), pieces),
        SourceFile(CA_KEY, 0o600, 3, [b"key"]),
        SourceFile("hosts/node-1/" + "long/" * 40 + "empty", 0o644, 0, []),
    ]


def stored(
    store: Store, recipients: Sequence[str] = (), hours: float = 0, content: bytes | None = None
) -> BackupManifest:
    """Store a backup."""
    return save_archive(store, manifest(hours), sources(database() if content is None else content), recipients)


def key_file(path: Path) -> str:
    """Write a private key as age-keygen does, and return its public key."""
    key = pyrage.x25519.Identity.generate()
    path.write_text(f"# created: now\n# public key: {key.to_public()}\n{key}\n", encoding="utf-8")
    path.chmod(0o600)
    return str(key.to_public())

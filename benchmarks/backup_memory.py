"""`python -m benchmarks.backup_memory MIB STORE [ENDPOINT]` measures the memory for saving and fetching a backup.

It stores random data, encrypted, in a new folder or below the URL of a store, and unpacks them again.
"""

from __future__ import annotations

import hashlib
import json
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path

import pyrage

from nornir_etcd.backups.archive import SourceFile, fetch, save_archive
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.store import backup_store
from nornir_etcd.model.backup_manifest import DATABASE, BackupManifest
from nornir_etcd.settings.backups import is_store_url
from nornir_etcd.settings.defaults import Settings

MIB = 1024 * 1024
PIECE = 64 * 1024
"""Bytes of a message in etcd's snapshot stream."""


def main(size: int, place: str, endpoint: str | None = None) -> None:
    """Save and fetch a backup of `size` MiB, and print the time and the memory growth of both as JSON."""
    settings = Settings.model_construct(etcd_backup_store=place, etcd_backup_endpoint=endpoint)
    store = backup_store(settings) if is_store_url(place) else FolderStore(Path(place))
    store.folders()  # The login and the libraries that it loads do not depend on the size.
    now = datetime.now(tz=UTC)
    numbers = dict.fromkeys(("revision", "last_revision", "compact_revision", "keys", "hash_kv", "quota"), 1)
    facts = {"cluster": "example", "cluster_id": "1", "member": "m1", "etcd_version": "3.5.16", "image": ""}
    manifest = BackupManifest.model_validate({**numbers, **facts, "created_at": now, "members": ()})
    key = pyrage.x25519.Identity.generate()
    with tempfile.TemporaryDirectory() as folder:
        identity = Path(folder, "key")
        identity.touch(mode=0o600)
        identity.write_text(str(key), encoding="utf-8")
        source = SourceFile(DATABASE, 0o600, size * MIB + hashlib.sha256().digest_size, _snapshot(size))
        saved: list[BackupManifest] = []
        figures = {
            "save": _cost(lambda: saved.append(save_archive(store, manifest, [source], [str(key.to_public())]))),
            "fetch": _cost(lambda: fetch(store, saved[0], identity, Path(folder, "out"), lambda _: None)),
        }
    print(json.dumps(figures))


def _snapshot(size: int) -> Iterator[bytes]:
    digest = hashlib.sha256()
    for _ in range(size * MIB // PIECE):
        piece = os.urandom(PIECE)
        digest.update(piece)
        yield piece
    yield digest.digest()


def _cost(work: Callable[[], object]) -> dict[str, float]:
    """Call a function, and return its duration in seconds and the peak growth of this process in MiB."""
    Path("/proc/self/clear_refs").write_text("5", encoding="ascii")  # This resets VmHWM; see proc(5).
    before = _memory("VmRSS")
    start = time.monotonic()
    work()
    return {"seconds": round(time.monotonic() - start, 1), "MiB": round(_memory("VmHWM") - before, 1)}


def _memory(name: str) -> float:
    status = Path("/proc/self/status").read_text(encoding="ascii")
    return int(status.partition(f"{name}:")[2].split()[0]) / 1024


if __name__ == "__main__":
    main(int(sys.argv[1]), *sys.argv[2:])

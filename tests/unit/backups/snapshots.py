"""These helpers pack a real snapshot in the formats that users have, and build damaged ones."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import struct
import tarfile
import tempfile
import zipfile
from compression import zstd as zstd_library
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import pyrage

from nornir_etcd.backups.snapshot import open_snapshot
from nornir_etcd.etcd.database import BIG_ENDIAN, _fnv

if TYPE_CHECKING:
    from collections.abc import Callable

S390X = Path(__file__).parents[2] / "data/snapshots/s390x.db.gz"
"""Of etcd 3.4.23 for s390x in QEMU, saved by etcdctl: three keys of 9,000 bytes in /registry/pods/ci/, and a lease."""
SNAPSHOT = gzip.decompress(S390X.read_bytes())
DATABASE = SNAPSHOT[:-32]
KEY = pyrage.x25519.Identity.generate()
MIB = 1024 * 1024
OTHER_PROGRAM = DATABASE.replace(b"key", b"kez")


def zstd(content: bytes) -> bytes:
    return zstd_library.compress(content)


def age(content: bytes) -> bytes:
    return pyrage.encrypt(content, [KEY.to_public()])


def tar(files: dict[str, bytes]) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def zipped(files: dict[str, bytes], method: int = zipfile.ZIP_DEFLATED) -> bytes:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", method) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return packed.getvalue()


def claiming(pages: int) -> bytes:
    """Return the first page of a database with this many pages."""
    meta = BIG_ENDIAN.meta.pack(0xED0CDAED, 2, 4096, 0, 3, 0, 2, pages, 7, 0)[:-8]
    return (bytes(16) + meta + struct.pack(">Q", _fnv(meta))).ljust(4096, b"\0")


def header(size: int, kind: bytes = tarfile.REGTYPE) -> bytes:
    entry = tarfile.TarInfo("large")
    entry.size = size
    entry.type = kind
    return entry.tobuf(tarfile.GNU_FORMAT)


def sha256_in(path: Path) -> str:
    with open_snapshot(path, "FILE", lambda: [KEY], lambda _: None) as snapshot:
        return snapshot.verified_sha256(lambda _: None)


def sha256_of(content: bytes) -> str:
    with tempfile.NamedTemporaryFile(suffix=".txt") as file:
        file.write(content)
        file.flush()
        return sha256_in(Path(file.name))


PACKINGS: dict[str, Callable[[bytes], bytes]] = {
    "gzip": gzip.compress,
    "bzip2": bz2.compress,
    "xz": partial(lzma.compress, preset=0),
    "zstd": zstd,
    "age": age,
    "zip": lambda content: zipped({"on-demand-node-1-1642532094": content}),
    "tar": lambda content: tar({"../../long/" * 20 + "snapshot": content}),
}
WHOLE = {
    "plain": SNAPSHOT,
    "gzip in parts": gzip.compress(SNAPSHOT[:9999]) + gzip.compress(SNAPSHOT[9999:]),
    "pzstd": b"\x50\x2a\x4d\x18\x04\0\0\0size" + zstd(SNAPSHOT[:9999]) + zstd(SNAPSHOT[9999:]),
    "RKE": zipped({"backup/": b"", "backup/etcd": SNAPSHOT, "etc/kubernetes/etcd.rkestate": b'{"desiredState": {}}'}),
    "OpenShift": tar({"static_kuberesources.tar.gz": gzip.compress(tar({"a": b"a"})), "snapshot.db": SNAPSHOT}),
    "beside another bbolt": tar({"containerd/meta.db": OTHER_PROGRAM, "snapshot.db": SNAPSHOT}),
    "data directory": tar({"etcd/member/snap/01.snap.db": DATABASE, "etcd/member/snap/db": SNAPSHOT}),
} | {name: pack(SNAPSHOT) for name, pack in PACKINGS.items()}


def zeros(mib: int) -> bytes:
    return zstd(bytes(64 * MIB)) * (mib // 64)

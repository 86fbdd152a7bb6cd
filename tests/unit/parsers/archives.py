"""Packed snapshots, the files of a backup, and archives of images."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import re
import tarfile
import tempfile
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.backups import catalogue, retention
from nornir_etcd.backups.archive import verify_archive
from nornir_etcd.backups.containers import MAX_TAR_HEADER_BYTES, open_compressed
from nornir_etcd.backups.files import MAX_SMALL_FILE_BYTES
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.stream import Stream
from nornir_etcd.cli.handlers import backup as cli
from nornir_etcd.engine.backup_ages import backup_lines, backup_report
from nornir_etcd.exceptions import BackupError, ImageError
from nornir_etcd.images.archive import read_archive_images
from nornir_etcd.images.blob import MAX_HEADER_BYTES, list_blobs
from nornir_etcd.model.backup_manifest import Backup, BackupManifest, _with_sha256
from tests.unit.backups.snapshots import SNAPSHOT, age, sha256_of, tar, zipped, zstd
from tests.unit.builders import NOW
from tests.unit.images.archives import layout_files, make, saved_files, sha
from tests.unit.parsers.disks import as_path, snapshots
from tests.unit.parsers.mutations import WIDE_EDGES, binary_number, flipped, rough
from tests.unit.parsers.reader import MEMORY, Reader
from tests.unit.parsers.texts import DATA
from tests.unit.parsers.trees import json_value, of_json

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from random import Random

_STORE = DATA / "releases/aa3f642/workspace/backups"
_BACKUP = Backup.of("example", "20261226T145910Z")
_TAR_FIELDS = ((100, 8), (108, 8), (124, 12), (124, 12), (124, 12), (136, 12))
"""Position and length of mode, owner, size and time in the header of a tar."""
_PAX = ("size", "path", "linkpath", "mtime", "hdrcharset", "GNU.sparse.size", "GNU.sparse.map", "GNU.sparse.major")


def _tar_header(content: bytes, chance: Random) -> bytes:
    """Change a number, the type or the name in a header of a tar, with the right checksum; or add a pax header."""
    starts = [match.start() - 257 for match in re.finditer(b"ustar", content) if match.start() % 512 == 257]
    if not starts:
        return rough(content, chance)
    start = chance.choice(starts)
    header = bytearray(content[start : start + 512].ljust(512, b"\0"))
    number = chance.choice((*WIDE_EDGES, -1, -512, -1024))
    if chance.randrange(4) == 0:
        entry = tarfile.TarInfo("a")
        entry.pax_headers = {chance.choice(_PAX): chance.choice((str(number), "x", "", "1,2", "../\n"))}
        return content[:start] + entry.tobuf(tarfile.PAX_FORMAT)[:-512] + content[start:]
    if chance.randrange(2):
        at, size = chance.choice(_TAR_FIELDS)
        header[at : at + size] = (b"\xff" if number < 0 else b"\x80") + (number % 256 ** (size - 1)).to_bytes(
            size - 1, "big"
        )
    if chance.randrange(2):
        header[156] = chance.choice(b"0125LKSxg")
    if chance.randrange(4) == 0:
        header[:8] = chance.choice((b"../a", b"/a\nb", b"\xff\xfe", b"", b".")).ljust(8, b"\0")
    header[148:156] = b" " * 8
    header[148:156] = b"%06o\0 " % sum(header)
    return content[:start] + bytes(header) + content[start + 512 :]


def _zip_header(content: bytes, chance: Random) -> bytes:
    starts = [match.end() for match in re.finditer(b"PK(\x01\x02|\x03\x04|\x05\x06)", content)] or [0]
    start = chance.choice(starts)
    return content[:start] + binary_number(content[start : start + 42], chance) + content[start + 42 :]


def _then(pack: Callable[[bytes], bytes], content: bytes) -> str:
    return sha256_of(pack(content))


def packed_snapshots() -> list[Reader]:
    snapshot = snapshots()[0]
    of_tar = (rough, flipped, *[_tar_header] * 6)
    in_tar = [
        tar({"a/" * 60 + "notes": b"text", "member/snap/db": snapshot}),
        tar({"a.gz": gzip.compress(SNAPSHOT, mtime=0)}),
    ]
    packings = (
        partial(gzip.compress, mtime=0),
        partial(bz2.compress, compresslevel=1),
        partial(lzma.compress, preset=0),
        zstd,
    )
    in_zip = re.sub(
        rb"(?s)(PK\x03\x04.{6}|PK\x01\x02.{8}).{4}", rb"\1\0\0!\0", zipped({"a/": b"", "a/db": snapshot, "b": b"b"})
    )

    def use(sha256: str, _chance: Random) -> None:
        assert len(sha256) == 64

    common = {"errors": (BackupError,), "use": use, "memory": MEMORY + 3 * MAX_TAR_HEADER_BYTES}
    return [
        Reader(in_tar, of_tar, sha256_of, **common),
        Reader(in_tar[:1], of_tar, partial(_then, lambda content: age(zstd(content))), **common),
        Reader([in_zip], (rough, flipped, *[_zip_header] * 4), sha256_of, **common),
        Reader([pack(snapshot) for pack in packings], (rough, flipped, binary_number), sha256_of, **common),
    ]


def signed(content: bytes) -> bytes:
    """Return the manifest of a backup with the right SHA-256."""
    body = re.sub(rb',\s*"~sha256": "\w*"', b"", content).rstrip()
    return _with_sha256(body[:-1].rstrip()) if body.endswith(b"}") else content


def _in_store(files: Mapping[str, bytes]) -> None:
    """Do what `backup list`, `verify`, `backup check` and `backup prune` do with a store."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "example").mkdir()
        for name, content in files.items():
            Path(folder, name).write_bytes(content)
        store = FolderStore(Path(folder))
        list(backup_lines(backup_report(catalogue.read_newest_backups(store, "example")), NOW))
        list(retention.prune_backups(store, "example", retention.RetentionPolicy(0, 0, 0, 0), dry_run=True))
        manifest = catalogue.read_backup_manifest(store, _BACKUP)
        cli._cells(manifest, catalogue.read_test_restore_result(store, _BACKUP))
        verify_archive(store, manifest, None, lambda _: None)


def _stored() -> dict[str, bytes]:
    files = {path: (_STORE / path).read_bytes() for path in (_BACKUP.manifest, _BACKUP.archive(encrypted=False))}
    return files | {_BACKUP.proof: (_STORE / "example/20261226T145930Z.proof").read_bytes()}


def backup_manifests() -> list[Reader]:
    files = _stored()

    def read(name: str, content: bytes) -> None:
        _in_store(files | {name: content})

    common = {"errors": (BackupError,), "memory": MEMORY + MAX_SMALL_FILE_BYTES, "memory_per_byte": 1000}
    return [
        Reader([files[_BACKUP.manifest]], of_json(), partial(read, _BACKUP.manifest), repair=signed, **common),
        Reader([files[_BACKUP.proof]], of_json(), partial(read, _BACKUP.proof), **common),
    ]


def backup_archives() -> list[Reader]:
    files = _stored()
    name = _BACKUP.archive(encrypted=False)
    manifest = BackupManifest.from_bytes(files[_BACKUP.manifest], "")

    def read(content: bytes) -> None:
        archive = manifest.archive.model_copy(update={"size": len(content), "sha256": sha(content)})
        _in_store(
            files | {name: content, _BACKUP.manifest: manifest.model_copy(update={"archive": archive}).to_bytes()}
        )

    common = {"errors": (BackupError,), "memory": MEMORY + MAX_SMALL_FILE_BYTES}
    content = open_compressed(Stream(io.BytesIO(files[name]), name), "zstd").read(MAX_SMALL_FILE_BYTES)
    return [
        Reader([files[name]], (rough, flipped, binary_number), read, **common),
        Reader([content], (rough, flipped, _tar_header), lambda tarred: read(zstd(tarred)), **common),
    ]


def _document(content: bytes, chance: Random) -> bytes:
    """Change a document of an image, and the digests in all that lead to it."""
    with suppress(ImageError, ValueError), as_path(content) as path:
        files = {name: blob.read() for name, blob in list_blobs(path).items()}
        name = chance.choice([name for name, raw in files.items() if raw.startswith((b"{", b"["))] or [""])
        changes = [(files.get(name, b""), json_value(files.get(name, b""), chance))]
        for old, new in changes:
            for other, raw in list(files.items()):
                changed = new if raw == old else raw.replace(sha(old).encode(), sha(new).encode())
                changed = changed.replace(
                    b'%s", "size": %d' % (sha(new).encode(), len(old)),
                    b'%s", "size": %d' % (sha(new).encode(), len(new)),
                )
                changes += [(raw, changed)] if raw not in (old, changed) else []
                del files[other]
                files[other.replace(sha(old), sha(new))] = changed
        return tar(files)
    return rough(content, chance)


def image_archives() -> list[Reader]:
    def read(content: bytes) -> None:
        with as_path(content) as path:
            read_archive_images(path)

    layouts = (saved_files(make(zipped=True)), layout_files(make(zipped=True), make("arm64", zipped=True)))
    mutations = (rough, flipped, *[_tar_header] * 3, *[_document] * 5)
    return [
        Reader(
            [tar(files) for files in layouts],
            mutations,
            read,
            (ImageError,),
            memory=MEMORY + 3 * MAX_HEADER_BYTES,
            memory_per_byte=100,
        )
    ]

"""Writes and reads a backup's archive as a stream: a tar, compressed with zstd and optionally encrypted with age.

An unencrypted archive has its private files in an encrypted archive of the same format, the key archive.
"""

import io
import tarfile
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from compression import zstd
from concurrent.futures import Future
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from pathlib import Path, PurePosixPath
from typing import Any, NamedTuple

from nornir_etcd.backups import encryption
from nornir_etcd.backups.catalogue import list_complete_backups
from nornir_etcd.backups.checksum import Checksum
from nornir_etcd.backups.files import WritableFile
from nornir_etcd.backups.store import Store
from nornir_etcd.backups.stream import CHUNK_BYTES
from nornir_etcd.backups.unpack import (
    ArchiveUnpacker,
    CreateFile,
    Write,
    damaged_backup_error,
    files_in,
    tar_header,
    tar_padding,
)
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.backup_manifest import DATABASE, KEY_ARCHIVE, BackupManifest, File, KeyArchive
from nornir_etcd.util.threads import ThreadPool
from nornir_etcd.util.zstd import ZSTD_OPTIONS

MANIFEST_COPY_NAME = "manifest.json"
"""Name of the manifest's copy at the end of the archive. The copy names the cluster, and helps to unpack by hand."""
_TAR_END_BYTES = 2 * tarfile.BLOCKSIZE
"""Number of zero bytes that end a tar."""


class SourceFile(NamedTuple):
    """A file to back up.

    Attributes:
        name: its path in the archive.
        mode: its permissions.
        size: in bytes.
        chunks: its content, read while it is stored.
    """

    name: str
    mode: int
    size: int
    chunks: Iterable[bytes]


def save_archive(
    store: Store,
    manifest: BackupManifest,
    sources: Iterable[SourceFile],
    recipients: Sequence[str],
    complete: Callable[[BackupManifest], BackupManifest] = lambda manifest: manifest,
) -> BackupManifest:
    """Store a backup. The manifest is written last, so the backup is either complete or not listed.

    Args:
        store: the store to write to.
        manifest: the backup's manifest, still without its files and archive.
        sources: the files to back up, in order.
        recipients: the public keys for which the archive is encrypted; empty for no encryption.
        complete: adds to the manifest what is only known once the sources have been read.

    Returns:
        The manifest that was stored.

    Raises:
        BackupError: the store does not work, or a file is not complete.
        Exception: any error that a source raised.
    """
    path = manifest.backup.archive(encrypted=bool(recipients))
    with store.writing(path) as stream:
        target = _HashedOutput(stream)
        manifest = _write_archive(target, manifest, sources, recipients, complete)
    archive = File(name=PurePosixPath(path).name, size=target.size, sha256=target.sha256)
    manifest = manifest.model_copy(update={"archive": archive})
    manifest_path = manifest.backup.manifest
    content = manifest.to_bytes()
    try:
        with store.writing(manifest_path) as stream:
            stream.write(content)
    except BaseException:  # without a manifest, nobody would find the archive
        with suppress(BackupError):
            # A store that timed out may still have created the manifest. In that case the archive must stay.
            if (
                manifest.backup not in list_complete_backups(store, manifest.cluster)
                or store.read(manifest_path) != content
            ):
                store.remove(path)
        raise
    return manifest


def pack_key_archive(
    manifest: BackupManifest, sources: Iterable[SourceFile], recipients: Sequence[str]
) -> tuple[SourceFile, KeyArchive]:
    """Encrypt small files for an unencrypted backup. Return the file for its archive, and the entry for its manifest.

    Raises:
        BackupError: a key is invalid.
    """
    target = io.BytesIO()
    packed = _write_archive(target, manifest, sources, recipients)
    content = target.getvalue()
    entry = KeyArchive(recipients=packed.recipients, files=packed.files)
    return SourceFile(KEY_ARCHIVE, 0o600, len(content), [content]), entry


def _write_archive(
    target: WritableFile,
    manifest: BackupManifest,
    sources: Iterable[SourceFile],
    recipients: Sequence[str],
    complete: Callable[[BackupManifest], BackupManifest] = lambda manifest: manifest,
) -> BackupManifest:
    """Write an archive, and return the manifest with its files. For the arguments, see `save_archive`."""
    files: list[File] = []
    manifest = manifest.model_copy(update={"recipients": tuple(recipients), "files": (), "archive": None})

    def tar_chunks() -> Iterator[bytes]:
        nonlocal manifest
        yield from _source_chunks(manifest, sources, files)
        manifest = complete(manifest).model_copy(update={"files": tuple(files)})
        yield _tar_end(manifest)

    with closing(_compress(tar_chunks())) as chunks:
        if recipients:
            encryption.encrypt(chunks, target, recipients)
        else:
            for chunk in chunks:
                target.write(chunk)
    return manifest


def fetch(
    store: Store,
    manifest: BackupManifest,
    identity: Path | None,
    folder: Path | None,
    report_progress: Callable[[int], None],
) -> dict[str, Path]:
    """Unpack a backup and verify all of it. If that fails, nothing is left in the folder.

    Args:
        store: the store that has the backup.
        manifest: the backup's manifest.
        identity: the file with the private key; unused if the backup is not encrypted.
        folder: where to unpack; created if it does not exist. Only its owner can read the files. If None, the files are
            only verified.
        report_progress: called with the number of bytes of the archive that have been read.

    Returns:
        The path of each file by its name in the archive.

    Raises:
        BackupError: the backup is damaged, the key is wrong, or the store or the folder does not work.
    """
    paths: dict[str, Path] = {}
    if folder is None:
        unpack_archive(store, manifest, identity, _discard, report_progress)
    else:
        with files_in(folder, paths) as create_file:
            unpack_archive(store, manifest, identity, create_file, report_progress)
    return paths


def unpack_archive(  # noqa: PLR0913 - one key for each archive
    store: Store,
    manifest: BackupManifest,
    identity: Path | None,
    create_file: CreateFile,
    report_progress: Callable[[int], None],
    *,
    key_archive_identities: Sequence[Any] = (),
) -> None:
    """Pass each file of a backup to `create_file`, and verify all of it. See `fetch` for the rest.

    With `key_archive_identities`, the files in the key archive are passed too, in place of that archive.
    """
    keys = encryption.identities_in(identity, manifest.recipients) if manifest.recipients else []
    key_archive = manifest.key_archive if key_archive_identities else None
    encrypted = bytearray()

    def create_outer_file(name: str) -> AbstractContextManager[Write]:
        return nullcontext(encrypted.extend) if key_archive and name == KEY_ARCHIVE else create_file(name)

    with closing(_read_archive(store, manifest, report_progress)) as chunks:
        _unpack(chunks, manifest, keys, create_outer_file)
    if key_archive:
        inner = manifest.model_copy(update={"recipients": key_archive.recipients, "files": key_archive.files})
        _unpack(iter([bytes(encrypted)]), inner, key_archive_identities, create_file)


def _unpack(chunks: Iterator[bytes], manifest: BackupManifest, keys: Sequence[Any], create_file: CreateFile) -> None:
    with closing(ArchiveUnpacker(manifest, create_file)) as target:
        if keys:
            encryption.decrypt(chunks, target, keys)
        else:
            for chunk in chunks:
                target.write(chunk)
        for _ in chunks:  # Read to the end, where the generator compares the SHA-256.
            pass
        target.finish()


def verify_archive(
    store: Store,
    manifest: BackupManifest,
    identity: Path | None,
    report_progress: Callable[[int], None],
    key_archive_identities: Sequence[Any] = (),
) -> bool:
    """Verify the checksum of a backup's archive, and the checksums of the files in it if they can be decrypted.

    Args:
        store: the store that has the backup.
        manifest: the backup's manifest.
        identity: the file with the private key. If None, only the archive of an encrypted backup is verified.
        report_progress: called with the number of bytes of the archive that have been read.
        key_archive_identities: the private keys for its key archive. Without them, only its checksum is verified.

    Returns:
        Whether the files in the archive were verified, too.

    Raises:
        BackupError: the backup is damaged, the key is wrong, or the store does not work.
    """
    if manifest.recipients and identity is None:
        for _ in _read_archive(store, manifest, report_progress):
            pass
        return False
    unpack_archive(store, manifest, identity, _discard, report_progress, key_archive_identities=key_archive_identities)
    return True


def _discard(_name: str) -> AbstractContextManager[Write]:
    return nullcontext(len)


def _read_archive(store: Store, manifest: BackupManifest, report_progress: Callable[[int], None]) -> Generator[bytes]:
    """Yield a stored archive in chunks. At the end, compare its size and SHA-256 with the manifest."""
    archive = manifest.archive
    if archive is None:
        raise BackupError(store.place, found="the backup's manifest names no archive")
    path = f"{manifest.cluster}/{archive.name}"
    checksum = Checksum()
    with store.reading(path) as file:
        while chunk := file.read(CHUNK_BYTES):
            checksum.update(chunk)
            report_progress(checksum.size)
            yield chunk
    if (checksum.size, checksum.sha256) != (archive.size, archive.sha256):
        actual = f"{checksum.size} bytes" if checksum.size != archive.size else "another SHA-256"
        raise damaged_backup_error(
            f"{store.place}/{path}", f"{archive.size} bytes with the SHA-256 in the manifest", actual
        )


def _source_chunks(manifest: BackupManifest, sources: Iterable[SourceFile], files: list[File]) -> Iterator[bytes]:
    """Yield the chunks of a tar with the sources. Append each source's entry to `files`."""
    for source in sources:
        checksum = Checksum()
        yield tar_header(source.name, source.mode, source.size, manifest.created_at)
        for chunk, _ in _in_background(checksum.update, source.chunks):
            if checksum.size > source.size:
                break
            yield chunk
        if checksum.size != source.size:
            actual = "more" if checksum.size > source.size else f"{checksum.size} bytes"
            raise BackupError(source.name, expected=f"{source.size} bytes", found=actual, remedy="run again")
        if source.name == DATABASE and not checksum.is_snapshot:
            problem = "the snapshot does not match its SHA-256"
            remedy = "run again"
            raise BackupError(source.name, found=problem, remedy=remedy)
        files.append(File(name=source.name, size=source.size, sha256=checksum.sha256, mode=source.mode))
        yield tar_padding(source.size)


def _tar_end(manifest: BackupManifest) -> bytes:
    """Return the end of a tar, with a copy of the manifest as its last file."""
    copy = manifest.to_bytes()
    return (
        tar_header(MANIFEST_COPY_NAME, 0o600, len(copy), manifest.created_at)
        + copy
        + tar_padding(len(copy))
        + bytes(_TAR_END_BYTES)
    )


def _compress(chunks: Iterable[bytes]) -> Generator[bytes]:
    compressor = zstd.ZstdCompressor(options=ZSTD_OPTIONS)
    for _, data in _in_background(compressor.compress, chunks):
        if data:
            yield data
    yield compressor.flush()


def _in_background[Value](function: Callable[[bytes], Value], chunks: Iterable[bytes]) -> Iterator[tuple[bytes, Value]]:
    """Yield each chunk with its result, which another thread computes while the next chunk arrives.

    Hashing and compressing beside the stream from etcd saves a sixth of the time on two cores.
    """
    with ThreadPool(1, "archive") as pool:
        pending: deque[tuple[bytes, Future[Value]]] = deque()
        for chunk in chunks:
            pending.append((chunk, pool.submit(function, chunk)))
            if len(pending) > 1:
                earlier, future = pending.popleft()
                yield earlier, future.result()
        for last, future in pending:
            yield last, future.result()


class _HashedOutput(Checksum):
    """An output stream that hashes the data and passes them on to a target."""

    def __init__(self, target: WritableFile) -> None:
        super().__init__()
        self._target = target

    def write(self, data: bytes, /) -> int:
        self.update(data)
        return self._target.write(data)

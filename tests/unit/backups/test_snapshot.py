"""A snapshot is found in whatever users have packed it in, and what cannot be read gets its true cause."""

from __future__ import annotations

import codecs
import gzip
import hashlib
import os
import shutil
import stat
import sys
import tarfile
import zipfile
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd import usage
from nornir_etcd.apply.data.restore_data import check_byte_order
from nornir_etcd.backups.catalogue import list_complete_backups, named_backup, read_backup_manifest
from nornir_etcd.backups.encryption import identities_in
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.snapshot import open_snapshot
from nornir_etcd.exceptions import BackupDamaged, BackupError
from tests.effort import examples
from tests.unit.backups.samples import key_file, stored
from tests.unit.backups.snapshots import (
    DATABASE,
    MIB,
    OTHER_PROGRAM,
    PACKINGS,
    S390X,
    SNAPSHOT,
    WHOLE,
    claiming,
    header,
    sha256_in,
    sha256_of,
    tar,
    zeros,
    zipped,
    zstd,
)
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from collections.abc import Callable


def with_password(packed: bytes) -> bytes:
    flags = packed.rindex(b"PK\x01\x02") + 8
    return packed[:flags] + b"\x01" + packed[flags + 1 :]


@pytest.mark.parametrize("kind", WHOLE)
def test_a_snapshot_is_found_by_its_content(kind: str) -> None:
    assert sha256_of(WHOLE[kind]) == hashlib.sha256(SNAPSHOT).hexdigest()


@examples(200)
@given(st.lists(st.sampled_from(list(PACKINGS)), max_size=6), st.sampled_from([0, 32]))
def test_any_layers_within_the_limit_are_unpacked(layers: list[str], cut: int) -> None:
    content = database = SNAPSHOT[: len(SNAPSHOT) - cut]
    for layer in layers:
        content = PACKINGS[layer](content)
    assert sha256_of(content) == hashlib.sha256(database).hexdigest()


@examples(1000)
@given(st.sampled_from(list(WHOLE)), st.integers(0, 2**20), st.binary(max_size=4), st.booleans())
def test_any_damage_is_an_error_of_ours_or_harmless(kind: str, at: int, noise: bytes, is_cut: bool) -> None:
    content = WHOLE[kind]
    at %= len(content)
    with suppress(BackupError):
        sha256 = sha256_of(content[:at] + noise + (b"" if is_cut else content[at + len(noise) :]))
        assert sha256 in {hashlib.sha256(whole).hexdigest() for whole in (SNAPSHOT, DATABASE)}


@pytest.mark.parametrize("kind", ["plain", *PACKINGS])
def test_half_a_file_is_called_truncated(kind: str) -> None:
    with pytest.raises(BackupDamaged, match=r"FILE.*truncated.*copy it again"):
        sha256_of(WHOLE[kind][: len(WHOLE[kind]) // 2 + 1])


def test_a_database_may_have_spare_pages_and_nothing_else_after_it() -> None:
    assert sha256_of(DATABASE + bytes(4096))
    for content, cause in (
        (DATABASE[:-4096], "a truncated one"),
        (DATABASE + bytes(32), "does not match its SHA-256"),
        (SNAPSHOT[:-1], "31 bytes after its last page"),
        (SNAPSHOT + b"Snapshot saved\n", "something was appended"),
        (gzip.compress(tar({"db": DATABASE}))[:-8] + bytes(8), "CRC check failed"),
    ):
        with pytest.raises(BackupDamaged, match=cause):
            sha256_of(content)


OTHERS = {
    "an empty file": b"",
    "found an empty file": gzip.compress(b""),
    "zeros": bytes(99_999),
    "an HTML page": b"\n<!DOCTYPE html><title>403</title>",
    "an error of S3": b'<?xml version="1.0"?><Error><Code>AccessDenied</Code></Error>',
    "a Git LFS pointer": b"version https://git-lfs.github.com/spec/v1\noid sha256:ab\nsize 5\n",
    "PowerShell": SNAPSHOT.decode("latin-1").encode("utf-16"),
    "found text;": gzip.compress(b"Error: context deadline exceeded\n"),
    "base64": codecs.encode(SNAPSHOT, "base64"),
    "SQLite": b"SQLite format 3\0" + bytes(4080),
    "7z": b"7z\xbc\xaf\x27\x1c\0\4",
    "with a passphrase": b"age-encryption.org/v1\n-> scrypt salt 18\n",
    "another program": OTHER_PROGRAM,
    "password-protected": with_password(WHOLE["zip"]),
    "compressed with bzip2": zipped({"db": SNAPSHOT}, zipfile.ZIP_BZIP2),
    "several, such as monday and tuesday.gz": tar({"monday": SNAPSHOT, "tuesday.gz": WHOLE["gzip"]}),
    "none among its 2 files": zipped({"a.yaml": b"a", "b.yaml": b"b"}),
    "no files in it": zipped({}),
}


@pytest.mark.parametrize("cause", OTHERS)
def test_another_kind_of_file_is_named_and_not_called_damaged(cause: str) -> None:
    with pytest.raises(BackupError, match=f"FILE: .*{cause}") as raised:
        sha256_of(OTHERS[cause])
    assert not isinstance(raised.value, BackupDamaged)
    assert "damaged" not in str(raised.value)


def test_a_folder_is_a_data_directory_or_has_one_snapshot(tmp_path: Path) -> None:
    (tmp_path / "monday.gz").write_bytes(WHOLE["gzip"])
    (tmp_path / "latest").symlink_to("monday.gz")
    (tmp_path / "loop").symlink_to(".")
    os.mkfifo(tmp_path / "pipe")
    assert sha256_in(tmp_path) == hashlib.sha256(SNAPSHOT).hexdigest()
    (tmp_path / "tuesday").write_bytes(SNAPSHOT[:9999])
    with pytest.raises(BackupDamaged, match=r"tuesday in FILE: .*truncated"):
        sha256_in(tmp_path)
    (tmp_path / "tuesday").write_bytes(SNAPSHOT)
    with pytest.raises(BackupError, match="several"):
        sha256_in(tmp_path)
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").write_bytes(DATABASE)
    assert sha256_in(tmp_path) == sha256_in(tmp_path / "member") == hashlib.sha256(DATABASE).hexdigest()


def test_what_is_unpacked_is_private_has_no_name_and_is_gone_afterwards() -> None:
    with open_snapshot(S390X, "FILE", list, lambda _: None) as snapshot:
        status = snapshot.path.stat()
        assert (stat.S_IMODE(status.st_mode), status.st_nlink) == (0o600, 0)
        assert snapshot.path.read_bytes() == SNAPSHOT
    assert snapshot.file.closed


def with_window_of_2_gib(content: bytes) -> bytes:
    """Return a frame with one uncompressed block, and the header of `zstd --long=31` for a pipe (RFC 8878, 3.1.1)."""
    return b"\x28\xb5\x2f\xfd\x00\xa8" + (len(content) << 3 | 1).to_bytes(3, "little") + content


def nested(layers: int) -> bytes:
    return gzip.compress(nested(layers - 1)) if layers else SNAPSHOT


EXCESSES: dict[str, Callable[[], bytes]] = {
    "zeros at its beginning": lambda: zeros(100_000),
    "limit of 128 GiB": lambda: zstd(claiming(2**26)) + zeros(100_000),
    "limit of 16 GiB of other files": lambda: zstd(header(2**36)) + zeros(100_000),
    "in the headers of a tar": lambda: zstd(header(2**32, tarfile.GNUTYPE_LONGNAME)) + zeros(100_000),
    "32 MiB in the headers": lambda: zstd(header(MIB, tarfile.GNUTYPE_LONGNAME) + b"a" * MIB + header(0)) * 1000,
    "not enough memory": lambda: with_window_of_2_gib(SNAPSHOT),
    "after the end of a tar": lambda: zstd(WHOLE["tar"]) + zeros(100_000),
    "limit of 10,000 files": lambda: zstd(header(0, tarfile.DIRTYPE) * 10_000) * 1000,
    "limit of 6 layers": lambda: nested(7),
    "room for temporary files": lambda: zstd(claiming(2**13)) + zeros(64),
}
CAPPED = """
import resource, sys
from pathlib import Path
from nornir_etcd.backups.snapshot import open_snapshot
from nornir_etcd.exceptions import BackupError
for limit, most in ((resource.RLIMIT_DATA, 400 << 20), (resource.RLIMIT_CPU, 30), (resource.RLIMIT_FSIZE, 1 << 20)):
    resource.setrlimit(limit, (most, most))
for name in sys.argv[1:]:
    try:
        with open_snapshot(Path(name), name, list, lambda _: None):
            print("opened")
    except BackupError as error:
        print(error)
"""


@pytest.mark.costly
def test_what_exceeds_a_limit_is_refused_under_caps_on_memory_processor_time_and_disk(tmp_path: Path) -> None:
    for number, content in enumerate(EXCESSES.values()):
        (tmp_path / str(number)).write_bytes(content())
    done = run(sys.executable, "-c", CAPPED, *map(str, range(len(EXCESSES))), cwd=tmp_path)
    assert (done.code, done.err) == (0, "")
    for cause, line in zip(EXCESSES, done.out.splitlines(), strict=True):
        assert cause in line


def test_a_file_of_zstd_long_is_read_if_there_is_memory_for_its_window() -> None:
    assert sha256_of(with_window_of_2_gib(SNAPSHOT)) == hashlib.sha256(SNAPSHOT).hexdigest()


@pytest.mark.parametrize(
    "content",
    [zstd(claiming(2**10)), zstd(DATABASE + bytes(4 * MIB)), zstd(zipped({"a": bytes(4 * MIB)}, zipfile.ZIP_STORED))],
    ids=["pages", "spare pages", "zip"],
)
def test_unpacking_ends_before_the_disk_is_full(content: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=4 * MIB))
    with pytest.raises(BackupError, match=r"4 MiB free.*TMPDIR"):
        sha256_of(content)


def test_a_snapshot_of_a_big_endian_host_is_counted_and_restored_only_on_such_a_host() -> None:
    counted = usage(None, source=S390X).clusters[0].usage
    assert [(resource.name, resource.key_count) for resource in counted.resources] == [("pods", 3)]
    assert (counted.revision, counted.lease_count) == (4, 1)
    for platform, is_big_endian in (("linux/s390x", True), ("linux/amd64", False), ("linux/ppc64le", False)):
        check_byte_order("node-1", platform, "FILE", is_big_endian=is_big_endian)
        with pytest.raises(BackupError, match=f"-endian.*node-1 .{platform}."):
            check_byte_order("node-1", platform, "FILE", is_big_endian=not is_big_endian)


@pytest.mark.costly
def test_backup_check_verifies_a_file_without_a_workspace(tmp_path: Path) -> None:
    recipient = key_file(tmp_path / "key")
    archive = stored(FolderStore(tmp_path / "store"), [recipient], content=SNAPSHOT).path_in("store")
    (tmp_path / "half").write_bytes(WHOLE["zip"][:500])
    for words, code, text in (
        ([archive, "--set=etcd_backup_identity=key"], 0, "verified, 80.0 KiB, revision 4, 3 keys; only for big-endian"),
        ([archive], 2, "the backup is encrypted"),
        ([archive.replace(".tar.zst.age", ".json")], 2, "found the manifest of a backup"),
        (["half"], 1, "a truncated archive"),
        (["./halt"], 2, "halt: no such file; nearest is half"),
    ):
        done = run(PROGRAM, "backup", "check", *words, cwd=tmp_path)
        assert (done.code, (done.out + done.err).count("\n")) == (code, 1), done
        assert text in done.out + done.err


def test_newest_names_the_last_backup(tmp_path: Path) -> None:
    store = FolderStore(tmp_path)
    first, last = (stored(store, hours=hours).backup for hours in (0, 1))
    saved = list_complete_backups(store, "east")
    assert [named_backup(saved, name) for name in ("newest", first.id, "other")] == [last, first, None]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_manifests_and_keys_are_read_as_windows_saves_them(tmp_path: Path, encoding: str) -> None:
    store = FolderStore(tmp_path)
    manifest = stored(store)
    formats = (serialization.Encoding.PEM, serialization.PrivateFormat.OpenSSH, serialization.NoEncryption())
    (tmp_path / "ssh").touch(mode=0o600)
    (tmp_path / "ssh").write_bytes(Ed25519PrivateKey.generate().private_bytes(*formats))
    for name in ("ssh", manifest.backup.manifest):
        (tmp_path / name).write_text((tmp_path / name).read_text().rstrip(), encoding, newline="\r\n")
    assert read_backup_manifest(store, manifest.backup) == manifest
    assert len(identities_in(tmp_path / "ssh", ())) == 1

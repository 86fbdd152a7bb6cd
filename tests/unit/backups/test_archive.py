"""Archives: what is stored comes back, `tar` and `age` open it, and any damage is found."""

from __future__ import annotations

import random
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.backups.archive import SourceFile, fetch, save_archive, verify_archive
from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_manifest
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.model.backup_manifest import DATABASE, File
from tests.effort import LEAST
from tests.mentions import Mentions
from tests.unit.backups.samples import CA_KEY, database, key_file, manifest, sources, stored
from tests.unit.tools import need

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.backups.files import WritableFile

TIMEOUT = 60


@pytest.fixture
def store(tmp_path: Path) -> FolderStore:
    return FolderStore(tmp_path / "backups")


def silent(_: int) -> None:
    """Show no progress."""


@pytest.mark.parametrize("encrypted", [False, True])
def test_what_is_stored_comes_back_for_its_owner_alone(store: FolderStore, tmp_path: Path, *, encrypted: bool) -> None:
    identity = tmp_path / "key"
    saved = stored(store, [key_file(identity)] if encrypted else [])
    (found,) = list_complete_backups(store, "east")
    assert read_backup_manifest(store, found) == saved
    read: list[int] = []
    files = fetch(store, saved, identity, tmp_path / "out", read.append)
    assert {name: path.read_bytes() for name, path in files.items()} == {
        one.name: b"".join(one.chunks) for one in sources(database())
    }
    assert saved.archive is not None
    assert read[-1] == saved.archive.size
    found_files = [tmp_path / "out", *(tmp_path / "out").rglob("*")]
    assert {path.stat().st_mode & 0o777 for path in found_files if path.is_dir()} == {0o700}
    assert {path.stat().st_mode & 0o777 for path in found_files if path.is_file()} == {0o600}


@pytest.mark.parametrize("files", [1, None], ids=["only the database", "all files"])
def test_an_encrypted_archive_cannot_pose_as_that_of_another_cluster(
    store: FolderStore, tmp_path: Path, files: int | None
) -> None:
    saved = stored(store, [key_file(tmp_path / "key")])
    shutil.copytree(tmp_path / "backups/east", tmp_path / "backups/west")
    forged = saved.model_copy(update={"cluster": "west", "files": saved.files[:files]})
    with pytest.raises(BackupDamaged, match="expected an archive of this cluster"):
        fetch(store, forged, tmp_path / "key", tmp_path / "out", silent)
    assert [path for path in (tmp_path / "out").rglob("*") if path.is_file()] == []


def test_a_manifest_that_appears_after_an_error_keeps_its_archive(tmp_path: Path) -> None:
    """As when a store has done its work, and its answer is lost."""

    class Forgetful(FolderStore):
        @contextmanager
        def writing(self, path: str) -> Iterator[WritableFile]:
            with super().writing(path) as file:
                yield file
            if path.endswith(".json"):
                raise BackupError(path, found="no answer")

    store = Forgetful(tmp_path / "backups")
    with pytest.raises(BackupError, match=": no answer"):
        stored(store)
    (found,) = list_complete_backups(store, "east")
    assert verify_archive(store, read_backup_manifest(store, found), None, lambda _: None)


def test_a_restore_only_reads_the_store(store: FolderStore, tmp_path: Path) -> None:
    saved = stored(store)

    def content() -> dict[Path, tuple[bytes, int]]:
        files = [path for path in Path(store.place).rglob("*") if path.is_file()]
        return {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in files}

    before = content()
    fetch(store, saved, None, tmp_path / "out", silent)
    damaged = saved.model_copy(update={"files": saved.files[1:]})
    with pytest.raises(BackupError):
        fetch(store, damaged, None, tmp_path / "other", silent)
    assert before
    assert content() == before


@pytest.mark.costly
def test_tar_opens_an_archive_and_finds_the_manifest_in_it(store: FolderStore, tmp_path: Path) -> None:
    need("zstd", "zstd")
    saved = stored(store)
    archive = tmp_path / "backups" / saved.backup.archive(encrypted=False)
    _unpack(f"tar --zstd -x < '{archive}'", tmp_path)
    assert (tmp_path / DATABASE).read_bytes() == database()
    assert type(saved).from_bytes((tmp_path / "manifest.json").read_bytes(), "") == saved.model_copy(
        update={"archive": None}
    )


@pytest.mark.costly
def test_age_opens_an_archive(store: FolderStore, tmp_path: Path) -> None:
    need("age", "age")
    need("zstd", "zstd")
    saved = stored(store, [key_file(tmp_path / "key")])
    archive = tmp_path / "backups" / saved.backup.archive(encrypted=True)
    _unpack(f"age -d -i key '{archive}' | tar --zstd -x", tmp_path)
    assert (tmp_path / CA_KEY).read_bytes() == b"key"


def _unpack(command: str, folder: Path) -> None:
    subprocess.run(command, shell=True, cwd=folder, check=True, timeout=TIMEOUT)  # noqa: S602 - as documented


SSH_KEYS = {
    "OpenSSH, Ed25519": "ssh-keygen -q -t ed25519 -N '' -f key",
    "OpenSSH, RSA": "ssh-keygen -q -t rsa -b 2048 -N '' -f key",
    "PKCS#1": "ssh-keygen -q -t rsa -b 2048 -m PEM -N '' -f key",
    "PKCS#8": "ssh-keygen -q -t rsa -b 2048 -m PKCS8 -N '' -f key",
}


@pytest.mark.costly
@pytest.mark.parametrize("command", SSH_KEYS.values(), ids=SSH_KEYS)
def test_an_ssh_key_decrypts_in_every_form(store: FolderStore, tmp_path: Path, command: str) -> None:
    subprocess.run(command, cwd=tmp_path, check=True, timeout=20, shell=True)  # noqa: S602 - a command of SSH_KEYS
    saved = stored(store, [(tmp_path / "key.pub").read_text(encoding="ascii")])
    assert verify_archive(store, saved, tmp_path / "key", silent)
    _save_as_windows(tmp_path / "key")
    assert verify_archive(store, saved, tmp_path / "key", silent)


def test_an_age_key_that_windows_saved_decrypts_or_its_encoding_is_named(store: FolderStore, tmp_path: Path) -> None:
    saved = stored(store, [key_file(tmp_path / "key")])
    (tmp_path / "key").write_text((tmp_path / "key").read_text(encoding="ascii").splitlines()[-1], encoding="ascii")
    _save_as_windows(tmp_path / "key")
    assert verify_archive(store, saved, tmp_path / "key", silent)
    _save_as_windows(tmp_path / "key", "utf-16")
    with pytest.raises(BackupError, match=r"etcd_backup_identity .*key: .*encoding.*UTF-8"):
        verify_archive(store, saved, tmp_path / "key", silent)


def _save_as_windows(path: Path, encoding: str = "utf-8-sig") -> None:
    text = path.read_bytes().decode("utf-8-sig")
    path.write_text(text, encoding=encoding, newline="\r\n")


@pytest.mark.costly
@pytest.mark.parametrize("form", ["OpenSSH", "PEM", "PKCS8"])
def test_an_ssh_key_with_a_passphrase_is_refused_with_what_helps(store: FolderStore, tmp_path: Path, form: str) -> None:
    options = ["-m", form] if form != "OpenSSH" else []
    command = ["ssh-keygen", "-q", "-t", "rsa", "-b", "2048", *options, "-N", "secret", "-f", str(tmp_path / "key")]
    subprocess.run(command, check=True, timeout=20)  # noqa: S603 - ssh-keygen
    saved = stored(store, [(tmp_path / "key.pub").read_text(encoding="ascii")])
    with pytest.raises(BackupError) as caught:
        verify_archive(store, saved, tmp_path / "key", silent)
    line = str(caught.value)
    assert line == Mentions("passphrase", "etcd_backup_identity", "cp")
    copy = line.partition("without it: ")[2].replace("NEWKEY", str(tmp_path / "copy"))
    subprocess.run(f"{copy} -P secret -q", check=True, timeout=20, shell=True)  # noqa: S602 - as the message says
    assert verify_archive(store, saved, tmp_path / "copy", silent)


@pytest.mark.costly
@pytest.mark.parametrize("encrypted", [False, True])
def test_every_damage_is_found_and_nothing_is_left_of_it(
    store: FolderStore, tmp_path: Path, *, encrypted: bool
) -> None:
    identity = tmp_path / "key"
    saved = stored(store, [key_file(identity)] if encrypted else [])
    archive = tmp_path / "backups" / saved.backup.archive(encrypted=encrypted)
    whole = archive.read_bytes()
    chance = random.Random(1)  # noqa: S311 - the same places in each run
    for number in range(4 * LEAST):
        place = chance.randrange(len(whole))
        flipped = bytes([whole[place] ^ (1 << chance.randrange(8))])
        damages = {
            "flipped": whole[:place] + flipped + whole[place + 1 :],
            "truncated": whole[:place],
            "longer": whole + whole[place:],
        }
        for damage, content in damages.items():
            archive.write_bytes(content)
            with pytest.raises(BackupDamaged):
                fetch(store, saved, identity, tmp_path / "out", silent)
            assert not [path for path in (tmp_path / "out").rglob("*") if path.is_file()], (number, place, damage)
    archive.unlink()
    with pytest.raises(BackupDamaged):
        fetch(store, saved, identity, tmp_path / "out", silent)


def test_every_flipped_bit_of_a_manifest_is_found(store: FolderStore, tmp_path: Path) -> None:
    saved = stored(store)
    path = tmp_path / "backups" / saved.backup.manifest
    whole = path.read_bytes()
    for place in range(0, len(whole), max(1, len(whole) // (10 * LEAST))):
        path.write_bytes(whole[:place] + bytes([whole[place] ^ 1]) + whole[place + 1 :])
        with pytest.raises(BackupDamaged):
            read_backup_manifest(store, saved.backup)


def test_without_a_key_the_archive_alone_is_verified(store: FolderStore, tmp_path: Path) -> None:
    saved = stored(store, [key_file(tmp_path / "key")])
    assert not verify_archive(store, saved, None, silent)
    with (tmp_path / "backups" / saved.backup.archive(encrypted=True)).open("ab") as archive:
        archive.write(b"x")
    with pytest.raises(BackupDamaged):
        verify_archive(store, saved, None, silent)


def test_a_key_that_does_not_fit_is_named_before_the_archive_is_read(store: FolderStore, tmp_path: Path) -> None:
    public = key_file(tmp_path / "key")
    other = key_file(tmp_path / "other")
    saved = stored(store, [public])
    shutil.rmtree(tmp_path / "backups")
    (tmp_path / "text").write_text("hello", encoding="utf-8")
    (tmp_path / "text").chmod(0o600)
    (tmp_path / "key").chmod(0o640)
    refusals = {
        None: "is encrypted; set etcd_backup_identity",
        tmp_path / "missing": "found no file",
        tmp_path / "other": f"found that of {other}",
        tmp_path / "text": "found no usable key",
    }
    for identity, found in refusals.items():
        with pytest.raises(BackupError) as caught:
            fetch(store, saved, identity, tmp_path / "out", silent)
        assert found in str(caught.value)
        assert f"the private key of {public}" in str(caught.value)
    with pytest.raises(BackupError, match="chmod 600"):
        fetch(store, saved, tmp_path / "key", tmp_path / "out", silent)


@pytest.mark.parametrize("encrypted", [False, True])
def test_an_error_of_a_source_is_raised_and_no_backup_appears(
    store: FolderStore, tmp_path: Path, *, encrypted: bool
) -> None:
    def broken() -> Iterator[bytes]:
        yield database()[:100_000]
        raise KeyError("own")

    recipients = [key_file(tmp_path / "key")] if encrypted else []
    with pytest.raises(KeyError, match="own"):
        save_archive(store, manifest(), [SourceFile(DATABASE, 0o600, 200_000, broken())], recipients)
    assert not store.names("east")
    assert not [path for path in (tmp_path / "backups" / "east").iterdir() if path.name != ".gitignore"]


def test_an_error_of_the_last_write_is_raised_too(store: FolderStore, tmp_path: Path) -> None:
    """The library for encryption does not report it."""

    class Full(FolderStore):
        @contextmanager
        def writing(self, path: str) -> Iterator[WritableFile]:
            with super().writing(path) as file:
                yield FullOutput(file)

    class FullOutput:
        def __init__(self, file: WritableFile) -> None:
            self.file = file

        def write(self, data: bytes, /) -> int:
            if not data.startswith(b"age-"):  # the header is written before the data
                raise BackupError("disk", found="No space left on device")
            return self.file.write(data)

    with pytest.raises(BackupError, match="No space left"):
        stored(Full(tmp_path / "backups"), [key_file(tmp_path / "key")], content=database(512))
    assert not store.names("east")


@pytest.mark.parametrize(
    ("size", "content"), [(9, b"12345678"), (7, b"12345678"), (200, database()), (len(database()), database()[::-1])]
)
def test_an_incomplete_database_is_not_stored(store: FolderStore, size: int, content: bytes) -> None:
    cause = ".*not match.*SHA-256" if size == len(content) else f"expected {size} bytes"
    with pytest.raises(BackupError, match=f"{DATABASE}: {cause}"):
        save_archive(store, manifest(), [SourceFile(DATABASE, 0o600, size, [content])], [])
    assert not store.names("east")


@pytest.mark.parametrize("name", ["../x", "/etc/x", "a/../../x", "", ".", "a//b", "a\nb"])
def test_no_name_leads_out_of_the_folder(store: FolderStore, tmp_path: Path, name: str) -> None:
    with pytest.raises(BackupError, match="below the folder"):
        save_archive(store, manifest(), [SourceFile(name, 0o600, 1, [b"x"])], [])
    saved = stored(store)
    changed = saved.model_copy(update={"files": (File(name=name, size=1, sha256=""), *saved.files)})
    with pytest.raises(BackupError, match="below the folder"):
        fetch(store, changed, None, tmp_path / "out", silent)

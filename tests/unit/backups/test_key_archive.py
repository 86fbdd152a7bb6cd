"""The CAs and keys in a backup whose database is not encrypted, and the keys that open them."""

import io
import subprocess
import tarfile
from compression import zstd
from contextlib import nullcontext

import pytest
from cryptography.hazmat.primitives import serialization as ssh
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Defaults, Groups, Host, Hosts, Inventory

from nornir_etcd.apply.data.host_files import PrivateFile
from nornir_etcd.apply.data.keyring import find_identities, find_recipients
from nornir_etcd.apply.data.private_content import PrivateContent, access_note, kubernetes_notes, with_private_content
from nornir_etcd.backups.archive import SourceFile, save_archive, unpack_archive
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.exceptions import BackupDamaged
from nornir_etcd.model.backup_manifest import DATABASE, KEY_ARCHIVE
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.settings import HostVariables
from nornir_etcd.settings.load import WORKSPACE
from nornir_etcd.unknown import Unknown
from nornir_etcd.workspace import create_workspace
from tests.mentions import Mentions
from tests.unit.backups.samples import CA_KEY, database, key_file, manifest
from tests.unit.tools import need

SECRET = b"the key of the CA, which only an encrypted file may have"
FILES = (PrivateFile(CA_KEY, 0o600, SECRET), PrivateFile("controller/ca.pem", 0o600, b"certificate"))


def machine(folder, data=None, **extras):
    """Return Nornir and the cluster of a workspace with one host."""
    defaults = Defaults(data={WORKSPACE: str(folder)})
    host = Host("node-1", defaults=defaults, connection_options={"netmiko": ConnectionOptions(extras=extras)})
    config = Config.from_dict(ssh={"config_file": str(folder / "ssh_config")})
    (cluster,), _ = load_clusters([HostVariables("node-1", "192.0.2.11", (("group etcd", data or {}),))])
    return Nornir(Inventory(Hosts({host.name: host}), Groups(), defaults), config=config), cluster


def login_key(path, key, passphrase=None):
    encryption = ssh.BestAvailableEncryption(passphrase.encode()) if passphrase else ssh.NoEncryption()
    path.touch(mode=0o600)
    path.write_bytes(key.private_bytes(ssh.Encoding.PEM, ssh.PrivateFormat.OpenSSH, encryption))
    return key.public_key().public_bytes(ssh.Encoding.OpenSSH, ssh.PublicFormat.OpenSSH).decode()


def save(store, recipients, packed_for="east"):
    packed, files = with_private_content(manifest(cluster=packed_for), PrivateContent(FILES, dict.fromkeys(recipients)))
    content = database(4096)
    sources = [SourceFile(DATABASE, 0o600, len(content), [content]), *files]
    return save_archive(store, packed.model_copy(update={"cluster": "east"}), sources, ())


def unpack(store, saved, identities):
    files = {}

    def create_file(name):
        return nullcontext(files.setdefault(name, bytearray()).extend)

    unpack_archive(store, saved, None, create_file, lambda _: None, key_archive_identities=identities)
    return files


def test_the_database_needs_no_key_and_the_other_files_do(tmp_path):
    create_workspace(tmp_path)
    nr, cluster = machine(tmp_path)
    store = FolderStore(tmp_path / "store")
    saved = save(store, find_recipients(nr, cluster).keys)
    assert saved.archive.name.endswith(".tar.zst")
    plain = zstd.decompress(store.read(f"east/{saved.archive.name}"))
    assert SECRET not in plain + store.read(saved.backup.manifest)
    with tarfile.open(fileobj=io.BytesIO(plain)) as tar:
        assert tar.getnames() == [DATABASE, KEY_ARCHIVE, "manifest.json"]
    assert unpack(store, saved, ())[DATABASE] == database(4096)
    expected = {DATABASE: database(4096), **{file.name: file.content for file in FILES}}
    assert unpack(store, saved, find_identities(nr, cluster, saved)) == expected


@pytest.mark.costly
def test_age_and_tar_unpack_the_keys(tmp_path):
    age = need("age", "age")
    create_workspace(tmp_path)
    saved = save(FolderStore(tmp_path / "store"), find_recipients(*machine(tmp_path)).keys)
    archive = f"store/east/{saved.archive.name}"
    script = f"tar --zstd -xOf {archive} {KEY_ARCHIVE} | {age} -d -i certs/backup.key | tar --zstd -xO {CA_KEY}"
    assert subprocess.run(script, shell=True, cwd=tmp_path, capture_output=True, check=True).stdout == SECRET  # noqa: S602


def test_the_keys_of_another_cluster_are_refused(tmp_path):
    """Otherwise, anyone who writes to the store could have them installed on this cluster's hosts."""
    create_workspace(tmp_path)
    nr, cluster = machine(tmp_path)
    store = FolderStore(tmp_path / "store")
    saved = save(store, find_recipients(nr, cluster).keys, packed_for="west")
    with pytest.raises(BackupDamaged, match="that of another one"):
        unpack(store, saved, find_identities(nr, cluster, saved))


@pytest.mark.costly
@pytest.mark.parametrize("kind", ["ed25519", "rsa", "passphrase", "link", "ssh config"])
def test_the_login_key_opens_the_keys_after_the_workspace_is_lost(tmp_path, kind):
    key = rsa.generate_private_key(65537, 2048) if kind == "rsa" else ed25519.Ed25519PrivateKey.generate()
    passphrase = "secret words" if kind == "passphrase" else None
    public = login_key(tmp_path / "login", key, passphrase)
    (tmp_path / "link").symlink_to("login")
    extras = {"key_file": str(tmp_path / ("link" if kind == "link" else "login")), "passphrase": passphrase}
    for name in ("old", "new"):
        create_workspace(tmp_path / name)
        if kind == "ssh config":
            extras = {}
            (tmp_path / name / "ssh_config").write_text(f"IdentityFile {tmp_path}/login\n")
    recipients = find_recipients(*machine(tmp_path / "old", **extras))
    assert (len(recipients.keys), [*recipients.keys][-1], recipients.problems) == (2, public, ())
    store = FolderStore(tmp_path / "store")
    saved = save(store, recipients.keys)
    assert unpack(store, saved, find_identities(*machine(tmp_path / "new", **extras), saved))[CA_KEY] == SECRET


@pytest.mark.parametrize("kind", ["ecdsa", "short rsa", "missing"])
def test_a_login_key_that_age_does_not_take_is_left_out(tmp_path, kind):
    if kind != "missing":
        key = ec.generate_private_key(ec.SECP256R1()) if kind == "ecdsa" else rsa.generate_private_key(65537, 1024)  # noqa: S505
        login_key(tmp_path / "login", key)
    assert find_recipients(*machine(tmp_path, key_file=str(tmp_path / "login"))) == ({}, ())


def test_a_clone_encrypts_for_the_public_half_and_names_the_key_that_it_lacks(tmp_path):
    create_workspace(tmp_path)
    public = (tmp_path / "backup.pub").read_text().splitlines()[-1]
    (tmp_path / "certs/backup.key").rename(tmp_path / "kept")
    colleague = key_file(tmp_path / "colleague")
    (tmp_path / "backup.pub").write_text(f"# ours\n{public}\n\n {colleague} \n", encoding="utf-8-sig", newline="\r\n")
    nr, cluster = machine(tmp_path)
    assert find_recipients(nr, cluster) == ({key: f"{key} in backup.pub" for key in (public, colleague)}, ())
    saved = save(FolderStore(tmp_path / "store"), (public, colleague))
    locked = find_identities(nr, cluster, saved)
    assert isinstance(locked, Unknown)
    assert locked.reason == Mentions(public, colleague, "certs/backup.key", "etcd_backup_identity")
    for name in ("kept", "colleague"):
        assert len(find_identities(*machine(tmp_path, {"etcd_backup_identity": str(tmp_path / name)}), saved)) == 1


def test_a_damaged_public_half_is_named_without_its_text_and_the_other_keys_are_used(tmp_path):
    create_workspace(tmp_path)
    private = (tmp_path / "certs/backup.key").read_text()
    (tmp_path / "backup.pub").write_text(private)
    keys, (problem,) = find_recipients(*machine(tmp_path))
    assert keys == {private.split()[3]: "certs/backup.key"}
    assert problem == Mentions("backup.pub, line 2", "public key", without=["AGE-SECRET"])


def public_line(key):
    return key.public_bytes(ssh.Encoding.OpenSSH, ssh.PublicFormat.OpenSSH).decode()


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        (public_line(rsa.RSAPublicNumbers(65537, 2**6143 + 1).public_key()), "2048 to 4096 bits, found 6144 bits"),
        (public_line(rsa.RSAPublicNumbers(65537, 2**1023 + 1).public_key()), "found 1024 bits"),
        (public_line(ec.derive_private_key(7, ec.SECP256R1()).public_key()), "found ecdsa-sha2-nistp256"),
        ("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAA", "copy the whole line"),
        ("<<<<<<< HEAD", "expected a public key"),
    ],
    ids=["long", "short", "ecdsa", "cut", "conflict"],
)
def test_a_line_that_age_cannot_use_is_skipped_and_named(tmp_path, line, cause):
    colleague = public_line(ed25519.Ed25519PrivateKey.generate().public_key())
    (tmp_path / "backup.pub").write_text(f"{line}\n{colleague} bob@example.org\n")
    keys, (problem,) = find_recipients(*machine(tmp_path))
    assert keys == {colleague: "bob@example.org in backup.pub"}
    assert problem == Mentions("skipped", "backup.pub, line 1", cause)


def test_one_line_names_who_can_decrypt_and_whether_the_database_needs_a_key(tmp_path):
    create_workspace(tmp_path)
    login_key(tmp_path / "login", ed25519.Ed25519PrivateKey.generate())
    keys = find_recipients(*machine(tmp_path, key_file=str(tmp_path / "login"))).keys
    saved = save(FolderStore(tmp_path / "store"), keys)
    readable = "east: the backup's database is readable without a key"
    names = f"certs/backup.key, the login key {tmp_path}/login"
    assert access_note(saved, PrivateContent(FILES, keys)) == f"{readable}; its CAs and keys are encrypted for {names}"
    assert access_note(manifest(), PrivateContent()) == readable
    whole = manifest().model_copy(update={"recipients": (f"{[*keys][-1]} bob@example.org",)})
    assert access_note(whole, PrivateContent(FILES)) == Mentions("including its database, is encrypted for bob@example")


def test_a_backup_of_kubernetes_without_the_key_for_tokens_says_so():
    assert list(kubernetes_notes(PrivateContent(FILES), "east")) == [Mentions("east:", "lacks", "sa.key")]
    token_key = PrivateFile("hosts/node-1/etc/kubernetes/pki/sa.key", 0o600, b"key")
    assert not list(kubernetes_notes(PrivateContent((*FILES, token_key)), "east"))

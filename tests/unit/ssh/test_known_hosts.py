"""Host keys: how a known_hosts file is read, and how keys are added to it."""

from __future__ import annotations

import shutil
import subprocess
from functools import cache
from typing import TYPE_CHECKING

import paramiko
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from nornir_etcd.exceptions import HostKeyChanged, InventoryError
from nornir_etcd.ssh.known_hosts import (
    HostKey,
    HostKeyCheck,
    KnownHosts,
    add_host_keys,
    compare_host_keys,
    read_known_hosts,
)

if TYPE_CHECKING:
    from pathlib import Path

ED = "ssh-ed25519"
ECDSA = "ecdsa-sha2-nistp256"
RSA = "ssh-rsa"


pytestmark = pytest.mark.skipif(shutil.which("ssh-keygen") is None, reason="needs ssh-keygen (Debian: openssh-client)")


@cache
def blob(kind: str, _content: str) -> str:
    """Return a public key in base64, the same one for the same arguments."""
    generators = {
        ED: ed25519.Ed25519PrivateKey.generate,
        ECDSA: lambda: ec.generate_private_key(ec.SECP256R1()),
        RSA: lambda: rsa.generate_private_key(65537, 2048),
    }
    return generators[kind]().public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).split()[1].decode()


def key(kind: str = ED, content: str = "a", name: str = "192.0.2.1") -> HostKey:
    return HostKey(name, kind, blob(kind, content))


def parse_known_hosts(text: str) -> KnownHosts:
    return KnownHosts(text.encode())


def test_the_fingerprint_is_ssh_keygens(tmp_path: Path) -> None:
    argv = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(tmp_path / "key")]
    subprocess.run(argv, check=True, timeout=20)  # noqa: S603 - ssh-keygen
    argv = ["ssh-keygen", "-lf", str(tmp_path / "key.pub")]
    said = subprocess.run(argv, check=True, capture_output=True, text=True, timeout=20).stdout  # noqa: S603
    assert HostKey("", *(tmp_path / "key.pub").read_text().split()[:2]).fingerprint == said.split()[1]


def test_a_host_without_entries_is_new_and_one_with_all_is_known(tmp_path: Path) -> None:
    offered = [key(), key(RSA)]
    assert set(compare_host_keys("node-1", offered, KnownHosts(b""), tmp_path).values()) == {"new"}
    entries = parse_known_hosts("".join(one.line for one in offered))
    assert set(compare_host_keys("node-1", offered, entries, tmp_path).values()) == {"known"}


def test_a_further_kind_of_key_is_new_beside_a_known_one(tmp_path: Path) -> None:
    offered = [key(), key(RSA)]
    assert compare_host_keys("node-1", offered, parse_known_hosts(key().line), tmp_path) == {
        offered[0]: "known",
        offered[1]: "new",
    }


@pytest.mark.parametrize(
    ("known", "offered"),
    [
        ([key(content="old")], [key(content="new")]),
        ([key(), key(ECDSA, "old")], [key(), key(ECDSA, "new")]),
        ([key(RSA)], [key(ED)]),  # what is known is not offered any more
        ([key(RSA), key(ECDSA)], [key(ED)]),
    ],
)
def test_a_changed_key_is_refused_with_both_fingerprints(
    known: list[HostKey], offered: list[HostKey], tmp_path: Path
) -> None:
    path = tmp_path / "known_hosts"
    with pytest.raises(HostKeyChanged) as caught:
        compare_host_keys(
            "node-1", offered, parse_known_hosts("# a comment\n" + "".join(one.line for one in known)), path
        )
    old = known[-1] if len(known) == len(offered) else known[0]
    assert caught.value.expected == f"{old.kind} {old.fingerprint}"
    assert caught.value.found == f"{offered[-1].kind} {offered[-1].fingerprint}"
    assert f"ssh-keygen -R '192.0.2.1' -f {path}" in caught.value.remedy


def test_a_revoked_key_is_never_trusted(tmp_path: Path) -> None:
    for entries in (f"@revoked * {ED} {key().blob}\n", f"{key().line}@revoked {key().line}"):
        with pytest.raises(HostKeyChanged, match="node-1: the host key is revoked"):
            compare_host_keys("node-1", [key()], parse_known_hosts(entries), tmp_path)


def test_a_hashed_entry_is_that_of_its_host(tmp_path: Path) -> None:
    hashed = paramiko.HostKeys.hash_host("[192.0.2.1]:2222")
    entries = parse_known_hosts(f"{hashed} {ED} {key().blob}\n|1|broken {ED} x\n|1|*|* {ED} x\n")
    mine = key(name="[192.0.2.1]:2222")
    assert compare_host_keys("node-1", [mine], entries, tmp_path) == {mine: "known"}
    assert compare_host_keys("node-1", [key()], entries, tmp_path) == {key(): "new"}


def test_other_ports_and_other_hosts_are_other_names(tmp_path: Path) -> None:
    entries = parse_known_hosts(key(content="other", name="[192.0.2.1]:2222,192.0.2.2,192.0.2.1?").line)
    assert compare_host_keys("node-1", [key()], entries, tmp_path) == {key(): "new"}


def test_damaged_lines_are_named_and_the_others_are_used() -> None:
    line = key(name="host").line
    known_hosts = parse_known_hosts(f"\n# comment\nhost 1024 35 123456\n{line[:-9]}\n  {line}@new {line}|1|x|y a b\n")
    assert [(entry.number, entry.name) for entry in known_hosts.entries("host")] == [(5, "host")]
    assert known_hosts.damaged_lines("host") == [4]
    assert KnownHosts(b"# ours\n" + line.encode("utf-16-le")).damaged_lines("host")[0] == 2


def test_comments_in_any_encoding_line_ends_and_a_byte_order_mark_do_not_matter(tmp_path: Path) -> None:
    path = tmp_path / "known_hosts"
    line = key().line.rstrip()
    content = f"\ufeff{line} Åsa…\r\n".encode() + f"{line} Zoë\r\n".encode("latin-1")
    path.write_bytes(content)
    assert [entry.blob for entry in read_known_hosts(path).entries(key().name)] == [key().blob] * 2
    add_host_keys(path, [key(RSA)])
    assert path.read_bytes() == content + key(RSA).line.encode()


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le"])
def test_a_file_in_utf_16_is_neither_taken_for_empty_nor_changed(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "known_hosts"
    path.write_text(key().line, encoding=encoding)
    with pytest.raises(InventoryError, match=r"known_hosts: .*encoding.*UTF-8"):
        read_known_hosts(path)
    with pytest.raises(InventoryError, match=r"known_hosts: .*encoding.*UTF-8"):
        add_host_keys(path, [key(ECDSA)])
    assert path.read_text(encoding=encoding) == key().line


@pytest.mark.parametrize("marker", ["", "@cert-authority", "@revoked"])
@pytest.mark.parametrize(
    ("names", "hosts"),
    [
        ("*.example.com", ["db.example.com"]),
        ("*,!db.example.com", ["[db.example.com]:2222", "web"]),
        ("DB.example.com,w?b", ["db.example.com", "web"]),
        ("[*]:2222", ["[db.example.com]:2222"]),
    ],
)
def test_a_line_has_patterns_and_markers_as_for_ssh(names: str, hosts: list[str], marker: str) -> None:
    known_hosts = parse_known_hosts(f"{marker} {key(name=names).line}")
    for name in ("db.example.com", "[db.example.com]:2222", "web"):
        entries = [(entry.marker, entry.blob) for entry in known_hosts.entries(name)]
        assert entries == ([(marker, key().blob)] if name in hosts else []), name


def test_a_host_is_searched_once_and_a_missing_ssh_keygen_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "known_hosts"
    path.write_text(key(name="node-1,node-2").line)
    assert HostKeyCheck(path).known_key_types("node-1") == {ED}
    monkeypatch.setenv("PATH", str(tmp_path))
    assert HostKeyCheck(path).known_key_types("node-1") == {ED}
    with pytest.raises(InventoryError, match=r"node-2 .*ssh-keygen is missing; install"):
        HostKeyCheck(path).known_key_types("node-2")


def test_keys_are_added_after_what_is_there(tmp_path: Path) -> None:
    path = tmp_path / "known_hosts"
    path.write_text("# ours\n|1|x|y ssh-rsa AAAA comment")
    path.chmod(0o640)
    add_host_keys(path, [key(), key(RSA), key()])
    assert path.read_text() == f"# ours\n|1|x|y ssh-rsa AAAA comment\n{key().line}{key(RSA).line}"
    assert path.stat().st_mode & 0o777 == 0o640
    assert [one.name for one in tmp_path.iterdir()] == ["known_hosts"]


def test_a_new_file_can_be_read_by_all_and_a_link_stays_one(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("real")
    add_host_keys(tmp_path / "link", [key()])
    assert (tmp_path / "link").is_symlink()
    assert (tmp_path / "real").read_text() == key().line
    assert (tmp_path / "real").stat().st_mode & 0o777 == 0o644


def test_a_private_key_is_no_known_hosts_file(tmp_path: Path) -> None:
    path = tmp_path / "id_ed25519"
    path.write_text("-----BEGIN OPENSSH PRIVATE KEY-----\n", encoding="utf-8")
    with pytest.raises(InventoryError, match="found a private key; correct alt_key_file"):
        add_host_keys(path, [key()])
    assert path.read_text(encoding="utf-8").count("\n") == 1


def test_a_file_that_is_none_is_named(tmp_path: Path) -> None:
    with pytest.raises(InventoryError, match="this known_hosts file cannot be read"):
        read_known_hosts(tmp_path)
    with pytest.raises(InventoryError, match="known_hosts: cannot be written"):
        add_host_keys(tmp_path / "nowhere/known_hosts", [key()])


def test_a_host_key_that_was_just_accepted_may_not_change(tmp_path: Path) -> None:
    check = HostKeyCheck(tmp_path / "known_hosts", is_strict=False, adds_keys=True)
    check.missing_host_key(None, "node-1", paramiko.ECDSAKey.generate())
    with pytest.raises(HostKeyChanged):
        check.missing_host_key(None, "node-1", paramiko.ECDSAKey.generate())

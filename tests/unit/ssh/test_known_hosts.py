"""Host keys: how a known_hosts file is read, and how keys are added to it."""

from __future__ import annotations

import base64
import shutil
import subprocess
from typing import TYPE_CHECKING

import paramiko
import pytest

from nornir_etcd.exceptions import HostKeyChanged, InventoryError
from nornir_etcd.ssh.known_hosts import (
    HostKey,
    HostKeyCheck,
    KnownHost,
    add_host_keys,
    compare_host_keys,
    damaged_lines,
    entries_for_host,
    parse_known_hosts,
    read_known_hosts,
)

if TYPE_CHECKING:
    from pathlib import Path

REAL = "AAAAC3NzaC1lZDI1NTE5AAAAIIaOTFap1lKTGH0fqpS/xgT9rwWgNqEHQwh5gLd64KTg"
ED = "ssh-ed25519"
ECDSA = "ecdsa-sha2-nistp256"
RSA = "ssh-rsa"


def key(kind: str = ED, content: str = "a", name: str = "192.0.2.1") -> HostKey:
    values = b"".join(len(one).to_bytes(4, "big") + one for one in (kind.encode(), content.encode()))
    return HostKey(name, kind, base64.b64encode(values).decode())


def test_the_fingerprint_is_ssh_keygens(tmp_path: Path) -> None:
    if shutil.which("ssh-keygen") is None:
        pytest.skip("needs ssh-keygen (Debian: openssh-client)")
    argv = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(tmp_path / "key")]
    subprocess.run(argv, check=True, timeout=20)  # noqa: S603 - ssh-keygen
    argv = ["ssh-keygen", "-lf", str(tmp_path / "key.pub")]
    said = subprocess.run(argv, check=True, capture_output=True, text=True, timeout=20).stdout  # noqa: S603
    assert HostKey("", *(tmp_path / "key.pub").read_text().split()[:2]).fingerprint == said.split()[1]


def test_a_host_without_entries_is_new_and_one_with_all_is_known(tmp_path: Path) -> None:
    offered = [key(), key(RSA)]
    assert set(compare_host_keys("node-1", offered, (), tmp_path).values()) == {"new"}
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
        ([key(), key(RSA, "old")], [key(), key(RSA, "new")]),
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
    old = "host 1024 35 123456"
    security_key = key("sk-ssh-ed25519@openssh.com", name="one,two").line
    text = (
        f"\n# comment\n{old}\nhost {ED}\nhost {ED} {key().blob[:-8]}\n  {key().line}\n@new {key().line}{security_key}"
    )
    assert [(entry.number, entry.name) for entry in parse_known_hosts(text)] == [(6, "192.0.2.1"), (9, "one,two")]
    assert damaged_lines(text) == [4, 5, 8]


def test_comments_in_any_encoding_line_ends_and_a_byte_order_mark_do_not_matter(tmp_path: Path) -> None:
    path = tmp_path / "known_hosts"
    line = key().line.rstrip()
    content = f"\ufeff{line} Åsa…\r\n".encode() + f"{line} Zoë\r\n".encode("latin-1")
    path.write_bytes(content)
    assert [entry.blob for entry in parse_known_hosts(read_known_hosts(path))] == [key().blob] * 2
    assert damaged_lines(read_known_hosts(path)) == []
    add_host_keys(path, [key(RSA)])
    assert path.read_bytes() == content + key(RSA).line.encode()


@pytest.mark.parametrize("marker", ["", "@cert-authority ", "@revoked "])
@pytest.mark.parametrize(
    "names",
    [
        "*.example.com",
        "*.example.com,!db.example.com",
        "!*,db.example.com",
        "DB.example.com,web",
        "d?.example.com",
        "[db.example.com]:2222",
        "[*]:2222",
        "*",
    ],
)
def test_a_line_is_for_the_hosts_for_which_ssh_uses_it(names: str, marker: str, tmp_path: Path) -> None:
    if shutil.which("ssh-keygen") is None:
        pytest.skip("needs ssh-keygen (Debian: openssh-client)")
    (tmp_path / "known_hosts").write_text(f"{marker}{names} {ED} {REAL}\n")
    text = read_known_hosts(tmp_path / "known_hosts")
    (entry,) = parse_known_hosts(text)
    for name in ("db.example.com", "[db.example.com]:2222", "web", "example.com"):
        argv = ["ssh-keygen", "-F", name, "-f", str(tmp_path / "known_hosts")]
        done = subprocess.run(argv, check=False, capture_output=True, timeout=20)  # noqa: S603 - ssh-keygen
        assert entries_for_host(text, name) == ([entry] if done.returncode == 0 else []), name


def test_a_host_is_not_compared_with_the_plain_names_of_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the time of a run would grow with the square of its hosts."""
    hashed = paramiko.HostKeys.hash_host("node-7")
    names = ["node-*", *(f"node-{number}" for number in range(1000)), hashed, "Node-7,node-7"]
    text = "".join(f"{name} {ED} {REAL}\n" for name in names)
    compared = []
    matches_host = KnownHost.matches_host
    monkeypatch.setattr(
        KnownHost, "matches_host", lambda entry, name: compared.append(entry) or matches_host(entry, name)
    )
    assert [entry.name for entry in entries_for_host(text, "node-7")] == ["node-*", "node-7", hashed, "Node-7,node-7"]
    assert len(compared) == 4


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

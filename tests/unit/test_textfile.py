"""Text files are replaced whole, and through no link of another user's."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.cli.lockfile import hold_lock_file
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.events import Event, EventFile
from nornir_etcd.report.outputs import check_outputs
from nornir_etcd.ssh import known_hosts
from nornir_etcd.util import textfile, yaml_document
from tests.effort import examples

STRANGER = 1234

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can make files of others")


def strangers_link(path: Path, to: Path) -> Path:
    path.symlink_to(to)
    os.lchown(path, STRANGER, STRANGER)
    return path


def test_ones_own_links_are_followed_and_stay_links(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "folder").symlink_to("real")
    (tmp_path / "latest").symlink_to("folder/../real/report")
    textfile.write(tmp_path / "latest", "new")
    assert (tmp_path / "real" / "report").read_text() == "new"
    assert (tmp_path / "latest").is_symlink()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_a_text_is_the_same_however_it_was_saved(encoding: str, end: str) -> None:
    assert textfile.decode_text(f"Zürich{end}two{end}".encode(encoding), "file") == "Zürich\ntwo\n"


@pytest.mark.parametrize(("encoding", "line"), [("latin-1", 2), ("gbk", 2), ("utf-16-le", 2), ("utf-32", 1)])
@pytest.mark.parametrize("read", [textfile.read, yaml_document.read])
def test_another_encoding_is_named_with_its_line(
    tmp_path: Path, read: Callable[[Path], object], encoding: str, line: int
) -> None:
    (tmp_path / "file").write_text("a: b\nc: Zürich", encoding=encoding)
    with pytest.raises(InventoryError, match=f"file: line {line}: expected UTF-8 text, found another encoding"):
        read(tmp_path / "file")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_utf_16_is_no_text_even_if_its_bytes_are_valid_utf_8(encoding: str) -> None:
    with pytest.raises(InventoryError, match=r"file: line 1: .*encoding.*UTF-8"):
        textfile.decode_text("a\nb".encode(encoding), "file")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_yaml_is_the_same_however_it_was_saved(tmp_path: Path, encoding: str, end: str) -> None:
    (tmp_path / "file").write_text("a: |\n  Zürich\n  two\n", encoding=encoding, newline=end)
    assert yaml_document.read(tmp_path / "file") == {"a": "Zürich\ntwo\n"}


@pytest.mark.parametrize("kind", ["safe", "rt"])
@given(text=st.text(alphabet=st.characters(codec="utf-8") | st.sampled_from("\t\n :-[]{}'\"&*!%@`#|>0123456789_.~")))
@example(text="a: 2026-02-31")
@example(text="a: !!bool x")
@example(text="a: &x [*x]")
@example(text="? {}")
@example(text="!!set x")
@examples(300)
def test_any_text_is_yaml_or_refused_in_one_line_with_its_location(kind: str, text: str) -> None:
    with TemporaryDirectory() as folder:
        path = Path(folder, "file")
        path.write_text(text, encoding="utf-8", newline="")
        fault = ""
        try:
            yaml_document.read(path, kind=kind)
        except InventoryError as error:
            fault = str(error)
        assert re.fullmatch(rf"({path}: (line [0-9]+(, column [0-9]+)?: .+|.+ an alias refers .+))?", fault)


@needs_root
def test_a_link_of_another_user_is_not_followed_wherever_it_is_met(tmp_path: Path) -> None:
    victim = tmp_path / "victim"
    victim.mkdir()
    (victim / "report").write_text("old")
    theirs = strangers_link(tmp_path / "reports", victim)
    (tmp_path / "mine").symlink_to(theirs)
    (tmp_path / "latest").symlink_to(strangers_link(tmp_path / "out", victim / "report"))
    for path in (theirs / "report", tmp_path / "mine" / "report", tmp_path / "latest", tmp_path / "out"):
        with pytest.raises(PermissionError, match="a link that user 1234 created"):
            textfile.write(path, "new")
    assert (victim / "report").read_text() == "old"


def test_a_link_that_leads_to_itself_is_an_error_and_no_hang(tmp_path: Path) -> None:
    (tmp_path / "round").symlink_to("round")
    with pytest.raises(OSError, match="Too many levels"):
        textfile.write(tmp_path / "round", "new")


def test_text_that_a_host_has_made_up_is_written_all_the_same(tmp_path: Path) -> None:
    textfile.write(tmp_path / "report", '"\ud800"')
    assert json.loads((tmp_path / "report").read_text()) == "\ud800"


def test_nothing_half_written_is_left_behind(tmp_path: Path) -> None:
    (tmp_path / "folder").mkdir()
    with pytest.raises(IsADirectoryError):
        textfile.write(tmp_path / "folder", "new")
    assert [path.name for path in tmp_path.iterdir()] == ["folder"]


@needs_root
def test_root_leaves_a_file_of_host_keys_to_its_owner(tmp_path: Path) -> None:
    path = tmp_path / "known_hosts"
    path.touch(0o600)
    os.chown(path, STRANGER, STRANGER)
    known_hosts.add_host_keys(path, [known_hosts.HostKey("a", "ssh-ed25519", "AAAA")])
    assert (path.stat().st_uid, path.stat().st_mode & 0o777) == (STRANGER, 0o600)


def test_events_go_into_a_pipe_that_has_no_name() -> None:
    reader, writer = os.pipe()
    EventFile(Path(f"/dev/fd/{writer}"))(Event("planned", "deploy"))
    assert b'"planned"' in os.read(reader, 1000)
    os.close(reader)
    os.close(writer)


@needs_root
def test_a_link_that_replaces_a_file_of_host_keys_exposes_none_of_roots_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "known_hosts"
    victim = tmp_path / "victim"
    path.touch()
    os.chown(path, STRANGER, STRANGER)
    victim.touch(0o600)
    replace = os.replace

    def then_swap(*names: str, **folders: int) -> None:
        replace(*names, **folders)
        path.unlink()
        strangers_link(path, victim)

    monkeypatch.setattr(os, "replace", then_swap)
    known_hosts.add_host_keys(path, [known_hosts.HostKey("a", "ssh-ed25519", "AAAA")])
    assert victim.stat().st_uid == 0


@needs_root
def test_no_device_is_written_to_by_a_link_of_another_user(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "device")
    reader = os.open(tmp_path / "device", os.O_RDONLY | os.O_NONBLOCK)
    strangers_link(tmp_path / "report.json", tmp_path / "device")
    for write in (EventFile, lambda path: check_outputs([path])):
        with pytest.raises(InventoryError, match="a link that user 1234 created"):
            write(tmp_path / "report.json")
    EventFile(tmp_path / "device")(Event("planned", "deploy"))
    assert b'"planned"' in os.read(reader, 1000)
    os.close(reader)


@needs_root
def test_neither_events_nor_a_lock_go_by_a_link_of_another_user(tmp_path: Path) -> None:
    victim = tmp_path / "victim"
    victim.write_text("root's")
    for name, to in (("events", victim), ("lock", tmp_path / "new")):
        strangers_link(tmp_path / name, to)
    with pytest.raises(InventoryError, match="a link that user 1234 created"):
        EventFile(tmp_path / "events")
    with pytest.raises(InventoryError, match="a link that user 1234 created"), hold_lock_file(tmp_path / "lock"):
        pytest.fail("it was locked")
    assert (victim.read_text(), (tmp_path / "new").exists()) == ("root's", False)


@pytest.mark.parametrize(
    "text",
    [
        "PuTTY-User-Key-File-3: ssh-ed25519\n",
        "-----BEGIN OPENSSH PRIVATE KEY-----\n",
        "---- BEGIN SSH2 ENCRYPTED PRIVATE KEY ----\n",
    ],
)
def test_host_keys_are_not_added_to_a_private_key(tmp_path: Path, text: str) -> None:
    path = tmp_path / "key"
    path.write_text(text)
    with pytest.raises(InventoryError, match="found a private key; correct alt_key_file"):
        known_hosts.add_host_keys(path, [known_hosts.HostKey("a", "ssh-ed25519", "AAAA")])
    assert path.read_text() == text

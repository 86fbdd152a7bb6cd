"""Large files from a host, over a real sshd."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import CommandFailed
from nornir_etcd.ssh.download import read_part
from nornir_etcd.ssh.session import connect

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from conftest import Server
    from nornir.core.configuration import Config
    from nornir.core.inventory import Host

pytestmark = pytest.mark.contract

CHUNK = 256 * 1024


@pytest.fixture
def host(sshd: Server) -> Iterator[Host]:
    host = sshd.host()
    yield host
    host.close_connections()


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """A file of two chunks, whose name a shell would take apart."""
    path = tmp_path / "a 'file' $HOME"
    path.write_bytes(os.urandom(2 * CHUNK))
    return path


def test_a_large_file_arrives_whole_though_its_session_breaks(
    host: Host, sshd: Server, config: Config, file: Path
) -> None:
    first = read_part(host, config, str(file), 0, CHUNK, purpose="copy")
    sshd.cut()
    second = read_part(host, config, str(file), CHUNK, CHUNK, purpose="copy")
    assert first + second == file.read_bytes()
    assert sshd.handshakes == 2


def test_a_session_that_cannot_send_is_not_tried_again(
    host: Host, sshd: Server, config: Config, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On a busy machine, a write notices the end of a connection before paramiko's thread does."""

    def closed(_data: bytes) -> None:
        raise EOFError

    monkeypatch.setattr(connect(host, config).transport.packetizer, "write_all", closed)
    assert read_part(host, config, str(file), 0, 5, purpose="copy") == file.read_bytes()[:5]
    assert sshd.handshakes == 2


def test_a_part_may_be_compressed_in_transit(host: Host, config: Config, file: Path) -> None:
    content = file.read_bytes()
    assert read_part(host, config, str(file), 3, 1000, purpose="copy", packed=True) == content[3:1003]
    assert read_part(host, config, str(file), len(content) - 5, 1000, purpose="copy", packed=True) == content[-5:]


def test_a_missing_file_is_an_error(host: Host, config: Config) -> None:
    with pytest.raises(CommandFailed, match="/nonexistent"):
        read_part(host, config, "/nonexistent", 0, 5, purpose="copy")

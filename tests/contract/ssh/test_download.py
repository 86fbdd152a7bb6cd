"""Large files from a host, over a real sshd."""

from __future__ import annotations

import hashlib
import os
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import CommandFailed
from nornir_etcd.ssh import download as downloads
from nornir_etcd.ssh.download import RemoteFile, download, read_part
from nornir_etcd.ssh.session import connect

if TYPE_CHECKING:
    from collections.abc import Iterator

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
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> RemoteFile:
    """A file of several chunks, whose name a shell would take apart."""
    monkeypatch.setattr(downloads, "DOWNLOAD_CHUNK_BYTES", CHUNK)
    path = tmp_path / "a 'file' $HOME"
    content = os.urandom(2 * CHUNK + 5)
    path.write_bytes(content)
    return RemoteFile(str(path), len(content), hashlib.sha256(content).hexdigest())


def test_a_large_file_arrives_whole_though_its_session_breaks(
    host: Host, sshd: Server, config: Config, file: RemoteFile
) -> None:
    digest = hashlib.sha256()
    for number, chunk in enumerate(download(host, config, file, purpose="copy")):
        digest.update(chunk)
        if not number:
            sshd.cut()
    assert digest.hexdigest() == file.sha256
    assert sshd.handshakes == 2


def test_a_session_that_cannot_send_is_not_tried_again(
    host: Host, sshd: Server, config: Config, file: RemoteFile, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On a busy machine, a write notices the end of a connection before paramiko's thread does."""

    def closed(_data: bytes) -> None:
        raise EOFError

    monkeypatch.setattr(connect(host, config).transport.packetizer, "write_all", closed)
    assert read_part(host, config, file.path, 0, 5, purpose="copy") == Path(file.path).read_bytes()[:5]
    assert sshd.handshakes == 2


def test_a_part_may_be_compressed_in_transit(host: Host, config: Config, file: RemoteFile) -> None:
    content = Path(file.path).read_bytes()
    assert read_part(host, config, file.path, 3, 1000, purpose="copy", packed=True) == content[3:1003]
    assert read_part(host, config, file.path, file.size - 5, 1000, purpose="copy", packed=True) == content[-5:]


def test_another_content_is_an_error(host: Host, config: Config, file: RemoteFile) -> None:
    for other, expected in (
        (file._replace(size=file.size + 1), f"expected {file.size + 1} bytes, found {file.size} bytes"),
        (file._replace(sha256="0" * 64), f"found {file.sha256}"),
        (file._replace(path="/nonexistent"), "/nonexistent"),
    ):
        with pytest.raises(CommandFailed, match=expected):
            list(download(host, config, other, purpose="copy"))

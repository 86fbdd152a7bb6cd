"""Makes an sshd of the tests an SFTP server, to which the user's own key and known_hosts give access."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

from nornir_etcd.backups import sftp
from nornir_etcd.ssh import options

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

    from tests.contract.ssh.conftest import Server

SUBSYSTEM = "Subsystem sftp internal-sftp -u 0"
"""With this umask, only the client can make a file private."""


def become_user_of(server: Server, home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Use a new home directory, which has the key for this server and knows its host key."""
    (home / ".ssh").mkdir(parents=True)
    shutil.copy(server.folder / "user", home / ".ssh/id_ed25519")
    shutil.copy(server.folder / "known_hosts", home / ".ssh")
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    for module in (sftp, options):
        monkeypatch.setattr(module, "DEFAULT_SSH_CONFIG", str(home / ".ssh/config"))

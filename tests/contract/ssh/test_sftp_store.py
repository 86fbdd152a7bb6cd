"""What is special about backups on an SFTP server. `tests/contract/test_stores.py` has what holds for every store."""

from __future__ import annotations

import gc
import getpass
import os
import signal
import subprocess
import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.backups import folder, sftp
from nornir_etcd.backups.files import ABANDONED_SECONDS
from nornir_etcd.backups.sftp import SftpStore
from nornir_etcd.exceptions import BackupError
from tests.contract.ssh.conftest import execute
from tests.contract.ssh.sftp_server import SUBSYSTEM, become_user_of
from tests.mentions import Mentions
from tests.unit.backups.samples import database, stored
from tests.unit.program import PROGRAM

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.contract.ssh.conftest import Server

    Start = Callable[..., tuple[Server, SftpStore]]

pytestmark = pytest.mark.contract


@pytest.fixture
def start(start_sshd: Callable[..., Server], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Start:
    """Starts a server with these lines of configuration, and returns it with a store in the folder `store`."""

    def start(*configuration: str) -> tuple[Server, SftpStore]:
        server = start_sshd(*configuration or [SUBSYSTEM])
        become_user_of(server, tmp_path / "home", monkeypatch)
        return server, SftpStore(f"sftp://{getpass.getuser()}@127.0.0.1:{server.port}{tmp_path}/store")

    return start


def error_of(work: Callable[[], object]) -> str:
    with pytest.raises(BackupError) as caught:
        work()
    assert type(caught.value) is BackupError
    assert "\n" not in str(caught.value)
    return str(caught.value)


def test_files_are_private_from_their_start_and_one_login_serves_the_store(start: Start, tmp_path: Path) -> None:
    server, store = start()
    stored(store)
    store.put("east/record", b"1")
    with store.writing("east/open"):
        paths = [tmp_path / "store", *(tmp_path / "store").rglob("*")]
        assert {(path.is_dir(), path.stat().st_mode & 0o777) for path in paths} == {(True, 0o700), (False, 0o600)}
    del store
    gc.collect()
    assert server.final_log().count("Accepted publickey") == 1


def test_an_unknown_or_changed_host_key_ends_the_connection_before_the_login(start: Start, tmp_path: Path) -> None:
    server, store = start()
    known_hosts = tmp_path / "home/.ssh/known_hosts"
    known_hosts.unlink()
    line = error_of(store.folders)
    assert line == Mentions(store.place, "unknown host key", server.fingerprint("host"), str(known_hosts))
    assert "hosts trust" not in line
    assert not known_hosts.exists()
    known_hosts.write_text(f"[127.0.0.1]:{server.port} {(server.folder / 'user.pub').read_text()}")
    assert error_of(store.folders) == Mentions("the host key has changed")
    assert server.handshakes == 0


def test_the_key_may_be_in_the_agent(start: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    server, store = start()
    (tmp_path / "home/.ssh/id_ed25519").unlink()
    assert error_of(store.folders) == Mentions("authentication failed", "IdentityFile")
    monkeypatch.chdir(tmp_path)  # The path of a socket must be short.
    monkeypatch.setenv("SSH_AUTH_SOCK", "agent")
    with subprocess.Popen(["ssh-agent", "-D", "-a", "agent"], stdout=subprocess.PIPE) as agent:  # noqa: S607
        try:
            agent.stdout.readline()
            execute("ssh-add", server.folder / "user")
            assert store.folders() == ()
        finally:
            agent.terminate()


@pytest.mark.parametrize("config", ["home/.ssh/config", "workspace/ssh_config"])
def test_a_command_follows_the_ssh_config_of_the_user_or_the_workspace(
    start: Start, tmp_path: Path, config: str
) -> None:
    server, store = start(f"{SUBSYSTEM} -d {tmp_path}")
    saved = stored(store)
    (tmp_path / "home/.ssh/id_ed25519").unlink()
    workspace = tmp_path / "workspace"
    workspace.mkdir()
    (workspace / "hosts.yaml").write_text("node-1: {hostname: 127.0.0.1, groups: [etcd]}")
    (workspace / "groups.yaml").write_text("etcd: {data: {deploy_name: east, etcd_backup_store: 'sftp://NAS/~/store'}}")
    ssh = "ssh: {config_file: ssh_config}" if config.startswith("workspace") else ""
    (workspace / "config.yaml").write_text(f"inventory: {{plugin: SimpleInventory}}\n{ssh}")
    lines = ("Host NAS", "HostName 127.0.0.1", f"Port {server.port}", f"IdentityFile {server.folder / 'user'}")
    (tmp_path / config).write_text("\n".join(lines))
    assert saved.backup.id in execute(PROGRAM, "backup", "list", "--config", workspace / "config.yaml")


def test_a_failed_upload_leaves_nothing_and_that_of_a_killed_run_goes_after_a_day(start: Start, tmp_path: Path) -> None:
    server, store = start()

    def write(fault: Callable[[], object]) -> None:
        with store.writing("east/file") as file:
            file.write(bytes(folder.PART_BYTES))
            fault()
            file.write(bytes(folder.PART_BYTES))

    with pytest.raises(ZeroDivisionError):
        write(lambda: 1 / 0)
    assert not list((tmp_path / "store/east").iterdir())
    assert error_of(lambda: write(server.cut)) == Mentions("the connection was lost")
    (left,) = (tmp_path / "store/east").iterdir()
    stored(store)
    assert left.exists()
    os.utime(left, (0, time.time() - ABANDONED_SECONDS - 60))
    stored(store, hours=1)
    assert not left.exists()


@pytest.mark.parametrize("refused", ["write", "close", "rename", "open", "mkdir"])
def test_no_file_appears_if_the_server_refuses_a_step(start: Start, refused: str, tmp_path: Path) -> None:
    _, store = start(f"{SUBSYSTEM} -P {refused}")
    assert error_of(lambda: stored(store)) == Mentions(store.place, "Permission denied")
    assert not list(tmp_path.glob("store/east/*"))


def test_a_folder_that_may_not_be_listed_is_an_error(start: Start) -> None:
    _, store = start(f"{SUBSYSTEM} -P opendir")
    assert error_of(lambda: store.names("east")) == Mentions(store.place, "Permission denied")


def test_a_server_without_extensions_takes_backups(start: Start) -> None:
    _, store = start(f"{SUBSYSTEM} -P fsync,statvfs,posix-rename")
    stored(store, content=database(folder.PART_BYTES * 2))
    for content in (b"1", b"2"):
        store.put("east/record", content)
    assert (store.room("east"), store.read("east/record")) == (None, b"2")


def test_a_backup_does_not_fill_the_servers_disk(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    _, store = start()
    monkeypatch.setattr(folder, "RESERVE_BYTES", 2 * store.room("east"))
    assert error_of(lambda: stored(store, content=database(folder.PART_BYTES * 2))) == Mentions("almost full")


@pytest.mark.parametrize("line", ["# no subsystem", "Subsystem sftp /bin/cat >/dev/null; true"])
def test_a_server_without_sftp_is_named(start: Start, monkeypatch: pytest.MonkeyPatch, line: str) -> None:
    monkeypatch.setattr(sftp, "TIMEOUT_SECONDS", 1)
    _, store = start(line)
    assert error_of(store.folders) == Mentions("does not start SFTP")


def test_a_server_that_hangs_ends_in_an_error_and_no_file_appears(start: Start) -> None:
    server, store = start()

    def write() -> None:
        with store.writing("east/file") as file:
            store._client.sock.settimeout(1)
            os.kill(server.sessions()[-1], signal.SIGSTOP)
            file.write(bytes(3 * folder.PART_BYTES))

    assert error_of(write) == Mentions("no answer within")
    assert store.names("east") == ()

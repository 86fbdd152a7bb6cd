"""nornir-netmiko's tasks on the session that everything else runs on, with a real sshd."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir.core import Nornir
from nornir.core.inventory import Defaults, Groups, Hosts, Inventory
from nornir.plugins.runners import SerialRunner
from nornir_netmiko.tasks import netmiko_file_transfer, netmiko_send_command

from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.session import connect

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from conftest import Server
    from nornir.core.configuration import Config
    from nornir.core.inventory import Host


def nornir_with(host: Host, config: Config) -> Nornir:
    inventory = Inventory(hosts=Hosts({host.name: host}), groups=Groups(), defaults=Defaults())
    return Nornir(inventory=inventory, runner=SerialRunner(), config=config)


def test_commands_and_scripts_share_one_handshake(sshd: Server, config: Config) -> None:
    host = sshd.host()
    session = connect(host, config)
    assert run_script(host, config, "echo before", deadline=10, purpose="a test").stdout == b"before\n"
    assert session.remote_conn is None  # no shell yet
    with nornir_with(host, config) as nornir:
        for word in ("one", "two"):
            result = nornir.run(netmiko_send_command, command_string=f"echo $((40 + 2)) {word}")[host.name]
            assert not result.failed, result.exception
            assert result.result.strip() == f"42 {word}"
        assert run_script(host, config, "echo after", deadline=10, purpose="a test").stdout == b"after\n"
        assert host.get_connection("netmiko", config) is session
    assert sshd.handshakes == 1
    assert not host.connections
    assert not session.is_alive()


def test_a_failed_command_does_not_fail_the_task_as_the_manual_warns(sshd: Server, config: Config) -> None:
    host = sshd.host()
    connect(host, config)
    with nornir_with(host, config) as nornir:
        result = nornir.run(netmiko_send_command, command_string="false")["node-1"][0]
    assert not result.failed
    assert not hasattr(result, "exit_code")


def test_a_session_that_is_opened_again_serves_commands_too(sshd: Server, config: Config) -> None:
    host = sshd.host()
    connect(host, config).disconnect()
    again = connect(host, config)
    assert host.get_connection("netmiko", config) is again
    host.close_connections()


def test_a_shell_without_a_prompt_leaves_the_session_to_scripts(
    sshd: Server, config: Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = sshd.host()
    session = connect(host, config)

    def no_prompt() -> None:
        raise ValueError("no prompt")

    monkeypatch.setattr(session, "session_preparation", no_prompt)
    with pytest.raises(ValueError, match="no prompt"):
        session.send_command("true")
    assert run_script(host, config, "echo up", deadline=10, purpose="a test").stdout == b"up\n"
    assert sshd.handshakes == 1
    host.close_connections()


@pytest.mark.parametrize("by", ["address", "proxy"])
def test_files_go_over_a_connection_with_the_same_check(sshd: Server, config: Config, tmp_path: Path, by: str) -> None:
    """A host key is known by its alias alone, so that a connection without our look-up would be refused."""
    known_hosts = sshd.folder / "known_hosts"
    ssh_config = sshd.folder / "ssh_config"
    known_hosts.write_text(known_hosts.read_text().replace(f"[127.0.0.1]:{sshd.port}", "member-1"))
    jump = f"-i {sshd.folder}/user -p {sshd.port} -o HostKeyAlias=member-1 -o UserKnownHostsFile={known_hosts}"
    proxy = f"  ProxyCommand ssh -F none {jump} -W 127.0.0.1:{sshd.port} 127.0.0.1\n" if by == "proxy" else ""
    ssh_config.write_text(f"Host *\n  HostKeyAlias member-1\n{proxy}")
    host = sshd.host(ssh_config_file=str(ssh_config))
    source = tmp_path / "source"
    target = tmp_path / "target"
    source.write_text("content\n")
    connect(host, config)
    with nornir_with(host, config) as nornir:
        result = nornir.run(
            netmiko_file_transfer, source_file=str(source), dest_file=target.name, file_system=str(tmp_path)
        )[host.name]
    assert not result.failed, result.exception
    assert (result.result, result.changed, target.read_text()) == (True, True, "content\n")


def test_no_file_goes_to_a_host_whose_key_has_changed(
    sshd: Server, config: Config, tmp_path: Path, run: Callable[..., str]
) -> None:
    host = sshd.host()
    connect(host, config)
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", sshd.folder / "other")
    other = (sshd.folder / "other.pub").read_text()
    (sshd.folder / "known_hosts").write_text(f"[127.0.0.1]:{sshd.port} {other}")
    (tmp_path / "source").write_text("content\n")
    with nornir_with(host, config) as nornir:
        result = nornir.run(
            netmiko_file_transfer,
            source_file=str(tmp_path / "source"),
            dest_file="target",
            file_system=str(tmp_path),
        )[host.name]
    assert "the host key has changed" in str(result.exception)
    assert not (tmp_path / "target").exists()

"""Connections that sshd drops before the handshake, because too many log in at once."""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import HostRefused, HostUnreachable
from nornir_etcd.ssh.netmiko_session import ConnectionDropped
from nornir_etcd.ssh.session import connect

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from conftest import Server
    from nornir.core.configuration import Config
    from nornir.core.inventory import Host


@contextlib.contextmanager
def busy(sshd: Server, seconds: float) -> Iterator[None]:
    """Hold a connection that does not log in, for some seconds."""
    while True:  # until sshd has forgotten the test's earlier connection
        with socket.create_connection(("127.0.0.1", sshd.port)) as held:
            if held.recv(4) == b"SSH-":
                timer = threading.Timer(seconds, held.shutdown, [socket.SHUT_RDWR])
                timer.start()
                yield
                timer.cancel()
                return
        time.sleep(0.1)


def through(jump: Server, host: Host, user: str = "user", options: str = "") -> Host:
    """Return the host with this jump host."""
    ssh_config = jump.folder / "ssh_config"
    way = f"-p {jump.port} -i {jump.folder}/{user} -o UserKnownHostsFile={jump.folder}/known_hosts -o BatchMode=yes"
    ssh_config.write_text(f"Host *\n  ProxyCommand ssh -F none {way} {options} -W '[%h]:%p' 127.0.0.1\n")
    (host.connection_options["netmiko"].extras or {})["ssh_config_file"] = str(ssh_config)
    return host


def test_a_connection_that_a_busy_sshd_drops_is_tried_again(start_sshd: Callable[..., Server], config: Config) -> None:
    jump = start_sshd("MaxStartups 1")
    sshd = start_sshd("MaxStartups 1")
    for host in (sshd.host(), through(jump, sshd.host())):
        with busy(sshd, 0.7):
            connect(host, config)
        host.close_connections()
    with busy(jump, 0.7):
        connect(host, config)
    assert sshd.log.count("past MaxStartups") >= 1
    assert sshd.handshakes == 3
    host.close_connections()


def test_a_host_that_drops_every_connection_is_named(start_sshd: Callable[..., Server], config: Config) -> None:
    sshd = start_sshd("MaxStartups 1")
    with (
        busy(sshd, 20),
        pytest.raises(ConnectionDropped, match=r"closed at once.*PerSourcePenalties"),
    ):
        connect(sshd.host(), config)
    assert "authenticating" not in sshd.log


def test_a_jump_host_that_refuses_the_login_is_asked_once(start_sshd: Callable[..., Server], config: Config) -> None:
    jump = start_sshd()
    with pytest.raises(HostUnreachable, match="Permission denied") as caught:
        connect(through(jump, jump.host(), user="host"), config)
    assert not isinstance(caught.value, ConnectionDropped)
    assert jump.final_log().count("authenticating user") == 1


def test_a_refused_port_behind_a_jump_host_has_its_own_error(sshd: Server, config: Config, unused_port: int) -> None:
    host = through(sshd, sshd.host())
    host.port = unused_port
    with pytest.raises(HostRefused):
        connect(host, config)


def test_many_hosts_behind_one_jump_host_are_all_reached(start_sshd: Callable[..., Server], config: Config) -> None:
    """With its default, sshd drops about one in four of thirty."""
    jump = start_sshd()
    servers = [start_sshd("MaxStartups 100") for _ in range(2)]
    hosts = [through(jump, sshd.host()) for sshd in servers for _ in range(12)]
    with ThreadPoolExecutor(24) as pool:
        sessions = list(pool.map(lambda host: connect(host, config), hosts))
    assert all(session.is_alive() for session in sessions)
    for host in hosts:
        host.close_connections()

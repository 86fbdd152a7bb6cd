"""The tunnel over a real sshd: what a port shows through it, and many calls to a real etcd over one session."""

from __future__ import annotations

import os
import socket
import stat
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from nornir.core.inventory import ConnectionOptions
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_etcd.apply.data.database import stream_database
from nornir_etcd.backups.checksum import Checksum
from nornir_etcd.etcd_client import rpc, tls
from nornir_etcd.exceptions import ConnectionLost, EtcdError, EtcdUnreachable, RemoteError
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.tunnel import Tunnel, existing_tunnel, open_tunnel
from tests.contract.etcd_cluster import EtcdCluster, Node
from tests.ports import free_port

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir.core.configuration import Config
    from nornir.core.inventory import Host

    from nornir_etcd.etcd_client.connection import Etcd
    from tests.contract.ssh.conftest import Server

pytestmark = pytest.mark.contract

TIMEOUT = 5.0


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    """One member, healthy."""
    with EtcdCluster(tmp_path_factory.mktemp("one")) as cluster:
        cluster.wait_healthy()
        yield cluster


def _descriptors() -> int:
    return len(os.listdir("/proc/self/fd"))  # noqa: PTH208 - no paths


@contextmanager
def tunnelled(host: Host, config: Config) -> Iterator[Tunnel]:
    """A tunnel of a host; afterwards every thread, socket and folder of it is gone."""
    threads = threading.active_count()
    descriptors = _descriptors()
    tunnel = open_tunnel(host, config)
    try:
        yield tunnel
    finally:
        host.close_connections()
    assert existing_tunnel(host) is None
    ends = time.monotonic() + 5
    while time.monotonic() < ends and any(one.name.startswith("tunnel") for one in threading.enumerate()):
        time.sleep(0.01)
    assert not [one.name for one in threading.enumerate() if one.name.startswith("tunnel")]
    while time.monotonic() < ends and (threading.active_count() > threads or _descriptors() > descriptors):
        time.sleep(0.01)  # gRPC closes what its peer has closed in threads of its own, a little later
    assert _descriptors() <= descriptors


def etcd_through(tunnel: Tunnel, cluster: EtcdCluster) -> Etcd:
    node = cluster.nodes[0]
    return cluster.open(node, target=tunnel.listen(node.address, 2379), server_name=node.address)


def ask_until(plugin: Etcd, condition: Callable[[bool], bool]) -> None:
    """Ask until the condition holds for a call that was answered, or was not."""
    for _ in range(200):
        try:
            answered = bool(rpc.member_status(plugin.connection, timeout=TIMEOUT).version)
        except EtcdError:
            answered = False
        if condition(answered):
            return
        time.sleep(0.1)
    raise AssertionError("it does not come to that")


def test_an_open_a_refusing_and_a_filtered_port_are_distinguished(
    sshd: Server, config: Config, cluster: EtcdCluster, unused_port: int
) -> None:
    with tunnelled(sshd.host(), config) as tunnel:
        address = cluster.nodes[0].address
        assert tls.is_port_open(address, 2379, timeout=TIMEOUT, dial=tunnel.dial) is True
        assert tls.is_port_open("127.0.0.1", unused_port, timeout=TIMEOUT, dial=tunnel.dial) is False
        with pytest.raises(EtcdUnreachable, match="connection refused"):
            tls.fetch_certificate("127.0.0.1", unused_port, timeout=TIMEOUT, dial=tunnel.dial)
        with pytest.raises(RemoteError, match=r"checked through SSH.*has another address, set etcd_address"):
            tls.is_port_open("no-such-name.invalid", 2379, timeout=TIMEOUT, dial=tunnel.dial)
    assert sshd.handshakes == 1


def test_a_port_that_hangs_up_while_data_is_on_its_way_does_not_end_the_session(
    sshd: Server, config: Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = sshd.host()
    with tunnelled(host, config) as tunnel, socket.create_server(("127.0.0.1", 0)) as listener:
        connect(host, config)
        channel = tunnel.channel(*listener.getsockname(), TIMEOUT)
        send = channel.transport._send_user_message

        def send_late(message):
            if message.asbytes().endswith(b"late"):
                channel.close()
                listener.accept()[0].close()
                time.sleep(0.2)  # sshd releases the channel's number.
            send(message)

        monkeypatch.setattr(channel.transport, "_send_user_message", send_late)
        channel.sendall(b"late")
        assert run_script(host, config, "echo alive", deadline=20, purpose="answer").stdout == b"alive\n"
    assert sshd.handshakes == 1


def test_nornirs_connection_etcd_goes_through_the_session_of_its_host(
    sshd: Server, config: Config, cluster: EtcdCluster
) -> None:
    host = sshd.host()
    node = cluster.nodes[0]
    host.data = {"etcd_via": "ssh", "etcd_address": node.address}
    host.connection_options["etcd"] = ConnectionOptions(extras=cluster.extras(node))
    ConnectionPluginRegister.auto_register()
    try:
        client = host.get_connection("etcd", config)
        assert client.endpoint_in_use.netloc.startswith("unix:")
        assert rpc.member_status(client, timeout=TIMEOUT).version
    finally:
        host.close_connections()
    assert sshd.handshakes == 1


def test_a_port_that_swallows_connections_is_unknown_in_time(sshd: Server, config: Config) -> None:
    with tunnelled(sshd.host(), config) as tunnel, socket.socket() as full:
        full.bind(("127.0.0.1", 0))
        full.listen(0)
        port = full.getsockname()[1]
        waiting = [socket.create_connection(("127.0.0.1", port), 1)]
        started = time.monotonic()
        with pytest.raises(RemoteError, match=r"no answer within 0\.5 s"):
            tls.is_port_open("127.0.0.1", port, timeout=0.5, dial=tunnel.dial)
        assert time.monotonic() - started < 3
        for one in waiting:
            one.close()


@pytest.mark.parametrize("port", [2379, 2380])
def test_the_served_certificate_is_the_one_that_is_served_directly(
    sshd: Server, config: Config, cluster: EtcdCluster, port: int
) -> None:
    address = cluster.nodes[0].address
    with tunnelled(sshd.host(), config) as tunnel:
        through = tls.fetch_certificate(address, port, timeout=TIMEOUT, dial=tunnel.dial)
    assert through == tls.fetch_certificate(address, port, timeout=TIMEOUT)


@pytest.mark.parametrize(
    "lines",
    [["AllowTcpForwarding no"], ["DisableForwarding yes"], ["PermitOpen 127.0.0.1:1"], ["AllowTcpForwarding remote"]],
)
def test_forbidden_forwarding_is_named_with_its_remedy(
    start_sshd: Callable[..., Server], config: Config, cluster: EtcdCluster, lines: list[str]
) -> None:
    sshd = start_sshd(*lines)
    with tunnelled(sshd.host(), config) as tunnel:
        with pytest.raises(RemoteError, match=r"node-1: sshd forwards no connections.*prohibited.*AllowTcpForwarding"):
            tls.is_port_open(cluster.nodes[0].address, 2379, timeout=TIMEOUT, dial=tunnel.dial)
        plugin = etcd_through(tunnel, cluster)
        with pytest.raises(EtcdError):
            rpc.member_status(plugin.connection, timeout=TIMEOUT)
        assert "sshd forwards no connections" in str(tunnel.last_error())
        plugin.close()


def test_a_key_that_may_not_forward_is_named_too(sshd: Server, config: Config, cluster: EtcdCluster) -> None:
    keys = sshd.folder / "authorized_keys"
    keys.write_text("restrict,pty " + keys.read_text())
    with (
        tunnelled(sshd.host(), config) as tunnel,
        pytest.raises(RemoteError, match=r"sshd forwards no connections.*authorized_keys"),
    ):
        tunnel.dial(cluster.nodes[0].address, 2379, TIMEOUT)


def test_many_calls_at_once_run_over_one_session_beside_a_script_and_beyond_max_sessions(
    start_sshd: Callable[..., Server], config: Config, cluster: EtcdCluster
) -> None:
    """MaxSessions limits shells and commands: one runs here all the time, and none more would be let in."""
    sshd = start_sshd("MaxSessions 1")
    host = sshd.host()
    node = cluster.nodes[0]
    with tunnelled(host, config) as tunnel:
        connect(host, config)
        with ThreadPoolExecutor(max_workers=33) as pool:
            script = pool.submit(run_script, host, config, "sleep 1", deadline=20, purpose="sleep")
            plugins = [etcd_through(tunnel, cluster) for _ in range(8)]
            calls = [
                pool.submit(rpc.linearizable_read, plugin.connection, timeout=10)
                for plugin in plugins
                for _ in range(25)
            ]
            looks = [pool.submit(tls.is_port_open, node.address, 2380, timeout=10, dial=tunnel.dial) for _ in range(16)]
            assert all(call.result() > 0 for call in calls)
            assert all(look.result() is True for look in looks)
            assert script.result().exit_status == 0
        for plugin in plugins:
            plugin.close()
    assert sshd.handshakes == 1


def test_large_answers_come_whole_and_a_reader_that_stops_holds_the_sender_back(sshd: Server, config: Config) -> None:
    size = 24 * 1024 * 1024
    sent = 0

    def serve() -> None:
        nonlocal sent
        connection, _ = source.accept()
        with connection:
            connection.settimeout(20)
            while sent < size:
                sent += connection.send(b"x" * min(65536, size - sent))

    with tunnelled(sshd.host(), config) as tunnel, socket.create_server(("127.0.0.1", 0)) as source:
        source.settimeout(10)
        thread = threading.Thread(target=serve)
        thread.start()
        with tunnel.dial("127.0.0.1", source.getsockname()[1], 20) as near:
            time.sleep(1)
            assert sent < size / 2  # windows are full, and nothing is collected anywhere
            received = 0
            while data := near.recv(1 << 20):
                received += len(data)
        thread.join(10)
    assert received == size


def test_the_target_is_open_to_its_user_alone_and_goes_with_the_tunnel(
    sshd: Server, config: Config, cluster: EtcdCluster
) -> None:
    with tunnelled(sshd.host(), config) as tunnel:
        path = Path(tunnel.listen(cluster.nodes[0].address, 2379).removeprefix("unix:"))
        assert tunnel.listen(cluster.nodes[0].address, 2379) == f"unix:{path}"
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        assert stat.S_IMODE(path.parent.stat().st_mode) == 0o700
    assert not path.parent.exists()


def test_a_member_with_an_ipv6_address_is_asked_like_any_other(sshd: Server, config: Config, tmp_path: Path) -> None:
    node = Node("m1", "::1", tmp_path, client_port=free_port(), peer_port=free_port())
    with EtcdCluster(tmp_path, nodes=[node]) as one, tunnelled(sshd.host(), config) as tunnel:
        one.wait_healthy()
        target = tunnel.listen(node.address, node.client_port)
        plugin = one.open(node, target=target, server_name=node.address)
        assert rpc.linearizable_read(plugin.connection, timeout=TIMEOUT) > 0
        assert tls.is_port_open(node.address, node.peer_port, timeout=TIMEOUT, dial=tunnel.dial) is True
        plugin.close()


def test_a_cut_session_ends_the_calls_and_the_next_session_carries_them_again(
    sshd: Server, config: Config, cluster: EtcdCluster
) -> None:
    host = sshd.host()
    with tunnelled(host, config) as tunnel:
        session = connect(host, config)
        plugin = etcd_through(tunnel, cluster)
        assert rpc.member_status(plugin.connection, timeout=TIMEOUT).version
        sshd.cut()
        transport = session.remote_conn_pre.get_transport() if session.remote_conn_pre else None
        assert transport is not None
        transport.join(5)
        ask_until(plugin, lambda answered: not answered and isinstance(tunnel.last_error(), ConnectionLost))
        assert tls.is_port_open(cluster.nodes[0].address, 2379, timeout=TIMEOUT, dial=tunnel.dial) is True
        ask_until(plugin, lambda answered: answered and tunnel.last_error() is None)
        plugin.close()
    assert sshd.handshakes == 2


def test_a_tunnel_is_closed_while_calls_are_in_progress(sshd: Server, config: Config, silent_port: int) -> None:
    with tunnelled(sshd.host(), config) as tunnel:
        near = tunnel.dial("127.0.0.1", silent_port, TIMEOUT)
        reader = threading.Thread(target=lambda: near.recv(1))
        reader.start()
        tunnel.close()
        reader.join(5)
        assert not reader.is_alive()
        near.close()


def test_a_closed_tunnel_carries_nothing(sshd: Server, config: Config, cluster: EtcdCluster) -> None:
    with tunnelled(sshd.host(), config) as tunnel:
        tunnel.close()
        with pytest.raises(ConnectionLost):
            tunnel.dial(cluster.nodes[0].address, 2379, TIMEOUT)


def test_a_temporary_folder_that_cannot_hold_the_socket_is_named_as_the_cause(
    sshd: Server, config: Config, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    long = tmp_path / ("x" * 100)
    long.mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(long))
    with (
        tunnelled(sshd.host(), config) as tunnel,
        pytest.raises(RemoteError, match=r"AF_UNIX path too long; set TMPDIR"),
    ):
        tunnel.listen("127.0.0.1", 2379)
    assert list(long.iterdir()) == []
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "absent"))
    with tunnelled(sshd.host(), config) as tunnel, pytest.raises(RemoteError, match=r"No such file.*set TMPDIR"):
        tunnel.listen("127.0.0.1", 2379)


def test_a_database_comes_whole_through_the_tunnel_and_a_cut_session_ends_it(
    sshd: Server, config: Config, cluster: EtcdCluster
) -> None:
    def take(cut: Callable[[], object]) -> int:
        with stream_database(
            plugin.connection, timeout=60, patience=TIMEOUT, report_progress=lambda *_: None
        ) as database:
            cut()
            checksum = Checksum()
            for chunk in database.chunks:
                checksum.update(chunk)
            assert checksum.is_snapshot
            return checksum.size

    with tunnelled(sshd.host(), config) as tunnel:
        plugin = etcd_through(tunnel, cluster)
        for number in range(60):
            plugin.connection.put(f"large{number}", os.urandom(200_000).hex())
        assert take(lambda: None) > 60 * 400_000
        with pytest.raises(EtcdUnreachable, match=r"broke off.*\d+ bytes"):
            take(sshd.cut)
        plugin.close()


def test_channels_that_are_opened_at_once_each_get_their_own_answer(
    sshd: Server, config: Config, cluster: EtcdCluster, unused_port: int
) -> None:
    def state(target: tuple[str, int]) -> bool | None:
        try:
            return tls.is_port_open(*target, timeout=60, dial=tunnel.dial)
        except RemoteError:
            return None

    # A name with a space is refused without asking a name server.
    expected = {(cluster.nodes[0].address, 2379): True, ("127.0.0.1", unused_port): False, ("no name", 2379): None}
    with tunnelled(sshd.host(), config) as tunnel, ThreadPoolExecutor(12) as pool:
        assert list(pool.map(state, [*expected] * 30)) == [*expected.values()] * 30

"""What a failed call to etcd raises: the right kind of error, in one line, soon."""

from __future__ import annotations

import signal
import socket
import ssl
import threading
import time
from contextlib import closing, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.etcd_client.rpc import alarms, linearizable_read, member_list, member_status
from nornir_etcd.exceptions import EtcdError, EtcdTimeout, EtcdTlsError, EtcdUnreachable
from tests.contract.etcd_cluster import EtcdCluster, Node, TestCa, suspend
from tests.mentions import Mentions
from tests.ports import free_port

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = pytest.mark.contract


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    """One member, healthy."""
    with EtcdCluster(tmp_path_factory.mktemp("one")) as cluster:
        cluster.wait_healthy()
        yield cluster


@pytest.fixture(scope="module")
def other_ca(tmp_path_factory: pytest.TempPathFactory) -> TestCa:
    """A CA that has nothing to do with the cluster."""
    return TestCa(tmp_path_factory.mktemp("other"), "other")


def failure(cluster: EtcdCluster, *, timeout: float = 5, **changes: Any) -> EtcdError:
    """Return how a status call fails, twice the same: also when the channel knows of the failure already."""
    changes = {"connect_timeout": 2} | changes
    with closing(cluster.open(cluster.nodes[0], **changes)) as plugin:
        with pytest.raises(EtcdError) as first:
            member_status(plugin.connection, timeout=timeout)
        with pytest.raises(EtcdError) as second:
            member_status(plugin.connection, timeout=timeout)
    assert str(first.value) == str(second.value)
    assert "\n" not in str(first.value)
    assert len(str(first.value)) < 250
    return first.value


def test_a_wrong_ca_is_reported(cluster: EtcdCluster, other_ca: TestCa) -> None:
    error = failure(cluster, cacert=str(other_ca.path))
    assert type(error) is EtcdTlsError
    assert not error.is_other_server
    assert str(error) == Mentions(f"{cluster.nodes[0].address}:2379", "not signed", "cacert", lines=1)


def test_a_missing_client_certificate_is_reported(cluster: EtcdCluster) -> None:
    error = failure(cluster, cert=None, key=None)
    assert type(error) is EtcdTlsError
    assert str(error) == Mentions("client certificate", "refused")


def test_an_expired_client_certificate_is_reported(cluster: EtcdCluster) -> None:
    files = cluster.ca.leaf("expired", end_days=-1)
    error = failure(cluster, cert=str(files.cert), key=str(files.key))
    assert type(error) is EtcdTlsError
    assert "valid now" in str(error)


def test_a_client_certificate_of_another_ca_is_reported(cluster: EtcdCluster, other_ca: TestCa) -> None:
    files = other_ca.leaf("client")
    error = failure(cluster, cert=str(files.cert), key=str(files.key))
    assert type(error) is EtcdTlsError
    assert str(error) == Mentions("CA", "trusts")


def test_a_served_certificate_for_other_names_is_reported(cluster: EtcdCluster) -> None:
    error = failure(cluster, server_name="elsewhere")
    assert type(error) is EtcdTlsError
    assert "its certificate is for other names" in str(error)


def test_a_served_certificate_that_has_expired_is_reported(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster:
        cluster.wait_healthy()
        # etcd reads its certificate again for every connection.
        cluster.ca.leaf("m1", [cluster.nodes[0].address, "127.0.0.1"], end_days=-1)
        error = failure(cluster)
    assert type(error) is EtcdTlsError
    assert str(error) == Mentions("expired", "`nornir-etcd certs renew`")


def test_a_refused_connection_fails_fast(cluster: EtcdCluster) -> None:
    start = time.monotonic()
    error = failure(cluster, port=1)
    assert time.monotonic() - start < 0.5
    assert type(error) is EtcdUnreachable
    assert str(error) == Mentions(f"{cluster.nodes[0].address}:1", "connection refused", "listens", lines=1)


def test_a_name_that_does_not_resolve_is_reported(cluster: EtcdCluster) -> None:
    error = failure(cluster, target="no-such-host.invalid:2379")
    assert type(error) is EtcdUnreachable
    assert str(error) == Mentions("no-such-host.invalid:2379", "not resolve", lines=1)


def test_a_missing_unix_socket_is_reported(cluster: EtcdCluster, tmp_path: Path) -> None:
    error = failure(cluster, target=f"unix:{tmp_path}/none.sock", server_name="localhost")
    assert type(error) is EtcdUnreachable
    assert str(error) == Mentions("unix socket", "tunnel")


def test_a_port_that_drops_packets_is_reported(cluster: EtcdCluster) -> None:
    # A full backlog: the kernel drops further SYNs, as a firewall would.
    with closing(socket.create_server(("127.0.0.1", 0), backlog=0)) as server:
        target = f"127.0.0.1:{server.getsockname()[1]}"
        waiting = [socket.socket() for _ in range(4)]
        for one in waiting:
            one.setblocking(False)
            one.connect_ex(server.getsockname())
        error = failure(cluster, target=target)
        for one in waiting:
            one.close()
    assert type(error) is EtcdUnreachable
    assert str(error) == Mentions(target, "no answer", "TCP", "firewall", lines=1)


def test_a_listener_that_sends_nothing_times_out(cluster: EtcdCluster) -> None:
    with closing(socket.create_server(("127.0.0.1", 0))) as server:
        target = f"127.0.0.1:{server.getsockname()[1]}"
        start = time.monotonic()
        with (
            closing(cluster.open(cluster.nodes[0], target=target)) as plugin,
            pytest.raises(EtcdTimeout, match="no answer within 1 s"),
        ):
            member_status(plugin.connection, timeout=1)
        assert time.monotonic() - start < 1.5
        # With more time the attempt to connect ends first, and says how far it came.
        error = failure(cluster, target=target)
    assert type(error) is EtcdTimeout
    assert str(error) == Mentions("no answer", "no TLS handshake")


@contextmanager
def serving(handle: Callable[[socket.socket], None]) -> Iterator[str]:
    """Hand each connection to a function; gives the target."""
    with closing(socket.create_server(("127.0.0.1", 0))) as server:
        server.settimeout(10)

        def serve() -> None:
            while True:
                try:
                    connection, _ = server.accept()
                except OSError:  # closed, or nobody came
                    return
                with connection:
                    handle(connection)

        thread = threading.Thread(target=serve)
        thread.start()
        yield f"127.0.0.1:{server.getsockname()[1]}"
        server.shutdown(socket.SHUT_RDWR)
        thread.join(10)


def test_a_listener_that_hangs_up_is_reported(cluster: EtcdCluster) -> None:
    with serving(lambda _: None) as target:
        error = failure(cluster, target=target)
    assert type(error) is EtcdTlsError
    assert str(error) == Mentions("closed", "no TLS")


def test_a_listener_that_speaks_something_else_is_reported(cluster: EtcdCluster) -> None:
    with serving(lambda connection: connection.sendall(b"SSH-2.0-OpenSSH_9.2p1 Debian-2\r\n")) as target:
        error = failure(cluster, target=target)
    assert type(error) is EtcdTlsError
    assert "the server does not use TLS" in str(error)


@pytest.mark.parametrize(
    ("protocols", "kind", "found"),
    [
        ([], EtcdTlsError, "without HTTP/2"),
        (["h2"], EtcdUnreachable, "not speak gRPC"),
    ],
)
def test_an_https_server_that_is_no_etcd_is_reported(
    cluster: EtcdCluster, protocols: list[str], kind: type[EtcdError], found: str
) -> None:
    files = cluster.ca.leaf("https", ["127.0.0.1"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)
    if protocols:
        context.set_alpn_protocols(protocols)

    class Quiet(BaseHTTPRequestHandler):
        def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the base class's own name
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Quiet) as server:
        server.handle_error = lambda *_: None  # type: ignore[method-assign] # gRPC hangs up on it, by design of the test
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        error = failure(cluster, target=f"127.0.0.1:{server.server_address[1]}")
        server.shutdown()
        thread.join(10)
    assert type(error) is kind
    assert error.is_other_server
    assert found in str(error)


def test_an_etcd_without_tls_is_reported(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path, tls=False) as plain:
        deadline = time.monotonic() + 30
        while True:  # until it listens at all
            with closing(plain.open(plain.nodes[0])) as plugin, pytest.raises(EtcdError) as caught:
                member_status(plugin.connection, timeout=5)
            if "refused" not in str(caught.value):
                break
            assert time.monotonic() < deadline
            time.sleep(0.1)
        error = failure(plain)
    assert type(error) is EtcdTlsError
    assert "client URL" in str(error)


def test_a_stopped_process_times_out(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster:
        cluster.wait_healthy()
        process = cluster.nodes[0].process
        assert process is not None
        with closing(cluster.open(cluster.nodes[0])) as plugin:
            member_status(plugin.connection, timeout=5)
            suspend(process)
            for call in (
                lambda: member_status(plugin.connection, timeout=0.5),
                lambda: member_list(plugin.connection, linearizable=False, timeout=0.5),
                lambda: alarms(plugin.connection, timeout=0.5),
                lambda: linearizable_read(plugin.connection, timeout=0.5),
            ):
                with pytest.raises(EtcdTimeout, match=r"no answer within 0\.5 s"):
                    call()
            process.send_signal(signal.SIGCONT)
            assert member_status(plugin.connection, timeout=5).version


def test_a_proxy_in_the_environment_does_not_take_the_call(
    cluster: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("http_proxy", "https_proxy", "grpc_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"):
        monkeypatch.setenv(name, "http://127.0.0.1:9")
    monkeypatch.delenv("no_proxy", raising=False)
    monkeypatch.delenv("NO_PROXY", raising=False)
    with closing(cluster.open(cluster.nodes[0])) as plugin:
        assert member_status(plugin.connection, timeout=5).version


def test_a_name_a_unix_socket_and_ipv6_are_dialled(tmp_path: Path) -> None:
    if not Path("/proc/net/if_inet6").exists():
        pytest.skip("the kernel has no IPv6")
    ports = free_port(), free_port()
    node = Node("m1", "::1", tmp_path, client_port=ports[0], peer_port=ports[1])
    with EtcdCluster(tmp_path, nodes=[node]) as cluster:
        cluster.wait_healthy()
        with closing(cluster.open(node)) as plugin:
            listed = member_list(plugin.connection, linearizable=True, timeout=5)
        assert listed.members[0].peer_urls == (f"https://[::1]:{ports[1]}",)
        with closing(cluster.open(node, target=f"localhost:{ports[0]}")) as plugin:
            assert member_status(plugin.connection, timeout=5).version
        path = str(tmp_path / "s")
        with (
            forwarding(path, ("::1", ports[0])),
            closing(cluster.open(node, target=f"unix:{path}", server_name="localhost")) as plugin,
        ):
            assert member_status(plugin.connection, timeout=5).version


@contextmanager
def forwarding(path: str, target: tuple[str, int]) -> Iterator[None]:
    """Forward one connection to a unix socket, both ways, as a tunnel's near end does."""
    with closing(socket.socket(socket.AF_UNIX)) as listener:
        listener.bind(path)
        listener.listen()
        listener.settimeout(10)

        def pump(source: socket.socket, sink: socket.socket) -> None:
            with suppress(OSError):  # either end may be gone first
                while data := source.recv(65536):
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_WR)

        def serve() -> None:
            near, _ = listener.accept()
            with near, socket.create_connection(target, 10) as far:
                near.settimeout(10)
                back = threading.Thread(target=pump, args=(far, near))
                back.start()
                pump(near, far)
                back.join(10)

        thread = threading.Thread(target=serve)
        thread.start()
        yield
        thread.join(10)

"""The tunnel's near end, and what a refused channel means; the rest needs an sshd (tests/contract/ssh)."""

from __future__ import annotations

import resource
import socket
import sys
import time
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import cast

import paramiko
import pytest
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import RemoteError
from nornir_etcd.ssh.transport import ChannelRefused
from nornir_etcd.ssh.tunnel import (
    ForwardedConnection,
    Tunnel,
    TunnelSocket,
    _channel_error,
    existing_tunnel,
    open_tunnel,
)
from tests.mentions import Mentions
from tests.unit.program import run


def refused(code: int, said: str) -> Exception:
    return _channel_error("[2001:db8::1]:2379", ChannelRefused(code, said))


@pytest.mark.parametrize("said", ["Connection refused", "connect failed: Connection refused"])
def test_a_port_that_refuses_is_an_answer(said: str) -> None:
    assert isinstance(refused(2, said), ConnectionRefusedError)


@pytest.mark.parametrize(("code", "said"), [(2, ""), (2, "No route to host"), (4, "out of memory")])
def test_what_else_keeps_a_channel_from_opening_proves_nothing_about_the_port(code: int, said: str) -> None:
    error = refused(code, said)
    assert isinstance(error, RemoteError)
    found = (said or "Connect failed").lower()
    assert str(error) == Mentions("[2001:db8::1]:2379", "SSH", "cannot connect", found)


def test_a_host_has_one_tunnel_that_is_closed_with_its_connections() -> None:
    host = Host("node-1")
    assert existing_tunnel(host) is None
    tunnel = open_tunnel(host, Config())
    assert open_tunnel(host, Config()) is tunnel
    assert existing_tunnel(host) is tunnel
    host.close_connections()
    assert existing_tunnel(host) is None


def test_a_tunnel_that_was_never_used_has_no_trouble_and_closes_twice() -> None:
    tunnel = Tunnel(Host("node-1"), Config())
    assert tunnel.last_error() is None
    tunnel.close()
    tunnel.close()


@pytest.mark.costly
def test_a_program_that_is_interrupted_leaves_no_folder_behind() -> None:
    program = (
        "import signal\nfrom nornir_etcd.cli.interrupt import on_interrupt\n"
        "from nornir_etcd.ssh.tunnel import TunnelSocket\n"
        "print(TunnelSocket('192.0.2.1:2379', print).target, flush=True)\n"
        "on_interrupt('nothing was changed')\nsignal.raise_signal(signal.SIGINT)\n"
    )
    with TemporaryDirectory() as name:  # the path of a test's own folder may be too long for a socket
        above = Path(name)
        done = run(sys.executable, "-c", program, cwd=above, env={"TMPDIR": name})
        assert done.code == 130
        folder = Path(done.out.strip().removeprefix("unix:")).parent
        assert folder.parent == above
        assert list(above.iterdir()) == []


class DeadChannel:
    """Stands for a channel whose session dies while it is closed: paramiko's close then raises EOFError.

    A fake, since the moment between its look at the session and its write cannot be hit on purpose.
    """

    def recv(self, _size: int) -> bytes:
        return b""

    def sendall(self, _data: bytes) -> None:
        raise EOFError

    def close(self) -> None:
        raise EOFError


def test_a_link_whose_session_dies_while_it_is_closed_ends_and_leaves_nothing_open() -> None:
    near, own = socket.socketpair()
    ended: list[ForwardedConnection] = []
    link = ForwardedConnection(own, cast("paramiko.Channel", DeadChannel()), ended.append)
    with near:
        link.start()
        link.join(5)
        assert ended == [link]
        assert own.fileno() == -1


@pytest.mark.costly
def test_a_socket_accepts_again_after_the_process_has_run_out_of_files() -> None:
    def greet(accepted: socket.socket) -> None:
        with accepted:
            accepted.sendall(b"!")

    listener = TunnelSocket("127.0.0.1:2379", greet)
    path = listener.target.removeprefix("unix:")
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    with closing(listener), socket.socket(socket.AF_UNIX) as first, socket.socket(socket.AF_UNIX) as second:
        resource.setrlimit(resource.RLIMIT_NOFILE, (1, limits[1]))
        try:
            first.connect(path)  # A call of accept that is already waiting has reserved its file descriptor.
            deadline = time.monotonic() + 5
            while listener.last_error is None and time.monotonic() < deadline:
                time.sleep(0.01)
            error = listener.last_error
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
        second.settimeout(5)
        second.connect(path)
        assert second.recv(1) == b"!"
    assert str(error) == Mentions("Too many open files", "ulimit")

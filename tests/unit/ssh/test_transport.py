"""The TCP connection below an SSH session."""

from __future__ import annotations

import socket

from nornir_etcd.ssh.transport import MAX_SILENCE_SECONDS, open_socket


def test_a_host_that_acknowledges_nothing_is_given_up() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, open_socket("127.0.0.1", server.getsockname()[1], 5) as one:
        assert one.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) == 1
        assert one.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == MAX_SILENCE_SECONDS * 1000
        assert one.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) < MAX_SILENCE_SECONDS


def test_data_that_is_read_in_pieces_stays_whole_and_comes_before_the_end() -> None:
    sent = bytes(range(256)) * 16
    with socket.create_server(("127.0.0.1", 0)) as server, open_socket("127.0.0.1", server.getsockname()[1], 5) as one:
        with server.accept()[0] as host:
            host.sendall(sent)
        pieces = [one.recv(size) for size in (4, 1, 1000, len(sent), 4)]
    assert [len(piece) for piece in pieces] == [4, 1, 1000, len(sent) - 1005, 0]
    assert b"".join(pieces) == sent

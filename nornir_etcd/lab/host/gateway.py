"""Gives programs on the host fast access to the runtime: CRI calls as lines of JSON on a unix socket.

Importing gRPC takes 0.2 s of CPU. Only this process imports it; the lab's crictl and kubelet call this process. It
answers a line {"method", "request", "timeout"} with {"response"} or {"code", "description"}.

On a host with Docker, it also replaces cri-dockerd, and its socket has that name too.

A second process has loaded crictl, and is forked for each command: loading it takes 50 ms of CPU each time, and a run
calls it many times on every host.
"""

import _thread
import contextlib
import functools
import gc
import json
import os
import socket
import socketserver
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from nornir_etcd.lab.host import cri_client, crictl_commands
from nornir_etcd.lab.host.crictl import CRICTL_SOCKET

# The function that answers CRI calls, by method, request and timeout. Requests and responses are in protobuf's JSON
# form.
Cri = Callable[[str, dict[str, Any], float], dict[str, Any]]


def main() -> None:
    """Serve until killed. On a host with Docker, the argument is the image of a Pod's sandbox; otherwise empty."""
    (pause_image,) = sys.argv[1:]
    Path(cri_client.LAB_RUN).mkdir(mode=0o700, exist_ok=True)
    os.umask(0o177)
    if os.fork() == 0:  # Fork before gRPC is loaded, because its threads do not survive a fork.
        crictl_commands.crictl_parser()  # Build the cached parser once for all forked commands.
        gc.disable()  # a collection would copy all memory that the processes share
        _CrictlServer(CRICTL_SOCKET, _CrictlCommand).serve_forever()
    cri: Cri
    if pause_image:
        from nornir_etcd.lab.host import cri_dockerd  # noqa: PLC0415 - a host with containerd does not need it

        Path(cri_client.CRI_DOCKERD_SOCKET).symlink_to(cri_client.GATEWAY_SOCKET)
        cri = functools.partial(cri_dockerd.call_docker, pause_image)
    else:
        from nornir_etcd.lab.host.containerd_cri import ContainerdCri  # noqa: PLC0415 - gRPC; Docker does not need it

        cri = ContainerdCri(cri_client.CONTAINERD_SOCKET).call
    _Gateway(cri_client.GATEWAY_SOCKET, functools.partial(_CriCalls, cri)).serve_forever()


class _Gateway(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True
    request_queue_size = 64


class _CriCalls(socketserver.StreamRequestHandler):
    """Answers the CRI calls on one client connection, one JSON line each."""

    def __init__(self, cri: Cri, *connection: Any) -> None:
        self._cri = cri
        super().__init__(*connection)

    def handle(self) -> None:
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):  # the client has disconnected
            for line in self.rfile:
                call = json.loads(line)
                try:
                    reply: dict[str, Any] = {"response": self._cri(call["method"], call["request"], call["timeout"])}
                except cri_client.RuntimeCallError as error:
                    reply = {"code": error.code, "description": error.description}
                self.wfile.write(json.dumps(reply).encode() + b"\n")


class _CrictlServer(socketserver.ForkingMixIn, socketserver.UnixStreamServer):
    request_queue_size = 64


class _CrictlCommand(socketserver.BaseRequestHandler):
    """Runs one crictl command in a forked process. The client sends its arguments, stdin, stdout and stderr."""

    def handle(self) -> None:
        arguments, streams, _, _ = socket.recv_fds(self.request, 65536, 3)
        for number, file in enumerate(streams):
            os.dup2(file, number)
            os.close(file)
        _thread.start_new_thread(self._end_with_client, ())
        sys.argv = arguments.decode().split("\0")
        code = 0
        try:
            crictl_commands.run_crictl()
            for stream in (sys.stdout, sys.stderr):
                stream.flush()
        except SystemExit as end:
            code = int(end.code or 0)
        except BrokenPipeError:
            code = 1
        self.request.send(bytes([code]))
        os._exit(0)

    def _end_with_client(self) -> None:
        """Exit as soon as the client disconnects, for example because timeout(1) has killed it."""
        self.request.recv(1)
        os._exit(1)

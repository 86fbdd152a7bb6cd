"""The transport of an SSH session: a TCP socket or a ProxyCommand."""

import os
import re
import select
import socket
import subprocess
import threading
from contextlib import suppress
from typing import IO, cast

import paramiko
from paramiko.message import Message

SILENCE = 20
"""Seconds without any acknowledgement after which a host counts as dead: it has lost its power or its network. A host
that is only busy still acknowledges, because its kernel does this."""
LOGINS = 8
"""How many logins to a jump host may run at once. While ten or more connections have not logged in yet, sshd drops new
ones at random (MaxStartups in sshd_config(5))."""
LOGIN_SECONDS = 5.0
"""Seconds for which a login counts as running, at most."""
PROBE_AFTER = 5
"""Seconds of silence after which TCP probes a host."""
PROBE_EVERY = 5
"""Seconds between two probes."""

_LOGINS: dict[str, threading.BoundedSemaphore] = {}
_DROPPED = r"(?:kex_exchange_identification: .*\s+Connection (?:closed|reset) by .*\s*)+"
"""What ssh prints if a jump host closes the connection before the handshake."""


class PromptSocket(socket.socket):
    """A TCP socket that acknowledges received data at once.

    After the login, sshd sends some small packets and then waits for their acknowledgement (Nagle's algorithm). Linux
    delays this by 40 ms, which would delay the first channel. The option does not persist, so each recv sets it again.
    """

    def recv(self, bufsize: int, flags: int = 0) -> bytes:
        """Return received data, like any socket."""
        data = super().recv(bufsize, flags)
        self.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        return data


def open_socket(address: str, port: int, timeout: float) -> PromptSocket:
    """Connect over TCP.

    Args:
        address: IP address or name.
        port: TCP port.
        timeout: seconds for each of the name's addresses.

    Returns:
        A connected socket with TCP_NODELAY. Without it, the handshake would wait 40 ms for delayed acknowledgements.
        The connection ends if the other end is silent for `SILENCE` seconds.

    Raises:
        OSError: see `socket.create_connection`.
    """
    plain = socket.create_connection((address, port), timeout=timeout)
    prompt = PromptSocket(plain.family, plain.type, plain.proto, fileno=plain.detach())
    prompt.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # tcp(7): the user time-out applies to unacknowledged data and, with keep-alive, to a connection that waits for the
    # host.
    prompt.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    prompt.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, PROBE_AFTER)
    prompt.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, PROBE_EVERY)
    prompt.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, SILENCE * 1000)
    return prompt


class Proxy:
    """A running ProxyCommand. `socket` is its stdin and stdout.

    paramiko's own class never reports that the command has ended (it loops on a closed pipe), and never waits for it.

    Args:
        command: the command for the user's shell, which ssh starts in the same way (ssh_config(5), ProxyCommand).
        jump_host: text that is the same for all commands that log in to the same jump host.
    """

    def __init__(self, command: str, jump_host: str = "") -> None:
        self.socket, other_end = socket.socketpair()
        with other_end, _LOGINS.setdefault(jump_host, threading.BoundedSemaphore(LOGINS)):
            self.process = subprocess.Popen(  # noqa: S603 - of the user's own configuration
                [os.environ.get("SHELL") or "/bin/sh", "-c", f"exec {command}"],
                stdin=other_end.fileno(),
                stdout=other_end.fileno(),
                stderr=subprocess.PIPE,
            )
            other_end.close()
            select.select([self.socket], [], [], LOGIN_SECONDS)  # the host's first bytes come after the login

    def errors(self) -> str:
        """Return the command's stderr. It may need half a second to end."""
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(0.5)
        stderr = cast("IO[bytes]", self.process.stderr)
        ready = select.select([stderr], [], [], 0)[0]
        return os.read(stderr.fileno(), 4096).decode(errors="replace").strip() if ready else ""

    def may_run_again(self, errors: str) -> bool:
        """Return whether the command may run again: no jump host has refused its login.

        ssh ends with 0 if the host behind the last jump host has closed the connection. If a jump host closes it before
        a login, this is all that ssh prints.
        """
        return self.process.returncode == 0 or re.fullmatch(_DROPPED, errors) is not None

    def close(self) -> None:
        """End the command and wait for it."""
        self.socket.close()
        with self.process:
            self.process.kill()


class Transport(paramiko.Transport):
    """A transport that stores the reason why a channel was refused.

    paramiko's ChannelException has only the code. "Connect failed" (RFC 4254, 5.1) can mean a port that refuses
    connections, but also a name that cannot be resolved.
    """

    refusal = ""
    """The host's message for the last refused channel."""

    def _parse_channel_open_failure(self, m: Message) -> None:
        m.get_int()  # the channel
        m.get_int()  # the code
        self.refusal = m.get_text()
        m.rewind()
        super()._parse_channel_open_failure(m)  # type: ignore[misc]  # one of paramiko's handlers, made to be overridden

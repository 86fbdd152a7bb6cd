"""Reads the output of a script while it runs."""

from collections.abc import Callable, Generator
from contextlib import suppress

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import RemoteError
from nornir_etcd.ssh.run import MAX_OUTPUT_BYTES, start_script
from nornir_etcd.ssh.session import CONNECTION_NAME, EtcdSsh
from nornir_etcd.ssh.tunnel import CLOSED_ERRORS

_POLL_SECONDS = 0.1
_CHUNK_BYTES = 64 * 1024


def is_root_refused(host: Host) -> bool:
    """Whether the login to a host has succeeded, but sudo has not."""
    session = host.connections.get(CONNECTION_NAME)
    return isinstance(session, EtcdSsh) and isinstance(session.connection.launcher, RemoteError)


def follow_script(  # noqa: PLR0913 - all but the first three are keywords
    host: Host,
    config: Config,
    script: str,
    *,
    deadline: float,
    purpose: str,
    should_stop: Callable[[], bool],
    as_root: bool = True,
) -> Generator[str]:
    """Start a script as `start_script` does, and yield its lines with their newlines.

    After its first line, the script must wait for a line on stdin. It must exit when stdin is closed. That happens
    when `should_stop` returns true, after `MAX_OUTPUT_BYTES`, or when the generator is closed. If the session breaks,
    the lines just end.

    Raises:
        NornirEtcdError: the script did not print its first line.
    """
    channel, first = start_script(host, config, script, deadline=deadline, purpose=purpose, as_root=as_root)
    try:
        yield first.decode(errors="replace") + "\n"
        channel.sendall(b"\n")
        channel.settimeout(_POLL_SECONDS)
        received = 0
        rest = b""
        while received < MAX_OUTPUT_BYTES and not should_stop():
            try:
                data = channel.recv(_CHUNK_BYTES)
            except TimeoutError:
                continue
            if not data:
                return
            received += len(data)
            *lines, rest = (rest + data).split(b"\n")
            yield from (line.decode(errors="replace") + "\n" for line in lines)
    except CLOSED_ERRORS:
        return
    finally:
        with suppress(*CLOSED_ERRORS):
            channel.close()

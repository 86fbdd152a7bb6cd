"""The lock of one host: a process on the host that holds a file lock while it receives keep-alive signals.

The process runs on a channel of the host's SSH session. When the session ends, for example because this program was
killed, the process ends at once. If the host does not notice (network failure, power loss of the controller), the
process no longer receives signals and ends some seconds later. The kernel then releases the lock.
"""

from __future__ import annotations

import threading
from collections import deque
from typing import TYPE_CHECKING

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.apply.locks.holder import LockValidity, now
from nornir_etcd.exceptions import CommandFailed
from nornir_etcd.model.history import HISTORY_FILE, MAX_FILE_BYTES
from nornir_etcd.model.running import LOCK_FOLDER
from nornir_etcd.ssh.result import missing_command_error
from nornir_etcd.ssh.run import start_script
from nornir_etcd.util.shell_scripts import load_scripts

if TYPE_CHECKING:
    import paramiko

DEADLINE_SECONDS = 20.0
"""Seconds for a host to answer whether its lock is taken."""

_SIGNAL = b"\n"


class HostLock:
    """A host's lock that this run holds.

    Args:
        channel: the SSH channel of the process that holds it.
        hold: the record of when the lock expires.
    """

    def __init__(self, channel: paramiko.Channel, hold: LockValidity) -> None:
        self._channel = channel
        self._hold = hold
        self._sent: deque[float] = deque()  # send times of the signals that the host has not echoed yet
        self._receiving = threading.Lock()
        self._sending = threading.Lock()

    def sign(self) -> None:
        """Send a keep-alive signal. Only one thread may call this."""
        self.lost()
        if self._hold.ended:
            return
        self._sent.append(now())
        self.send(_SIGNAL)

    def send(self, line: bytes) -> None:
        """Send a line without waiting. The host appends it to its history, unless it is a signal."""
        try:
            with self._sending:
                self._channel.sendall(line)
        except OSError:
            self._hold.end("the SSH session broke")

    def lost(self) -> str:
        """Return why the lock may be lost, in one line; empty while it is held."""
        with self._receiving:
            while self._channel.recv_ready():
                for _ in range(min(self._channel.recv(1024).count(_SIGNAL), len(self._sent))):
                    self._hold.confirm(self._sent.popleft())
            if self._channel.closed or self._channel.eof_received:
                self._hold.end("the process that held it, or the SSH session under it, has ended")
        return self._hold.lost()

    def free(self) -> None:
        """Tell the process on the host to release the lock and exit. `close` waits until it has done so."""
        self._hold.end("it was freed")
        try:
            self._channel.shutdown_write()
        except OSError:  # The process has already exited.
            self._channel.close()

    def close(self, timeout: float) -> None:
        """Wait up to `timeout` seconds for the lock's process on the host to exit, and close its SSH channel."""
        if not self._channel.closed:
            self._channel.status_event.wait(timeout)
        self._channel.close()


def take_host_lock(host: Host, config: Config, note: str, *, seconds: int, folder: str = LOCK_FOLDER) -> HostLock | str:
    """Take a host's lock without waiting, or return who holds it.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        note: one line that describes this run, for other runs; stored in the lock file.
        seconds: how long the host keeps the lock without a keep-alive signal.
        folder: folder of the lock file; created if missing, but not its parents.

    Returns:
        The lock, or the note of the run that holds it; the note may be empty.

    Raises:
        CommandMissing: the host has no flock or no timeout.
        CommandFailed: other users than root can write to the folder, or its file system does not support locks.
        RemoteError: see `run_script`.
    """
    sent = now()
    script = load_scripts(
        "apply/locks/host_lock.sh",
        folder=folder,
        seconds=seconds,
        note=note,
        history=HISTORY_FILE,
        history_bytes=MAX_FILE_BYTES,
    )
    channel, line = start_script(host, config, script, deadline=DEADLINE_SECONDS, purpose="lock the host")
    state, _, details = line.decode(errors="replace").partition(" ")
    if state == "taken":
        return HostLock(channel, LockValidity(f"{host.name}: the lock of the host", seconds, sent))
    channel.close()
    if state == "held":
        return details
    if state == "missing":
        raise missing_command_error(details, host.name, "lock the host")
    raise CommandFailed(
        f"failed to lock the host: {folder} must be a folder for root only (mode 0700) on a file system with locks",
        host=host.name,
        found=details,
        remedy=f"check what {folder} is, and remove it",
    )

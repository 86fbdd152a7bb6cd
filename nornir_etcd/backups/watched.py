"""A folder store with a time limit for each file operation.

On a network drive that does not answer, a system call never returns, and a process that waits for it cannot even be
killed. So a child process carries out the operations. If the child hangs, it is left behind.
"""

from __future__ import annotations

import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import wraps
from multiprocessing.connection import Connection, Pipe
from pathlib import Path
from typing import Any, cast

import lazy_loader

from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.exceptions import BackupError

TIMEOUT_SECONDS = 60.0
"""Time limit for one file operation. A sleeping drive may need half of this time to wake up."""

_EXIT_SECONDS = 1.0
_CHILD_CODE = "import sys; sys.path += {!r}; from nornir_etcd.backups.folder import serve_steps; serve_steps({}, {!r})"
_CHILD_PATH = [str(Path(__file__).parents[2]), str(Path(lazy_loader.__file__).parents[1])]
"""The folders of the packages that the child imports. To start quickly, it does not look for installed packages."""
_timed_out_at: dict[Path, float] = {}
"""The monotonic time of each folder's last timeout. Calls soon after it fail at once, instead of waiting again."""


def _in_child_process[Method: Callable[..., Any]](method: Method) -> Method:
    """Wrap a method of `FolderStore` so that it runs in the child process."""

    @wraps(method)
    def call(self: WatchedFolder, *arguments: Any) -> Any:
        return self.call(method.__name__, *arguments)

    return cast("Method", call)


class WatchedFolder(FolderStore):
    """A folder store that may be on a network drive. Every method raises BackupError if the drive does not answer."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self._lock = threading.RLock()
        self._process: subprocess.Popen[bytes] | None = None
        self._connection: Connection[Any, Any]

    names = _in_child_process(FolderStore.names)
    folders = _in_child_process(FolderStore.folders)
    room = _in_child_process(FolderStore.room)
    put = _in_child_process(FolderStore.put)
    remove = _in_child_process(FolderStore.remove)
    remove_abandoned = _in_child_process(FolderStore.remove_abandoned)
    open = _in_child_process(FolderStore.open)
    create = _in_child_process(FolderStore.create)
    read_from = _in_child_process(FolderStore.read_from)
    write_to = _in_child_process(FolderStore.write_to)
    complete = _in_child_process(FolderStore.complete)
    close = _in_child_process(FolderStore.close)

    def call(self, name: str, *arguments: Any) -> Any:
        """Call a method of `FolderStore` in the child process, and return its result.

        Raises:
            BackupError: it failed, or did not end in time.
        """
        remedy = "check this disk or network drive, then run again"
        timeout_error = BackupError(self.place, found=f"no answer within {TIMEOUT_SECONDS:g} s", remedy=remedy)
        with self._lock:
            if time.monotonic() - _timed_out_at.get(self._root, -TIMEOUT_SECONDS) < TIMEOUT_SECONDS:
                raise timeout_error
            process = self._process = self._process or self._start()
            try:
                self._connection.send((name, arguments))
                if not self._connection.poll(TIMEOUT_SECONDS):
                    raise TimeoutError  # noqa: TRY301 - the process is ended below
                result, error, cause = self._connection.recv()
            except BaseException as failure:  # After any error, even an interrupt, the call may still be running.
                self._process = None
                if isinstance(failure, (EOFError, ConnectionError)):
                    with suppress(subprocess.TimeoutExpired):
                        process.wait(_EXIT_SECONDS)
                status = process.returncode
                process.kill()  # The child must not continue later, nor answer the next call.
                if isinstance(failure, TimeoutError):
                    _timed_out_at[self._root] = time.monotonic()
                    raise timeout_error from failure
                if isinstance(failure, (OSError, EOFError, MemoryError)):
                    raise self._process_error("failed", failure, status) from failure
                raise
        if error:
            raise error from cause
        return result

    def _process_error(self, outcome: str, failure: Exception, status: int | None = None) -> BackupError:
        """Return the error for a failure of the child process itself, as opposed to a problem with the folder."""
        if status:
            reason = f"killed by signal {-status}" if status < 0 else f"exit code {status}"
        elif isinstance(failure, MemoryError):
            reason = "out of memory"
        else:
            reason = getattr(failure, "strerror", None) or "its connection was closed"
        remedy = "check this machine's free memory, and the limits in `ulimit -a`"
        return BackupError(self.place, found=f"the process that accesses it {outcome}: {reason}", remedy=remedy)

    def _start(self) -> subprocess.Popen[bytes]:
        try:
            process = self._spawn()
        except (OSError, MemoryError) as failure:
            raise self._process_error("did not start", failure) from None
        with suppress(RuntimeError):  # If no thread can be started, subprocess collects the exit status later.
            threading.Thread(target=process.wait, daemon=True, name="backup store").start()
        return process

    def _spawn(self) -> subprocess.Popen[bytes]:
        self._connection, child_end = Pipe()
        with child_end:
            code = _CHILD_CODE.format(_CHILD_PATH, child_end.fileno(), str(self._root))
            return subprocess.Popen(  # noqa: S603 - this Python
                [sys.executable, "-I", "-S", "-c", code],
                pass_fds=[child_end.fileno()],
                start_new_session=True,  # Ctrl-C must only reach the parent.
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,  # A hanging child must not keep this program's output pipe open.
                stderr=subprocess.DEVNULL,
            )

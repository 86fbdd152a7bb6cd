"""A folder for backups with a time limit for each step.

On a network drive that does not answer, a system call never returns, and a process that waits for it cannot even be
killed. So another process carries out the steps. If it hangs, it is left behind.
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
from typing import Any, TypeVar, cast

from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.exceptions import BackupError

LIMIT = 60.0
"""Seconds for a step. A drive may need half of it to wake up."""

_EXIT_SECONDS = 1.0
_CODE = "import sys; sys.path.append({!r}); from nornir_etcd.backups.folder import serve_steps; serve_steps({}, {!r})"
_Method = TypeVar("_Method", bound=Callable[..., Any])
_failed: dict[Path, float] = {}
"""When a folder did not answer. It is not tried again at once, so that a command does not wait for it repeatedly."""


def _in_other_process(method: _Method) -> _Method:
    """Let the other process carry out a method."""

    @wraps(method)
    def call(self: WatchedFolder, *arguments: Any) -> Any:
        return self.call(method.__name__, *arguments)

    return cast("_Method", call)


class WatchedFolder(FolderStore):
    """A folder that may be on a network drive. Every method raises BackupError if it does not answer."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self._lock = threading.RLock()
        self._process: subprocess.Popen[bytes] | None = None
        self._connection: Connection[Any, Any]

    names = _in_other_process(FolderStore.names)
    folders = _in_other_process(FolderStore.folders)
    room = _in_other_process(FolderStore.room)
    put = _in_other_process(FolderStore.put)
    remove = _in_other_process(FolderStore.remove)
    remove_abandoned = _in_other_process(FolderStore.remove_abandoned)
    open = _in_other_process(FolderStore.open)
    create = _in_other_process(FolderStore.create)
    read_from = _in_other_process(FolderStore.read_from)
    write_to = _in_other_process(FolderStore.write_to)
    complete = _in_other_process(FolderStore.complete)
    close = _in_other_process(FolderStore.close)

    def call(self, name: str, *arguments: Any) -> Any:
        """Let the other process carry out a step, and return its result.

        Raises:
            BackupError: it failed, or did not end in time.
        """
        remedy = "check this disk or network drive, then run again"
        late = BackupError(self.place, found=f"no answer within {LIMIT:g} s", remedy=remedy)
        with self._lock:
            if time.monotonic() - _failed.get(self._root, -LIMIT) < LIMIT:
                raise late
            process = self._process = self._process or self._start()
            try:
                self._connection.send((name, arguments))
                if not self._connection.poll(LIMIT):
                    raise TimeoutError  # noqa: TRY301 - the process is ended below
                result, error, cause = self._connection.recv()
            except BaseException as failure:  # after any error, also an interrupt, the call may still be running
                self._process = None
                if isinstance(failure, (EOFError, ConnectionError)):
                    with suppress(subprocess.TimeoutExpired):
                        process.wait(_EXIT_SECONDS)
                status = process.returncode
                process.kill()  # it must not continue later, nor answer the next call
                if isinstance(failure, TimeoutError):
                    _failed[self._root] = time.monotonic()
                    raise late from failure
                if isinstance(failure, (OSError, EOFError, MemoryError)):
                    raise self._process_error("failed", failure, status) from failure
                raise
        if error:
            raise error from cause
        return result

    def _process_error(self, outcome: str, failure: Exception, status: int | None = None) -> BackupError:
        """Return the error for a fault of the other process, which says nothing about the folder."""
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
        with suppress(RuntimeError):  # if there is no room for a thread, subprocess collects the exit status later
            threading.Thread(target=process.wait, daemon=True, name="backup store").start()
        return process

    def _spawn(self) -> subprocess.Popen[bytes]:
        self._connection, theirs = Pipe()
        with theirs:
            code = _CODE.format(str(Path(__file__).parents[2]), theirs.fileno(), str(self._root))
            return subprocess.Popen(  # noqa: S603 - this Python
                [sys.executable, "-I", "-S", "-c", code],
                pass_fds=[theirs.fileno()],
                start_new_session=True,  # Ctrl-C is for this process
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,  # if it hangs, nobody waits for the end of this program's output
                stderr=subprocess.DEVNULL,
            )

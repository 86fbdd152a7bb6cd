"""Whether anything in some network namespaces has work to do. A thread that waits for a core counts as working."""

from __future__ import annotations

import os
import threading
from contextlib import suppress

WORKING = (b"R", b"D")
"""Runnable, or waiting for a disk (proc(5))."""


class Activity:
    """The threads of the controller and of the hosts. It avoids pathlib, which would take most of the time.

    Args:
        controller: the controller's network namespace, as /proc names it.
        hosts: those of the hosts.
    """

    def __init__(self, controller: str, hosts: set[str]) -> None:
        self._controller = controller
        self._watched = {controller, *hosts}
        self._own = str(os.getpid())
        self._namespaces: dict[str, str] = {}

    def is_working(self) -> bool:
        """Return whether a thread other than the calling one works now."""
        caller = str(threading.get_native_id())
        # Newest first: these are the likeliest to work.
        for pid in reversed(self._processes()):
            try:
                threads = os.listdir(f"/proc/{pid}/task")  # noqa: PTH208 - see above
                if any(_state(pid, thread) in WORKING for thread in threads if thread != caller):
                    return True
            except OSError:
                return True
        return False

    def has_controller(self) -> bool:
        """Return whether a program still runs on the controller."""
        return any(self._namespaces[pid] == self._controller for pid in self._processes() if pid != self._own)

    def _processes(self) -> list[str]:
        pids = filter(str.isdigit, os.listdir("/proc"))  # noqa: PTH208 - see above
        self._namespaces = {pid: self._namespaces.get(pid) or _namespace(pid) for pid in pids}
        return [pid for pid, namespace in self._namespaces.items() if namespace in self._watched or pid == self._own]


def _namespace(pid: str) -> str:
    with suppress(OSError):
        return os.readlink(f"/proc/{pid}/ns/net")  # noqa: PTH115 - see above
    return "ended"


def _state(pid: str, thread: str) -> bytes:
    file = os.open(f"/proc/{pid}/task/{thread}/stat", os.O_RDONLY)
    try:
        return os.read(file, 128).rpartition(b") ")[2][:1]
    finally:
        os.close(file)

"""Writes the messages of a run without waiting for their reader.

A terminal takes no output after Ctrl-S or while its connection hangs, and neither does a full pipe. A restore that
waited for them would leave all members stopped.
"""

import threading
from collections.abc import Callable
from contextlib import suppress

PATIENCE_SECONDS = 1
"""The time that a caller waits for its message to be written, unless an earlier message is still waiting."""

_LOCK = threading.RLock()  # A signal handler may write while the code that it has interrupted does.
_latest: threading.Thread | None = None


def write_in_order(write: Callable[[], object]) -> None:
    """Call a function that writes, after all earlier ones. Write errors are ignored, because the terminal may close.

    Each message has its own thread, because Jupyter shows a thread's output in the cell that has started it.
    """
    global _latest  # noqa: PLW0603 - the process has only one terminal
    with _LOCK:
        earlier = _latest if _latest is not None and _latest.is_alive() else None
        writer = threading.Thread(target=_write_after, args=(earlier, write))
        writer.start()
        _latest = writer
    if earlier is None:
        writer.join(PATIENCE_SECONDS)


def await_backlog() -> None:
    """Wait until all messages are written, so that a question or the report comes after them."""
    if _latest is not None:
        _latest.join()


def _write_after(earlier: threading.Thread | None, write: Callable[[], object]) -> None:
    if earlier is not None:
        earlier.join()
    with suppress(OSError):
        write()

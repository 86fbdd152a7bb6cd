"""Handles Ctrl-C: the steps in progress are finished or rolled back, and no further step starts."""

import logging
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

from nornir_etcd.report.model import Report

logger = logging.getLogger(__name__)

_RUNNING: set[threading.Event] = set()


class RunInterrupted(KeyboardInterrupt):
    """A run was interrupted. To continue it, run it again.

    Attributes:
        report: what was done, and what was not.
    """

    def __init__(self, report: Report) -> None:
        self.report = report
        super().__init__(f"{report.runbook} was interrupted; run it again to continue")

    def _render_traceback_(self) -> list[str]:
        """Return the single line that a notebook shows instead of a traceback. IPython calls this method."""
        return [f"{type(self).__name__}: {self}; sys.last_value.report shows what was done"]


def interrupt() -> None:
    """Interrupt all runs of this process, as Ctrl-C does.

    Python delivers Ctrl-C only to the main thread, so use this function for runs in other threads. These runs then
    raise RunInterrupted too.
    """
    for interrupted in tuple(_RUNNING):
        interrupted.set()


@contextmanager
def interruptible() -> Iterator[threading.Event]:
    """Yield an event that the first Ctrl-C sets. Only a second Ctrl-C raises KeyboardInterrupt in the block."""
    interrupted = threading.Event()

    def handle(number: int, frame: FrameType | None) -> None:
        if interrupted.is_set():
            signal.default_int_handler(number, frame)
        interrupt()
        logger.warning("interrupted: the running steps are finished first; interrupt again to stop waiting")

    before = signal.getsignal(signal.SIGINT)
    # If the program has its own handler, as the command line does, that handler stays.
    is_default = before is signal.default_int_handler and threading.current_thread() is threading.main_thread()
    _RUNNING.add(interrupted)
    try:
        if is_default:
            signal.signal(signal.SIGINT, handle)
        yield interrupted
    except BaseException:  # This includes an exception from the program's own signal handler.
        interrupted.set()
        raise
    finally:
        _RUNNING.discard(interrupted)
        if is_default:
            signal.signal(signal.SIGINT, before)

"""Ends a gRPC stream that has stalled. gRPC itself only has a deadline for a whole call."""

import math
import threading
import time
from collections.abc import Callable


class StallTimer:
    """Cancels a stream if its reader has waited too long for data. The timer starts at once, and must be closed.

    Args:
        seconds: the time limit for each wait.
        cancel: ends the stream; called in another thread.
    """

    def __init__(self, seconds: float, cancel: Callable[[], object]) -> None:
        self.has_expired = False
        self._seconds = seconds
        self._cancel = cancel
        self._deadline = time.monotonic() + seconds
        self._closed = threading.Event()
        threading.Thread(target=self._watch, daemon=True, name="stall timer").start()

    def stop(self) -> None:
        """Stop the timer, because data has arrived. The time that the reader needs for the data does not count."""
        self._deadline = math.inf

    def start(self) -> None:
        """Start the timer with its full time, unless it is still running."""
        self._deadline = min(self._deadline, time.monotonic() + self._seconds)

    def close(self) -> None:
        """End the timer's thread."""
        self._closed.set()

    def _watch(self) -> None:
        while (remaining := self._deadline - time.monotonic()) > 0:
            if self._closed.wait(min(remaining, self._seconds)):
                return
        self.has_expired = True
        self._cancel()

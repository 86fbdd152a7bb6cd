"""Measures the rate of a transfer, and estimates the time that is left."""

import math
from collections import deque

from nornir_etcd.report.figures import MINUTE, duration, size

SAMPLES = 20
"""The number of recent reports from which the rate is computed. They come about once a second."""


class TransferMeter:
    """The recent progress of one host's transfer."""

    def __init__(self) -> None:
        self._samples: deque[tuple[int, float]] = deque(maxlen=SAMPLES)
        self._done = 0
        self._total = 0

    def shown(self, done: int, total: int, now: float) -> str:
        """Record the progress, and return it as text. Rate and time left are added once they can be measured."""
        if total != self._total or done < self._done:  # Another transfer has begun.
            self._samples.clear()
        self._done = done
        self._total = total
        self._samples.append((done, now))
        if done >= total:
            return f"{size(total)} transferred"
        text = f"{size(done)} of {size(total)}"
        first_done, first_time = self._samples[0]
        if done == first_done or now <= first_time:
            return text
        rate = (done - first_done) / (now - first_time)
        seconds = math.ceil((total - done) / rate)
        left = duration(seconds) if seconds >= MINUTE else f"{seconds} s"
        return f"{text}, {size(rate)}/s, {left} left"

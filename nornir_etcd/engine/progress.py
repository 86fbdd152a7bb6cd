"""Announces the progress of reading a database, and ends that reading after Ctrl-C."""

import time
from collections.abc import Callable

from nornir_etcd.exceptions import StepFailed
from nornir_etcd.report.events import Announcer


def progress_callback(
    announce: Announcer, host: str, total: int, interrupted: Callable[[], bool], step: str = "count-keys"
) -> Callable[[int], None]:
    """Return the progress callback for reading the keys of a database.

    The callback takes the bytes read so far, reports them at most once a second, and raises StepFailed after Ctrl-C.
    """
    announced_at = time.monotonic()

    def report_progress(done: int) -> None:
        nonlocal announced_at
        if interrupted():
            raise StepFailed("interrupted while the keys were read", host=host, remedy="run the same command again")
        if time.monotonic() - announced_at >= 1:
            announced_at = time.monotonic()
            announce("step-progress", host=host, step=f"{host}/{step}", done=min(done, total), total=total)

    return report_progress

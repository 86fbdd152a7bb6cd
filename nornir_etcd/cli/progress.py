"""The Nornir processors of the command line: one shows a run's progress, the other prints every result."""

from __future__ import annotations

import io
import re
import sys
import threading
from contextlib import redirect_stderr, redirect_stdout
from functools import partial

from nornir.core.task import AggregatedResult, Task

from nornir_etcd.engine.display.processor import ProgressProcessor, ignore_event
from nornir_etcd.util.backlog import write_in_order
from nornir_etcd.util.escape import escape_controls

__all__ = ["ProgressProcessor", "ResultProcessor"]


class ResultProcessor:
    """Prints the result of every task, with its diff, as `nornir_utils.print_result` does."""

    task_started = task_instance_started = task_instance_completed = ignore_event
    subtask_instance_started = subtask_instance_completed = ignore_event

    def __init__(self) -> None:
        # nornir_utils loads colorama, which permanently wraps stdout and stderr. So they are redirected during the
        # import.
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()):
            from nornir_utils.plugins.functions import print_result  # noqa: PLC0415 - see above
        self._print_result = print_result
        self._lock = threading.Lock()

    def task_completed(self, task: Task, result: AggregatedResult) -> None:  # noqa: ARG002 - Nornir's interface
        """Print the results of a task on all its hosts."""
        with self._lock, redirect_stdout(io.StringIO()) as printed:
            self._print_result(result)
        text = re.sub(r"\x1b\[\d+m", "", printed.getvalue())  # This removes the colours that print_result adds.
        lines = "".join(f"{escape_controls(line)}\n" for line in text.splitlines())
        with self._lock:  # Otherwise, another thread may have redirected stdout.
            write_in_order(partial(print, lines, end="", file=sys.stdout, flush=True))

"""Options for runs on many clusters: the executor of --processes and --dask, and the .jsonl files of --output."""

import logging
import os
import signal
from collections.abc import Iterator, Sequence
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import contextmanager, suppress
from multiprocessing import active_children, parent_process
from multiprocessing.context import SpawnContext, SpawnProcess
from pathlib import Path
from threading import Thread

from nornir_etcd.cli.interrupt import handle_stop_signals
from nornir_etcd.cli.streams import guard_streams
from nornir_etcd.engine.checks_list import added_kinds
from nornir_etcd.engine.dask import connect_scheduler
from nornir_etcd.engine.interruption import interrupt_process
from nornir_etcd.report.document import to_json_lines
from nornir_etcd.report.model import ClusterReport, Report
from nornir_etcd.report.outputs import has_shipped_format
from nornir_etcd.util import textfile
from nornir_etcd.util.signals import STOP_SIGNALS

_FORWARDED_SIGNAL = signal.SIGUSR1
"""The signal with which the command line interrupts its workers. They may have inherited that others are ignored."""
_WORKER_SIGNALS = (*STOP_SIGNALS, _FORWARDED_SIGNAL)


class _Worker(SpawnProcess):
    def start(self) -> None:
        """Start the process. Signals wait until `_prepare_worker` has installed its handlers."""
        with _signals_blocked():
            super().start()

    def terminate(self) -> None:
        """End the process, which outlasts SIGTERM. The pool calls this method if it has lost another worker."""
        self.kill()


class _WorkerContext(SpawnContext):
    Process = _Worker


@contextmanager
def _signals_blocked() -> Iterator[None]:
    """Block the workers' signals in this thread. A process that it starts meanwhile inherits that."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, _WORKER_SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextmanager
def executor_for(processes: int | None, scheduler: str) -> Iterator[Executor | None]:
    """Yield the executor for --processes or --dask; None without them.

    Raises:
        InventoryError: the scheduler cannot be used.
    """
    if scheduler:
        with connect_scheduler(scheduler) as executor:
            yield executor
    elif processes:
        # Workers hide warnings, as this process does. Otherwise Python would print some after Ctrl-C.
        os.environ.setdefault("PYTHONWARNINGS", "ignore")
        with _signals_blocked():  # This starts Python's resource tracker, which would die of SIGHUP.
            pool = ProcessPoolExecutor(processes, _WorkerContext(), _prepare_worker)
        with pool:
            yield pool
    else:
        yield None


def interrupt_workers() -> None:
    """Ask the workers of --processes to end after their running steps. `kill PID` does not reach them."""
    for child in active_children():
        if isinstance(child, _Worker) and child.pid:
            with suppress(ProcessLookupError):
                os.kill(child.pid, _FORWARDED_SIGNAL)


def _prepare_worker() -> None:
    """Set up a worker process: it finishes its running steps after a signal, and exits when its parent does.

    A terminal and systemd send their signals to every process, so each worker needs its own handler.
    """

    def end_with_parent() -> None:
        if parent := parent_process():
            parent.join()
        os._exit(1)

    logging.lastResort = logging.NullHandler()  # Messages from Nornir and paramiko belong only in the log.
    guard_streams()
    handle_stop_signals(lambda *_: interrupt_process())
    signal.signal(_FORWARDED_SIGNAL, lambda *_: interrupt_process())
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _WORKER_SIGNALS)
    Thread(target=end_with_parent, daemon=True).start()


class JsonLinesWriter:
    """Writes the report of each cluster to the .jsonl files of --output, as soon as that cluster has finished.

    A run on many clusters that writes here returns only a shortened report of each one. So the full reports are kept
    in memory if another output needs them.

    Args:
        outputs: all files of --output.
        whole: keep the full reports even if no output file needs them.

    Attributes:
        paths: the absolute path of each .jsonl file. Empty if a user has declared a format for this suffix, because
            that format gets the whole report at the end.
        failures: the error of each file that could not be written, by its path.
    """

    def __init__(self, outputs: Sequence[Path], *, whole: bool) -> None:
        if any(path.suffix.lower() == ".jsonl" for path in outputs):
            added_kinds()  # This loads the checks of other packages, whose modules may also declare formats.
        formats = {path: path.suffix.lower() if has_shipped_format(path) else "of a user" for path in outputs}
        self.paths = {path: path.absolute() for path in outputs if formats[path] == ".jsonl"}
        self.failures: dict[Path, str] = {}
        self.has_begun = False
        self._keeps_full_reports = whole or not set(formats.values()) <= {".jsonl", ".html"}
        self._full_reports: dict[str, ClusterReport] = {}

    def __call__(self, report: Report) -> None:
        """Write a cluster's report to each file. The first call replaces the files. Errors do not stop the run."""
        flags = os.O_APPEND if self.has_begun else os.O_TRUNC
        line = to_json_lines(report)
        self.has_begun = True
        self._full_reports |= {cluster.name: cluster for cluster in report.clusters if self._keeps_full_reports}
        for path, absolute in self.paths.items():
            try:
                with os.fdopen(textfile.open_safely(absolute, os.O_WRONLY | os.O_CREAT | flags), "w") as file:
                    file.write(line)
            except OSError as error:
                self.failures[path] = error.strerror or str(error)

    def with_full_reports(self, report: Report) -> Report:
        """Return the run's report, with each shortened cluster report replaced by the full one if that was kept."""
        clusters = [self._full_reports.get(part.name, part) if part.omitted_ok else part for part in report.clusters]
        return report.model_copy(update={"clusters": clusters}) if self._full_reports else report

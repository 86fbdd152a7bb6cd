"""Options for runs on many clusters: the executor of --processes and --dask, and the .jsonl files of --output."""

import logging
import os
import signal
from collections.abc import Iterator, Sequence
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import contextmanager
from multiprocessing import get_context, parent_process
from pathlib import Path
from threading import Thread

from nornir_etcd.engine.checks_list import added_kinds
from nornir_etcd.engine.dask import connect_scheduler
from nornir_etcd.engine.interruption import interrupt
from nornir_etcd.report.document import to_json_lines
from nornir_etcd.report.model import ClusterReport, Report
from nornir_etcd.report.outputs import has_shipped_format
from nornir_etcd.util import textfile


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
        with ProcessPoolExecutor(processes, get_context("spawn"), _prepare_worker) as pool:
            yield pool
    else:
        yield None


def _prepare_worker() -> None:
    """Set up a worker process: it finishes its running steps on Ctrl-C, and exits when its parent does.

    Ctrl-C reaches every process of a terminal, so each worker needs its own handler.
    """

    def end_with_parent() -> None:
        if parent := parent_process():
            parent.join()
        os._exit(1)

    logging.lastResort = logging.NullHandler()  # Messages from Nornir and paramiko belong only in the log.
    signal.signal(signal.SIGINT, lambda *_: interrupt())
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
            except OSError as error:  # noqa: PERF203 - each file fails alone
                self.failures[path] = error.strerror or str(error)

    def with_full_reports(self, report: Report) -> Report:
        """Return the run's report, with each shortened cluster report replaced by the full one if that was kept."""
        clusters = [self._full_reports.get(part.name, part) if part.omitted_ok else part for part in report.clusters]
        return report.model_copy(update={"clusters": clusters}) if self._full_reports else report

"""The command line's part of a run on many clusters: its executor, and the files that get each cluster at once."""

import os
import signal
from collections.abc import Iterator, Sequence
from concurrent.futures import Executor
from contextlib import contextmanager
from pathlib import Path

from nornir_etcd.engine.checks_list import added_kinds
from nornir_etcd.engine.interruption import interrupt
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
        from nornir_etcd.engine.dask import connected

        with connected(scheduler) as executor:
            yield executor
    elif processes:
        from concurrent.futures import ProcessPoolExecutor
        from multiprocessing import get_context

        os.environ.setdefault("PYTHONWARNINGS", "ignore")  # as in this process; Python's own would follow a Ctrl-C
        with ProcessPoolExecutor(processes, get_context("spawn"), _prepare_worker) as pool:
            yield pool
    else:
        yield None


def _prepare_worker() -> None:
    """Ctrl-C reaches every process of a terminal. A worker then finishes its running steps. It ends with its parent."""
    import logging
    from multiprocessing import parent_process
    from threading import Thread

    def end_with_parent() -> None:
        if parent := parent_process():
            parent.join()
        os._exit(1)

    logging.lastResort = logging.NullHandler()  # messages from Nornir and paramiko belong only in the log
    signal.signal(signal.SIGINT, lambda *_: interrupt())
    Thread(target=end_with_parent, daemon=True).start()


class Lines:
    """Writes the report of each cluster to the .jsonl files among some outputs, as soon as it is there.

    Args:
        outputs: all files of --output.
        whole: keep the reports, although no other output needs more than a runbook then returns.

    Attributes:
        paths: the .jsonl files; none if a user has a format for this suffix, which gets the whole report at the end.
        failures: why one could not be written, by its path.
    """

    def __init__(self, outputs: Sequence[Path], *, whole: bool) -> None:
        if any(path.suffix.lower() == ".jsonl" for path in outputs):
            added_kinds()  # the module with a package's checks may also declare formats
        formats = {path: path.suffix.lower() if has_shipped_format(path) else "of a user" for path in outputs}
        self.paths = {path: path.absolute() for path in outputs if formats[path] == ".jsonl"}
        self.failures: dict[Path, str] = {}
        self.has_begun = False
        self._keeps = whole or not set(formats.values()) <= {".jsonl", ".html"}
        self._kept: dict[str, ClusterReport] = {}

    def __call__(self, report: Report) -> None:
        """Write a line. The first one replaces the file. If that fails, the run continues."""
        from nornir_etcd.report.document import to_json_lines

        flags = os.O_APPEND if self.has_begun else os.O_TRUNC
        line = to_json_lines(report)
        self.has_begun = True
        self._kept |= {cluster.name: cluster for cluster in report.clusters if self._keeps}
        for path, absolute in self.paths.items():
            try:
                with os.fdopen(textfile.opened(absolute, os.O_WRONLY | os.O_CREAT | flags), "w") as file:
                    file.write(line)
            except OSError as error:  # noqa: PERF203 - each file fails alone
                self.failures[path] = error.strerror or str(error)

    def completed(self, report: Report) -> Report:
        """Return the report of the run with the whole reports that were kept."""
        clusters = [self._kept.get(part.name, part) if part.omitted_ok else part for part in report.clusters]
        return report.model_copy(update={"clusters": clusters}) if self._kept else report

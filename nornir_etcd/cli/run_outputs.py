"""Keeps track of a run's output files, and writes the error to them if the run is aborted.

A run is aborted if it ends without a report, for example because the inventory is broken. Its files would otherwise
still show the last run, which may have been a success.
"""

import os
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from nornir_etcd.cli import last_run
from nornir_etcd.cli.lockfile import hold_lock_file
from nornir_etcd.cli.options import CommonOptions
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.report.aborted import NO_CLUSTER
from nornir_etcd.report.events import Event, EventFile
from nornir_etcd.report.exit_codes import INTERRUPTED, USAGE
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.report.outputs import save_report

if TYPE_CHECKING:
    from nornir_etcd.cli.fleet import JsonLinesWriter


class RunOutputs:
    """The files of --output, --events and --only-changes of one run.

    Args:
        runbook: the runbook that runs.
        session: the options that all runbooks share.
        values: the values of the runbook's options, by argument name.

    Attributes:
        stream: the writer of the .jsonl files, once the run has one.
        has_report: whether the files of --output have the run's report. A later error must not replace it.
    """

    def __init__(self, runbook: Callable[..., Report], session: CommonOptions, values: Mapping[str, Any]) -> None:
        self.stream: JsonLinesWriter | None = None
        self.has_report = False
        self._name: str = getattr(runbook, "command_name", getattr(runbook, "runbook_name", runbook.__name__))
        self._session = session
        # A signal may come while the run has changed the working directory.
        self._paths = {path: path.absolute() for path in session.output or []}
        self._dry_run = bool(values.get("dry_run"))
        self._events: Path | None = values.get("events") and values["events"].absolute()
        self._announced_code = ""
        self._started_at = datetime.now(tz=UTC)

    @property
    def has_files(self) -> bool:
        """Whether --output names any file."""
        return bool(self._paths)

    def note_event(self, event: Event) -> None:
        """Remember the exit code that the file of --events already has."""
        if event.event == "run-finished":
            self._announced_code = event.status

    def write_error(self, error: str) -> bool:
        """Write an error to each file. Return False if --only-changes has the same error from the last run.

        This takes the file of --lock, so the caller must have released it. Nothing is written if another run may hold
        it. A file that cannot be written is skipped, since that is often the error itself.
        """
        report = self._report_of(error)
        with ExitStack() as stack:
            if lock := self._session.lock:
                try:
                    stack.enter_context(hold_lock_file(lock))
                except NornirEtcdError:
                    if os.path.lexists(lock):
                        return True
            last_report = self._session.only_changes
            is_new = last_report is None or last_run.record_failure(last_report, report)
            if not self.has_report:
                self._write_report(report)
                self._announce_end(USAGE)
        return is_new

    def write_interruption(self, line: str) -> None:
        """Write why a signal ends the run without a report. The caller holds the file of --lock, if there is one."""
        self._write_report(self._report_of(line))
        self._announce_end(INTERRUPTED)

    def _report_of(self, error: str) -> Report:
        from nornir_etcd.engine.context import tool_and_version  # noqa: PLC0415 - loads the checks

        return Report(
            tool=tool_and_version(),
            runbook=self._name,
            dry_run=self._dry_run,
            started_at=self._started_at,
            finished_at=datetime.now(tz=UTC),
            clusters=[ClusterReport(name=NO_CLUSTER, outcome=Outcome.FAILED, members=[], error=error)],
        )

    def _write_report(self, report: Report) -> None:
        paths = list(self._paths)
        if self.stream and self.stream.has_begun:  # The lines of the clusters that have finished stay.
            self.stream(report)
            paths = [path for path in paths if path not in self.stream.paths]
        for path in paths:
            with suppress(NornirEtcdError, OSError):
                save_report(report, self._paths[path])

    def _announce_end(self, code: int) -> None:
        if self._events and self._announced_code != str(code):
            with suppress(NornirEtcdError):
                EventFile(self._events)(Event("run-finished", self._name, status=str(code)))

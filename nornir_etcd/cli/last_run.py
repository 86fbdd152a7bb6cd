"""`--only-changes FILE`: the file has the report of the last run, so that a scheduled job reports each problem once."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime, timezone
from pathlib import Path

from nornir_etcd.cli.saved_report import read_report
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.report.news import change_lines, news
from nornir_etcd.report.outputs import check_outputs, save_report
from nornir_etcd.util import textfile

NO_CLUSTER = "(workspace)"
"""The cluster name under which the error of a run that could not begin is saved. No inventory allows this name."""


def check_report_path(path: Path) -> Path:
    """Check that a report can be saved as JSON at the path of --only-changes, and return the path.

    Raises:
        InventoryError: the path is not a .json file, or cannot be written.
    """
    if path.suffix.lower() != ".json" or textfile.is_device(path):
        raise InventoryError(f"--only-changes: expected a file whose name ends in .json, found {path}")
    check_outputs([path], "only_changes")
    return path


@contextmanager
def news_since(path: Path, report: Report) -> Iterator[list[str]]:
    """Yield the lines that say what is new since the report saved at `path`, then save `report` there.

    The report is saved only after the block, so that an interrupted run loses no news.

    Raises:
        NornirEtcdError: the file cannot be written.
    """
    before = read_last_report(path)
    if before and (error := _saved_error(before)):
        yield [report.headline, f"the run works again; the last one failed with: {error}", *change_lines(report)]
    else:
        yield news(before, report)
    save_report(report, path, as_json=True)


def record_failure(path: Path, runbook: str, lines: Sequence[str]) -> bool:
    """Save the error of a run that produced no report. Return False if the last run failed with the same error."""
    before = read_last_report(path)
    error = "; ".join(lines)
    now = datetime.now(tz=timezone.utc)
    failed = ClusterReport(name=NO_CLUSTER, outcome=Outcome.FAILED, members=[], error=error)
    report = Report(
        tool="nornir-etcd", runbook=runbook, dry_run=False, started_at=now, finished_at=now, clusters=[failed]
    )
    with suppress(NornirEtcdError):  # If the error cannot be saved, the next run reports it again.
        save_report(report, path, as_json=True)
    return before is None or _saved_error(before) != error


def read_last_report(path: Path) -> Report | None:
    """Read the report of the last run. Return None if it is missing or unreadable: then every problem is new."""
    with suppress(InventoryError):
        return read_report(path, lambda _: None)  # Warnings are dropped, because this run replaces the file.
    return None


def _saved_error(report: Report) -> str:
    return next((cluster.error for cluster in report.clusters if cluster.name == NO_CLUSTER), "")

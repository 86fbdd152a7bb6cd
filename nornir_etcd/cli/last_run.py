"""`--only-changes FILE`: the file has the report of the last run, so that a scheduled job reports each problem once."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from nornir_etcd.cli.streams import stdout_error
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.aborted import abort_reason
from nornir_etcd.report.model import Report
from nornir_etcd.report.news import REPEATING_RUNBOOKS, change_lines, news
from nornir_etcd.report.outputs import check_outputs, save_report
from nornir_etcd.report.saved import read_report
from nornir_etcd.util import textfile


def check_report_path(path: Path) -> None:
    """Check that a report can be saved as JSON at the path of --only-changes.

    Raises:
        InventoryError: the path is not a .json file, or cannot be written.
    """
    if path.suffix.lower() != ".json" or textfile.is_device(path):
        raise InventoryError(f"--only-changes: expected a file whose name ends in .json, found {path}")
    check_outputs([path], "only_changes")


@contextmanager
def news_since(path: Path, report: Report) -> Iterator[list[str]]:
    """Yield the lines that say what is new since the report saved at `path`, then save `report` there.

    The report is saved only after the block, and only if stdout has taken the lines, so that no news is lost.

    Raises:
        NornirEtcdError: the file cannot be written.
    """
    before = read_last_report(path)
    if before and (error := abort_reason(before)):
        yield [report.headline, f"the run works again; the last one failed with: {error}", *change_lines(report)]
    else:
        yield news(before, report)
    if not stdout_error():
        save_report(report, path, as_json=True)


def record_failure(path: Path, report: Report) -> bool:
    """Save the report of an aborted run. Return False if its error is no news, because the last run had it too."""
    try:
        check_report_path(path)
        before = read_last_report(path)
        save_report(report, path, as_json=True)
    except NornirEtcdError, OSError:  # If the error cannot be saved, each run reports it.
        return True
    return before is None or abort_reason(before) != abort_reason(report) or report.runbook in REPEATING_RUNBOOKS


def read_last_report(path: Path) -> Report | None:
    """Read the report of the last run. Return None if it is missing or unreadable: then every problem is new."""
    with suppress(InventoryError):
        return read_report(path, lambda _: None)  # Warnings are dropped, because this run replaces the file.
    return None

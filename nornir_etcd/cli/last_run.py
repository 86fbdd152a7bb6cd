"""`--only-changes FILE`: the file has the report of the last run, so that a scheduled job reports each problem once."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime, timezone
from pathlib import Path

from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.report.outputs import check_outputs, save_report
from nornir_etcd.util import textfile

NO_CLUSTER = "(workspace)"
"""A run that could not begin is kept as the failure of a cluster with this name, which no inventory allows."""


def checked(path: Path) -> Path:
    """Return the path, if the report of a run can be kept there.

    Raises:
        InventoryError: it cannot.
    """
    if path.suffix.lower() != ".json" or textfile.is_device(path):
        raise InventoryError(f"--only-changes: expected a file whose name ends in .json, found {path}")
    check_outputs([path], "only_changes")
    return path


@contextmanager
def news_since(path: Path, report: Report) -> Iterator[list[str]]:
    """Yield what is new in a report. It is kept only after the block, so that an interrupted run loses no news.

    Raises:
        NornirEtcdError: the file cannot be written.
    """
    from nornir_etcd.report.news import news, work

    before = read(path)
    if before and (error := _failure(before)):
        yield [report.headline, f"the run works again; the last one failed with: {error}", *work(report)]
    else:
        yield news(before, report)
    save_report(report, path, as_json=True)


def is_new_failure(path: Path, runbook: str, lines: Sequence[str]) -> bool:
    """Keep why a run has no report, and return whether the last run did not fail for the same reason."""
    before = read(path)
    error = "; ".join(lines)
    now = datetime.now(tz=timezone.utc)
    failed = ClusterReport(name=NO_CLUSTER, outcome=Outcome.FAILED, members=[], error=error)
    report = Report(
        tool="nornir-etcd", runbook=runbook, dry_run=False, started_at=now, finished_at=now, clusters=[failed]
    )
    with suppress(NornirEtcdError):  # then it is reported again
        save_report(report, path, as_json=True)
    return before is None or _failure(before) != error


def read(path: Path) -> Report | None:
    """Return the last report; None if there is none, or it cannot be read. Then every problem is new."""
    from nornir_etcd.cli.saved_report import read_report

    with suppress(InventoryError):
        return read_report(path, lambda _: None)  # this run replaces the file
    return None


def _failure(report: Report) -> str:
    return next((cluster.error for cluster in report.clusters if cluster.name == NO_CLUSTER), "")

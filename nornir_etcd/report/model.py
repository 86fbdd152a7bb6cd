"""The report as programs get it: the models of `data/`, with methods that show and save them."""

from pathlib import Path
from typing import TYPE_CHECKING, Literal

from pydantic import ConfigDict

from nornir_etcd.report.data.cluster import AuthorityReport, BackupReport, ClusterData, Link, Outcome
from nornir_etcd.report.data.finding import Cause, Finding, Severity, Waiver
from nornir_etcd.report.data.member import CertificateReport, DiskCounters, Histogram, MemberReport
from nornir_etcd.report.data.objects import ObjectReport
from nornir_etcd.report.data.run import SCHEMA_VERSION, ReportData
from nornir_etcd.report.data.step import REBOOT, TASK, StepReport, StepStatus
from nornir_etcd.report.outputs import save_report
from nornir_etcd.report.problems import causes, headline, verdict
from nornir_etcd.report.table import Table
from nornir_etcd.report.tables import table_of

if TYPE_CHECKING:
    from nornir.core.task import AggregatedResult

__all__ = [
    "REBOOT",
    "SCHEMA_VERSION",
    "TASK",
    "AuthorityReport",
    "BackupReport",
    "Cause",
    "CertificateReport",
    "ClusterReport",
    "DiskCounters",
    "Finding",
    "Histogram",
    "Link",
    "MemberReport",
    "ObjectReport",
    "Outcome",
    "Report",
    "Severity",
    "StepReport",
    "StepStatus",
    "Waiver",
]


class ClusterReport(ClusterData):
    """The result of a run for one cluster: its members, plan and findings."""

    model_config = ConfigDict(defer_build=False)

    def __repr__(self) -> str:
        return f"<ClusterReport {self.name} {': '.join(headline(self))}>"


class Report(ReportData):
    """The result of one runbook for all its clusters."""

    model_config = ConfigDict(defer_build=False)

    clusters: list[ClusterReport]

    @property
    def causes(self) -> list[Finding]:
        """The findings to act on, the most urgent first. Advice, waived findings and consequences are omitted."""
        return causes(self)

    @property
    def headline(self) -> str:
        """The state of the worst cluster and its cause, in one line. Without problems, it names all clusters."""
        word, text = verdict(self)
        return f"{word.upper()} {text}"

    @property
    def results(self) -> "AggregatedResult":
        """Steps and findings as Nornir's results, for `print_result`: by host, and the rest under `cluster NAME`."""
        from nornir_etcd.report.results import to_results  # noqa: PLC0415 - loads Nornir

        return to_results(self)

    def __repr__(self) -> str:
        return f"<Report {self.runbook}: {self.headline}>"

    def table(
        self, name: Literal["members", "findings", "certificates", "plan", "usage", "objects", "diagnosis"]
    ) -> Table:
        """Return a part of the report as rows of plain values, for `pandas.DataFrame`, rich, `csv` or a notebook.

        Args:
            name: the part.

        Raises:
            InventoryError: there is no such table.
        """
        return table_of(self, name)

    def print(self, *, verbose: bool = False) -> None:
        """Print the report as the command line does.

        Args:
            verbose: show all findings and diffs.
        """
        from nornir_etcd.report.console import print_report  # noqa: PLC0415 - loads rich

        print_report(self, verbose=verbose)

    def save(self, path: str | Path) -> None:
        """Write the report to a file. The suffix selects the format, as with `--output`.

        Args:
            path: such as `report.html`.

        Raises:
            NornirEtcdError: there is no format for this suffix, or the file cannot be written.
        """
        save_report(self, Path(path))

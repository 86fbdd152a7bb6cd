"""The top level of a report: a run of one runbook on all its clusters."""

from collections.abc import Sequence
from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.finding import Finding, Severity
from nornir_etcd.report.data.member import MemberReport
from nornir_etcd.report.data.step import StepReport
from nornir_etcd.report.exit_codes import CRITICAL_FINDINGS, FAILED_OR_REFUSED, NOT_CHECKED
from nornir_etcd.report.part import Part, Time

SCHEMA_VERSION: Literal["1"] = "1"


class OptionReport(Part):
    """An option of a dry run that the real run needs too."""

    option: Annotated[str, Field(description="As on the command line, with ... for a value that may be secret")]
    digest: Annotated[str, Field(description="The digest of its value, if it is a runbook's own option")] = ""


class ReportData(Part):
    """The fields of a `Report`: the result of one runbook for all its clusters."""

    model_config = ConfigDict(defer_build=True)  # Runs only create the subclass, so this validator is rarely needed.

    schema_version: Annotated[
        Literal["1"], Field(description="Version of this format. Later releases add fields without changing it")
    ] = SCHEMA_VERSION
    tool: Annotated[str, Field(description="Name and version of the program")]
    runbook: Annotated[str, Field(description="Name of the command or runbook")]
    dry_run: Annotated[bool, Field(description="Whether it was a dry run")]
    started_at: Annotated[Time, Field(description="When the run began")]
    finished_at: Annotated[Time, Field(description="When the run ended")]
    warnings: Annotated[list[str], Field(description="Warnings about the inventory")] = []
    options: Annotated[list[OptionReport], Field(description="After a dry run: the options that it was given")] = []
    salt: Annotated[str, Field(description="The random salt of the digests in a dry run; otherwise empty")] = ""
    clusters: Sequence[ClusterData]

    @property
    def members(self) -> list[MemberReport]:
        """The members of all clusters."""
        return [member for cluster in self.clusters for member in cluster.members]

    @property
    def plan(self) -> list[StepReport]:
        """The steps of all clusters."""
        return [step for cluster in self.clusters for step in cluster.plan]

    @property
    def findings(self) -> list[Finding]:
        """The findings of all clusters."""
        return [finding for cluster in self.clusters for finding in cluster.findings]

    def count(self, severity: Severity) -> int:
        """Return the number of findings with this severity that are neither waived nor caused by another finding."""
        return sum(cluster.count(severity) for cluster in self.clusters)

    @property
    def waived(self) -> int:
        """Number of waived findings that are not ok."""
        return sum(cluster.waived for cluster in self.clusters)

    @property
    def changed(self) -> bool:
        """Whether any host was changed. This is False after a backup, and after a refused run: see `exit_code`."""
        return any(cluster.changed for cluster in self.clusters)

    @property
    def failed(self) -> bool:
        """Whether the exit code is not 0, as `failed` of Nornir's results shows whether any host has failed."""
        return self.exit_code != 0

    @property
    def exit_code(self) -> int:
        """Return the exit code for this report: the worst of its clusters.

        3: a step failed, was refused or was left undone. 1: there are critical findings. 4: a check could not run.
        0: otherwise. (2 is a usage or inventory error, which has no report.) Failures take precedence over findings,
        and critical findings over unknown ones, because operators must act in this order.
        """
        codes = {cluster.exit_code for cluster in self.clusters}
        return next((code for code in (FAILED_OR_REFUSED, CRITICAL_FINDINGS, NOT_CHECKED) if code in codes), 0)

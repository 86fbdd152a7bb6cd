"""The exit code for a report, for shells and for Nagios-like monitoring."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

if TYPE_CHECKING:
    from nornir_etcd.report.data.run import ReportData


USAGE = 2
"""Exit code for a usage or inventory error. Nothing was changed."""
NOT_CHECKED = 4
"""Exit code if a check could not run."""
INTERRUPTED = 130
"""Exit code after Ctrl-C: 128 plus the signal's number, as usual."""

ExitStyle = Literal["default", "nagios"]
EXIT_CODES = {1: "critical findings", 3: "a step failed or was refused", 4: "a check could not run"}
NAGIOS_WORDS = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
"""By exit code (https://nagios-plugins.org/doc/guidelines.html, "Plugin Return Codes")."""
NAGIOS_UNKNOWN = 3


def exit_code(report: ReportData, style: ExitStyle = "default") -> int:
    """Return the exit code for this report.

    default: `Report.exit_code`. nagios: 2 if a step failed or a finding is critical; 3 if a step was refused or a check
        could not run; 1 for warnings; otherwise 0. In both styles, unknown takes precedence over a warning.
    """
    from nornir_etcd.report.data.finding import Severity  # noqa: PLC0415 - `--help` does not need it
    from nornir_etcd.report.data.step import StepStatus  # noqa: PLC0415 - `--help` does not need it
    from nornir_etcd.report.undelete.attention import attention_counts  # noqa: PLC0415 - as above

    if style == "default":
        return report.exit_code
    if any(step.status is StepStatus.FAILED for step in report.plan) or report.count(Severity.CRITICAL):
        return 2
    if report.exit_code:
        return NAGIOS_UNKNOWN
    return 1 if report.count(Severity.WARNING) or attention_counts(report.clusters) else 0


def status_line(code: int, text: str) -> str:
    """Return the status line for Nagios-like monitoring. It must not contain |, which would start performance data."""
    return f"ETCD {NAGIOS_WORDS[code]} - {' '.join(text.split()).replace('|', '/')}"

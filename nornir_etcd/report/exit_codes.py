"""The exit codes of the commands, for shells and for Nagios-like monitoring."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

if TYPE_CHECKING:
    from nornir_etcd.report.data.run import ReportData


DAMAGED = 1
"""Exit code of `backup`: a backup is damaged, or a cluster has none."""
USAGE = 2
"""Exit code for a usage or inventory error. Nothing was changed."""
REFUSED = 3
"""Exit code of `hosts` and `images`: a host key has changed, the user did not confirm, or a transfer failed."""
UNREACHED = 4
"""Exit code of `hosts` and `images`: a host was unreachable."""
NOT_CHECKED = 4
"""Exit code if a check could not run."""
INTERRUPTED = 130
"""Exit code after Ctrl-C: 128 plus the signal's number, as usual."""

ExitStyle = Literal["default", "nagios"]
EXIT_CODES = {1: "critical findings", 3: "a step failed or was refused", 4: "a check could not run"}
NAGIOS_WORDS = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
"""The status words of Nagios, indexed by exit code.

The source is https://nagios-plugins.org/doc/guidelines.html, "Plugin Return Codes".
"""
NAGIOS_UNKNOWN = 3


def exit_code(report: ReportData, style: ExitStyle = "default") -> int:
    """Return the exit code for this report.

    default: `Report.exit_code`. nagios: 2 if a step failed or a finding is critical; 3 if a step was refused or a check
        could not run; 1 for warnings; otherwise 0. In both styles, unknown takes precedence over a warning.
    """
    from nornir_etcd.report.summary import nagios_status  # noqa: PLC0415 - loads pydantic

    if style == "default":
        return report.exit_code
    return NAGIOS_WORDS.index(nagios_status(report))


def status_line(code: int, text: str) -> str:
    """Return the status line for Nagios-like monitoring. It must not contain |, which would start performance data."""
    return f"ETCD {NAGIOS_WORDS[code]} - {' '.join(text.split()).replace('|', '/')}"

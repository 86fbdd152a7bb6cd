"""The exit codes of the commands, for shells and for Nagios-like monitoring.

`ClusterData.exit_code` in `data/cluster.py` decides the code of one cluster, and `ReportData.exit_code` in
`data/run.py` chooses the worst code of a run's clusters. `summary.exit_code` applies the `ExitStyle`.
"""

from typing import Literal

CRITICAL_FINDINGS = 1
"""Exit code if a report has a critical finding."""
DAMAGED = 1
"""Exit code of `backup`: a backup is damaged, or a cluster has none."""
USAGE = 2
"""Exit code for a usage or inventory error. Nothing was changed."""
FAILED_OR_REFUSED = 3
"""Exit code if a step failed, was refused or was left undone."""
REFUSED = 3
"""Exit code of `hosts` and `images`: a host key has changed, the user did not confirm, or a transfer failed."""
UNREACHED = 4
"""Exit code of `hosts` and `images`: a host was unreachable."""
NOT_CHECKED = 4
"""Exit code if a check could not run."""
CHANGES_PENDING = 5
"""Exit code of a dry run that would change something, if the exit style is "changes"."""
INTERRUPTED = 130
"""Exit code if Ctrl-C, SIGTERM or SIGHUP has left work undone: 128 plus the number of SIGINT, as usual."""

ExitStyle = Literal["default", "nagios", "changes"]
EXIT_CODES = {
    CRITICAL_FINDINGS: "critical findings",
    USAGE: "the run was aborted",
    FAILED_OR_REFUSED: "a step failed, was refused or was left undone",
    NOT_CHECKED: "a check could not run",
}
NAGIOS_WORDS = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
"""The status words of Nagios, indexed by exit code.

The source is https://nagios-plugins.org/doc/guidelines.html, "Plugin Return Codes".
"""
NAGIOS_UNKNOWN = 3


def status_line(code: int, text: str) -> str:
    """Return the status line for Nagios-like monitoring. It must not contain |, which would start performance data."""
    return f"ETCD {NAGIOS_WORDS[code]} - {' '.join(text.split()).replace('|', '/')}"

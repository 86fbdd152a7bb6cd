"""The finding of `nightly` about a file in runbooks/ that it cannot run."""

from nornir_etcd.checks.kinds import NOTHING, Kind
from nornir_etcd.report.model import Finding, Severity
from nornir_etcd.report.parts import RUNBOOK_FILE_CODE

KIND = Kind(
    RUNBOOK_FILE_CODE,
    "Can `nightly` run the files that you have changed in runbooks/?",
    NOTHING,
    "critical",
    description="""
    Only `nightly` reports this, each night, even if the file's part is not due. Its other parts still run.

    Cause: The file of `nornir-etcd maintain` or `nornir-etcd certs renew` cannot be imported, or defines no runbook for
    that command.

    Remedy: Correct the file, or pass `--builtin`.
    """,
)


def unusable_file(cluster: str, part: str, problem: str) -> Finding:
    """Return the finding for a part of the nightly job whose file has this problem."""
    return Finding(
        code=KIND.code,
        severity=Severity.CRITICAL,
        subject=cluster,
        message=f"the part `{part}` cannot run: {problem}",
        remedy="correct the file",
    )

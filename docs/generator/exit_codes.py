"""The page of the exit codes. Those of reports are computed, for an example of each case."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any, Final

from docs.generator.commands import all_commands
from docs.generator.markdown import blocks, codes, paragraph, table
from nornir_etcd.cli.report import WORSE
from nornir_etcd.cli.run_file import UNCAUGHT_EXCEPTION
from nornir_etcd.report.exit_codes import (
    CHANGES_PENDING,
    DAMAGED,
    INTERRUPTED,
    NAGIOS_UNKNOWN,
    NOT_CHECKED,
    REFUSED,
    UNREACHED,
    USAGE,
)
from nornir_etcd.report.model import Report
from nornir_etcd.report.parts import TEST_RESTORE_STEP
from nornir_etcd.report.summary import exit_code
from nornir_etcd.runbooks import catalogue

INTRODUCTION: Final = f"""
# Exit codes

For every command, 0 is success, {USAGE} is wrong usage or a wrong inventory, and {INTERRUPTED} means that Ctrl-C,
SIGTERM or SIGHUP has left work undone. Only `--exit-style nagios` changes that.
"""
NOTES: Final = f"""
If several cases of a report apply, even in different clusters, 3 takes precedence over 1, and 1 over 4. With
`--exit-style nagios`, 2 takes precedence over 3, and 3 over 1. Advice, waived findings and findings that follow from
another one never count.

With `--exit-style changes`, a dry run that would change something exits with {CHANGES_PENDING} instead of 0.
A backup is no change. All other codes stay the same.

With `--exit-style nagios`, the first line is `ETCD OK|WARNING|CRITICAL|UNKNOWN - ...` with the cause, even with
`--quiet`. If a signal ends the program at once, without a report, the code is {INTERRUPTED} in all styles. A run that
[comes to its end](../incidents/interrupted.md#it-was-interrupted) in spite of a signal has the code of its report.

If stdout cannot be written, for example on a full disk, stderr says so. A command that only reads and has no `--output`
then exits with {USAGE} instead of 0. A closed terminal or a broken pipe changes no exit code.

`usage` exits with 0 whatever fills the database, with 3 if a cluster or its backup cannot be read, and with
{USAGE} if the file of `--from` cannot be read.

In a systemd unit, do not add 1 to `SuccessExitStatus`: Python also exits with 1 if the program cannot be loaded. For
the same reason, the units in `schedule/` do not use `--exit-style nagios`, in which warnings exit with 1.
"""
WITHOUT_REPORT: Final = (
    ("Wrong usage, inventory or SSH options, or all hosts refuse your key or password. Nothing was changed.", USAGE),
    ("A file of `--output` could not be written, and no host was changed. Or there was an internal error.", USAGE),
    ("Another run holds the file of `--lock`.", NOT_CHECKED),
    ("A signal has stopped the run after its running steps, and the report is printed.", INTERRUPTED),
)
SAFE_TO_STOP: Final = (
    (0, "Yes. The line names what stays, and what was not checked. With `--release`: the owner has no hold now."),
    (1, "No. The line has the reason and the remedy."),
    (USAGE, "Wrong usage or inventory. This includes a host without a member, so that a typo never gets a yes."),
    (NOT_CHECKED, "Not known, for example because the members cannot be asked. Do not stop the host."),
)
OTHERS: Final = (
    (("backup list", "backup check", "backup prune"), DAMAGED, "A backup is damaged. Or `check` has found no backup."),
    (("backup check",), USAGE, "No cluster has this ID, or the file cannot be read."),
    (("backup list", "backup check", "backup prune"), NOT_CHECKED, "Any other error, such as a store that is down."),
    (("history",), NOT_CHECKED, "No host of a cluster could be read."),
    (("hosts trust",), USAGE, "There is no terminal to confirm on, and `--yes` is missing."),
    (("hosts trust",), REFUSED, "A host's key has changed, or you did not confirm."),
    (("hosts trust",), UNREACHED, "A host could not be reached."),
    (("images push", "images load"), REFUSED, "An image could not be pushed or loaded."),
    (("images load",), UNREACHED, "A host could not be reached, or a command failed on it."),
    (("report diff",), WORSE, "Something got worse."),
    (("report show", "report diff"), USAGE, "A report cannot be read."),
    (("run",), UNCAUGHT_EXCEPTION, "The script has raised an exception."),
    (("run",), USAGE, "The file cannot be loaded, starts no runbook, or does not read its options."),
    (("init", "adopt", "images list", "lab up", "lab down", "lab status"), USAGE, "Any error."),
)


def _findings(severity: str) -> dict[str, Any]:
    return {"findings": [{"code": "a", "severity": severity, "subject": "a", "message": "a"}]}


CASES: Final[dict[str, dict[str, Any]]] = {
    "Every check ran, and found no problem.": _findings("ok"),
    "There are warnings.": _findings("warning"),
    "There are critical findings.": _findings("critical"),
    "A check could not run, for example because a host was not reached.": _findings("unknown"),
    "A step failed.": {"outcome": "failed", "plan": [TEST_RESTORE_STEP.model_dump() | {"status": "failed"}]},
    "The run was [refused](refusals.md), for example because the cluster is locked.": {"outcome": "refused"},
    "A runbook has [left work undone](../python/runbooks.md#what-is-left-undone).": {"outcome": "incomplete"},
    "A cluster failed without a failed step, for example because the run left it worse off.": {"outcome": "failed"},
    "A cluster was skipped, because another cluster failed or was unhealthy.": {"outcome": "skipped"},
}


def _report(cluster: dict[str, Any]) -> Report:
    time = datetime(2026, 1, 1, tzinfo=UTC)
    run = {"tool": "a", "runbook": "a", "dry_run": False, "started_at": time, "finished_at": time}
    return Report.model_validate(run | {"clusters": [{"name": "a", "outcome": "checked", "members": []} | cluster]})


def page() -> str:
    """Return the page."""
    with_report = [command.name for command in all_commands() if command.function in catalogue.commands()]
    rows = [(case, exit_code(_report(part)), exit_code(_report(part), "nagios")) for case, part in CASES.items()]
    rows += [(case, code, NAGIOS_UNKNOWN) for case, code in WITHOUT_REPORT]
    return blocks(
        INTRODUCTION,
        "## Commands with a report",
        paragraph(f"These are {codes(with_report)}, and the scripts of your own runbooks."),
        table(["case", "exit code", "`--exit-style nagios`"], rows),
        NOTES,
        "## safe-to-stop",
        table(["exit code", "answer"], SAFE_TO_STOP),
        "## Other commands",
        "If several cases apply, the code is the highest. `lab ssh` exits with the code of `ssh`,\n"
        "and `run` with that of its script.",
        table(["commands", "exit code", "case"], [(codes(names), code, case) for names, code, case in OTHERS]),
    )

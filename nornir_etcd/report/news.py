"""Finds what is new since the last run: the changes made, and problems that differ. Scheduled jobs print only that."""

import re
from collections.abc import Iterator

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.diff import FIGURE, differences, to_line
from nornir_etcd.report.figures import moment
from nornir_etcd.report.model import TASK, ClusterReport, Report, Severity, StepReport, StepStatus
from nornir_etcd.report.parts import RUNBOOK_FILE_CODE, TEST_RESTORE_STEP
from nornir_etcd.report.relevance import HOLE_CODE, advice_lines
from nornir_etcd.util.escape import escape_controls

REPEATING_RUNBOOKS = ("nightly", "backup create")
"""The runbooks whose failures are news in every run. Each of them is one more backup that is missing."""


def news(before: Report | None, after: Report) -> list[str]:
    """Return lines with the headline, the run's changes and each problem that differs; none if nothing is new.

    Different measurements are not news. Neither is a saved backup, or a new leader or version that the run only
    observed. But each night in which `nightly` fails or skips its test restore is news, because work is missing again.

    A security hole in a release is news once. Any other news also ends with the holes, and counts the other advice.

    Args:
        before: the report of the last run; None if there was none, so that every problem is new.
        after: the report of this run.
    """
    lines = [*change_lines(after), *_backup_problems(before, after)]
    if before is None:
        lines += ["there is no earlier report, so all problems are new"] if after.causes or after.exit_code else []
    elif changes := list(_problem_changes(before, after)):
        lines += [f"since {moment(before.started_at)}:", *(f"  {change}" for change in changes)]
    if repeated := _repeated_failures(before, after):
        lines += ["failed again:", *(f"  {line}" for line in repeated)]
    if not lines and _holes(after) <= _holes(before):
        return []
    return [after.headline, *lines, *(escape_controls(" ".join(line.split())) for line in advice_lines(after.clusters))]


def _holes(report: Report | None) -> set[tuple[str, str]]:
    """Return the clusters and releases with a security hole that is not waived."""
    return {
        (cluster.name, finding.evidence.get("found", ""))
        for cluster in (report.clusters if report else ())
        for finding in cluster.findings
        if (finding.code, finding.severity) == (HOLE_CODE, Severity.ADVICE) and finding.counts
    }


def is_change(step: StepReport) -> bool:
    """Return whether a step counts as a change. Saving or test-restoring a backup does not.

    A user's task counts unless it was skipped, or reports that it has changed nothing.
    """
    if step.action == TASK:
        return step.changed is not False and step.status is not StepStatus.SKIPPED
    return step.action not in (Action.SAVE_BACKUP, TEST_RESTORE_STEP.action)


def change_lines(report: Report) -> Iterator[str]:
    """Yield the steps and the notes of each cluster that the run has changed."""
    for cluster in report.clusters:
        if steps := [step for step in cluster.plan if step.status is StepStatus.DONE and is_change(step)]:
            lines = (*(f"{step.host or 'controller'} {step.action}: {step.reason}" for step in steps), *cluster.notes)
            yield f"done in {cluster.name}:"
            yield from (f"  {escape_controls(' '.join(line.split()))}" for line in lines)


def _backup_problems(before: Report | None, after: Report) -> Iterator[str]:
    """Yield what has failed besides a saved backup, unless the last run had such a problem too."""
    reported = (
        {cluster.name for cluster in before.clusters if cluster.backup and cluster.backup.problems} if before else ()
    )
    for cluster in after.clusters:
        # `change_lines` already yields the notes of a changed cluster.
        if cluster.backup and cluster.name not in reported and not cluster.changed:
            yield from map(escape_controls, cluster.backup.problems)


def _repeated_failures(before: Report | None, after: Report) -> list[str]:
    """Return a line for each failure of a run that saves backups, if the last run has failed in the same way."""
    if before is None or after.runbook not in REPEATING_RUNBOOKS:
        return []
    earlier = {(cluster.name, key) for cluster in before.clusters for key in _missed_work(cluster)}
    return [
        escape_controls(" ".join(text.split()))
        for cluster in after.clusters
        for key, text in _missed_work(cluster).items()
        if (cluster.name, key) in earlier
    ]


def _missed_work(cluster: ClusterReport) -> dict[str, str]:
    is_skipped = any(
        (step.action, step.status) == (TEST_RESTORE_STEP.action, StepStatus.SKIPPED) for step in cluster.plan
    )
    unusable = {finding.message: finding.message for finding in cluster.findings if finding.code == RUNBOOK_FILE_CODE}
    return (
        _failures(cluster)
        | unusable
        | ({"skipped": f"{cluster.name}: the test restore was skipped"} if is_skipped else {})
    )


def _problem_changes(before: Report, after: Report) -> Iterator[str]:
    """Yield a line for each problem that differs between two reports, and for each new error of a failing cluster."""
    yield from (to_line(change) for change in differences(before, after) if change.direction != "changed")
    earlier_failures = {cluster.name: _failures(cluster) for cluster in before.clusters if cluster.stopped}
    for cluster in after.clusters:
        for key, text in _failures(cluster).items():
            if cluster.name in earlier_failures and key not in earlier_failures[cluster.name]:
                yield escape_controls(f"new: {' '.join(text.split())}")


def _failures(cluster: ClusterReport) -> dict[str, str]:
    """Return the errors of failed steps and the refusals, under keys that stay the same from run to run."""
    errors = {step.title: step.error for step in cluster.plan if step.error}
    return errors | {re.sub(FIGURE, "", line): line for line in (*cluster.refusals, cluster.error) if line}

"""Merges the reports of several commands that ran on one cluster, as in `nightly` or a user's runbook."""

from collections.abc import Sequence

from nornir_etcd.report.data.step import REBOOT, TASK, TEST_RESTORE_ACTION
from nornir_etcd.report.diagnosis.text import is_diagnosed
from nornir_etcd.report.model import BackupReport, ClusterReport, Finding, Outcome, StepReport, StepStatus

TEST_RESTORE_STEP = StepReport(
    id="controller/prove-backup",
    host="",
    action=TEST_RESTORE_ACTION,
    reason="restores the newest backup into a temporary etcd",
    disruptive=False,
    precondition="the backup can be read",
    proof="revision, keys and hash are those of the cluster",
    undo="none needed: nothing is changed on the hosts",
)
"""The step that test-restores a backup. No planner creates it, because it needs no observation and no lock."""
RUNBOOK_FILE_CODE = "runbook.file"
"""The code of the finding that `nightly` cannot run a user's file. Each such night leaves a part of its work out."""


def merge_reports(parts: Sequence[ClusterReport], state: ClusterReport, notes: Sequence[str]) -> ClusterReport:
    """Merge the reports of a run's parts: steps and results come from `parts`, members and findings from `state`."""
    reports = (*parts, state)
    changed = {member.name for report in parts for member in report.members if member.changed}
    objects = [report.objects for report in parts if report.objects is not None]
    update = {
        "outcome": _overall_outcome(reports),
        "members": [member.model_copy(update={"changed": member.name in changed}) for member in state.members],
        "plan": [step for report in parts for step in report.plan],
        "refusals": list(dict.fromkeys(refusal for report in parts for refusal in report.refusals)),
        "refused": list(
            {line: data for part in parts for line, data in zip(part.refusals, part.refused, strict=False)}.values()
        ),
        "notes": list(dict.fromkeys([*(note for report in parts for note in report.notes), *notes, *state.notes])),
        "error": "; ".join(dict.fromkeys(report.error for report in reports if report.error)),
        "setbacks": list(dict.fromkeys(incident for report in reports for incident in report.setbacks)),
        "runbook_files": [file for report in parts for file in report.runbook_files],
        "confirmations": list(dict.fromkeys(option for report in parts for option in report.confirmations)),
        "usage": next((report.usage for report in parts if report.usage), None),
        "objects": [row for rows in objects for row in rows] if objects else None,
        "backup": _newest_backup(parts, state),
        "restored_backup": next((report.restored_backup for report in reversed(parts) if report.restored_backup), ""),
    }
    return state.model_copy(update=update)


def _newest_backup(parts: Sequence[ClusterReport], state: ClusterReport) -> BackupReport | None:
    saved = next((report.backup for report in parts if report.backup), None)
    return (
        state.backup.model_copy(update={"problems": saved.problems})
        if state.backup and saved
        else state.backup or saved
    )


def _overall_outcome(reports: Sequence[ClusterReport]) -> Outcome:
    """Return the overall outcome of several reports. Saving a backup does not count as a change."""
    outcomes = {report.outcome for report in reports}
    changed = any(report.changed for report in reports)
    if Outcome.FAILED in outcomes or (Outcome.REFUSED in outcomes and changed):
        return Outcome.FAILED
    if stopped := [outcome for outcome in (Outcome.REFUSED, Outcome.INCOMPLETE) if outcome in outcomes]:
        return stopped[0]
    if changed:
        return Outcome.CHANGED
    return Outcome.PLANNED if Outcome.PLANNED in outcomes else Outcome.UNCHANGED


def outcome_of_tasks(steps: Sequence[StepReport]) -> Outcome:
    """Return the outcome of a part that has only a user's tasks. The merged report decides whether it is a change."""
    statuses = {step.status for step in steps}
    if StepStatus.FAILED in statuses:
        return Outcome.FAILED
    return Outcome.PLANNED if StepStatus.PLANNED in statuses else Outcome.CHECKED


def is_one_command(parts: Sequence[ClusterReport]) -> bool:
    """Return whether a runbook has run one command and no task of its own, so that this command's report is its own."""
    if len(parts) != 1 or any(step.action in {TASK, REBOOT} for step in parts[0].plan):
        return False
    return bool(parts[0].members) or parts[0].is_retired


def merge_runbook_reports(parts: Sequence[ClusterReport], notes: Sequence[str], *, reads_only: bool) -> ClusterReport:
    """Merge the parts of a user's runbook into a report with the latest members and each check's latest findings."""
    if is_one_command(parts):
        return parts[0].model_copy(update={"notes": [*parts[0].notes, *notes]})
    parts = _with_last_diagnosis(parts)
    state = next(part for part in reversed(parts) if part.members or part.is_retired)
    report = merge_reports(parts, state, notes)
    changed = report.changed_hosts
    # Only the merged report shows every change: the part of a user's task has no members.
    has_failed = report.outcome is Outcome.REFUSED and report.changed
    outcome = Outcome.FAILED if has_failed else report.outcome
    if report.changed and not report.stopped:
        outcome = Outcome.CHANGED
    if outcome is Outcome.UNCHANGED and (reads_only or all(part.outcome is Outcome.CHECKED for part in parts)):
        is_skipped = any(step.status is StepStatus.SKIPPED for step in report.plan)
        outcome = Outcome.UNCHANGED if is_skipped else Outcome.CHECKED
    update = {
        "outcome": outcome,
        "members": [member.model_copy(update={"changed": member.name in changed}) for member in report.members],
        "findings": _latest_findings([part.findings for part in parts]),
        "hidden": _latest_findings([part.hidden for part in parts]),
        "diagnosis": next((part.diagnosis for part in parts if part.diagnosis), None),
        "authority": next((part.authority for part in reversed(parts) if part.authority), None),
    }
    return report.model_copy(update=update)


def _with_last_diagnosis(parts: Sequence[ClusterReport]) -> list[ClusterReport]:
    """Return the parts without each diagnosis that a later diagnosis or a change has outdated, and without its causes.

    A cause that is gone has no finding that is ok, so a later finding with the same code would not replace it.
    """
    kept = list(parts)
    for index, part in enumerate(parts):
        if part.diagnosis and any(later.diagnosis or later.changed for later in parts[index + 1 :]):
            findings = [finding for finding in part.findings if not is_diagnosed(finding)]
            hidden = [finding for finding in part.hidden if not is_diagnosed(finding)]
            kept[index] = part.model_copy(update={"diagnosis": None, "findings": findings, "hidden": hidden})
    return kept


def _latest_findings(findings_of_parts: Sequence[Sequence[Finding]]) -> list[Finding]:
    """Return the findings of each check from the last part that has run it."""
    latest: list[Finding] = []
    for findings in findings_of_parts:
        codes = {finding.code for finding in findings}
        latest = [finding for finding in latest if finding.code not in codes] + list(findings)
    return latest

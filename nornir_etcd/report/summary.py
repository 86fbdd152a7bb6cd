"""The summary line at the end of every output format, and the status and exit code that sum up a report."""

from collections.abc import Iterable, Sequence

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.aborted import abort_reason
from nornir_etcd.report.changes import is_pending
from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.finding import Finding, Severity
from nornir_etcd.report.data.member import MemberReport
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import TASK, StepReport, StepStatus
from nornir_etcd.report.diagnosis.text import (
    diagnosis_total,
    has_unread,
    is_diagnosed,
    is_diagnosis_run,
    is_only_diagnosis,
)
from nornir_etcd.report.exit_codes import CHANGES_PENDING, NAGIOS_WORDS, USAGE, ExitStyle
from nornir_etcd.report.figures import plural
from nornir_etcd.report.undelete.attention import LABELS, attention_counts, is_listing, is_only_objects
from nornir_etcd.unknown import NOT_ASKED

WORST_FIRST = (Severity.CRITICAL, Severity.UNKNOWN, Severity.WARNING, Severity.ADVICE, Severity.OK)
"""The order in which findings are shown. Unknown comes before a warning, because it may hide a critical problem."""


def unreached(member: MemberReport) -> bool:
    """Return whether a member's host should have been read, but was unreachable."""
    return member.ssh != "ok" and not member.ssh.startswith(NOT_ASKED)


def urgency(finding: Finding) -> tuple[bool, bool, int]:
    """Return a finding's sort key: the worst first, then waived ones, then those that are ok."""
    severity = finding.severity
    if severity is Severity.UNKNOWN and is_diagnosed(finding):
        severity = Severity.WARNING  # `diagnose` has ranked its findings, and equal keys keep that order.
    return severity is Severity.OK, finding.waiver is not None, WORST_FIRST.index(severity)


def healthy(part: ReportData | ClusterData) -> int:
    """Return the number of healthy members."""
    return sum(member.healthy is True for member in part.members)


def as_known(members: Sequence[MemberReport]) -> Sequence[MemberReport]:
    """Return the members, all with unknown health if no member and no host of an existing one has answered.

    In that case, the fault may be on the controller and not in the cluster.
    """
    existing = (member for member in members if member.deployed is not False)
    if any(not unreached(member) or member.member_id or member.healthy for member in existing):
        return members
    return [member.model_copy(update={"healthy": None}) for member in members]


def has_health(members: Sequence[MemberReport]) -> bool:
    """Return whether the health of at least one existing member is known."""
    return any(member.healthy is not None and member.deployed is not False for member in as_known(members))


def health(members: Sequence[MemberReport]) -> str:
    """Return a phrase such as "2 of 3 members healthy". Unknown and undeployed members are not called unhealthy."""
    existing = [member.healthy for member in as_known(members) if member.deployed is not False]
    missing = len(members) - len(existing)
    if missing and not existing:
        return f"{plural(missing, 'member')} not deployed"
    total = plural(len(existing), "member")
    text = f"{existing.count(True)} of {total} healthy"
    if None in existing and True not in existing:
        unknown = existing.count(None)
        unhealthy = len(existing) - unknown
        text = f"{unhealthy} of {total} unhealthy, {unknown} unknown" if unhealthy else f"health of {total} unknown"
    return f"{text}, {missing} not deployed" if missing else text


def wrong(cluster: ClusterData) -> list[str]:
    """Return a cluster's error, refusals and SSH failures, each once, unless a finding already reports them."""
    findings = [finding for finding in cluster.findings if finding.severity is not Severity.OK]
    refusals = (refusal for refusal in cluster.refusals if not quotes_finding(refusal, findings))
    unreached_hosts = (member.ssh for member in _unreached_without_finding(cluster))
    return [reason for reason in dict.fromkeys((cluster.error, *refusals, *unreached_hosts)) if reason]


def quotes_finding(refusal: str, findings: Iterable[Finding]) -> bool:
    """Return whether the text of a refusal quotes one of these findings, in the form that the planner uses."""
    statements = (finding.evidence.get("ssh") or f"{finding.subject}: {finding.message}" for finding in findings)
    return any(statement in refusal for statement in statements)


def _unreached_without_finding(cluster: ClusterData) -> list[MemberReport]:
    """Return the members whose host was unreachable, and that have no finding about it."""
    if is_only_diagnosis(cluster) and has_unread(cluster):  # The diagnosis names these hosts itself.
        return []
    explained = {finding.subject for finding in cluster.findings if finding.code == "host.unreachable"}
    return [member for member in cluster.members if unreached(member) and member.name not in explained]


def finding_counts(part: ReportData | ClusterData) -> list[tuple[str, Severity | None]]:
    """Return the numbers of findings as text, each with its severity. Zeros and advice are omitted."""
    counts = [(part.count(severity), severity) for severity in WORST_FIRST if severity is not Severity.ADVICE]
    parts: list[tuple[str, Severity | None]]
    parts = [(f"{count} {severity.value}", severity) for count, severity in counts if count]
    if part.waived:
        parts.append((f"{part.waived} waived", None))
    clusters = part.clusters if isinstance(part, ReportData) else [part]
    if hosts := sum(len(_unreached_without_finding(cluster)) for cluster in clusters):
        parts.append((f"{plural(hosts, 'host')} not reached", Severity.UNKNOWN))
    return parts


def rehearsal_only_count(steps: Sequence[StepReport]) -> int:
    """Return on how many members an upgrade was rehearsed, if that is all that these steps have done; otherwise 0."""
    other_steps = [step for step in steps if step.action not in (Action.REHEARSE_UPGRADE, Action.PULL_IMAGE)]
    are_done = all(step.status is StepStatus.DONE for step in steps)
    return sum(step.action == Action.REHEARSE_UPGRADE for step in steps) if are_done and not other_steps else 0


def nagios_status(report: ReportData) -> str:
    """Return the status of a report for Nagios: OK, WARNING, CRITICAL or UNKNOWN. `exit_codes` has their numbers."""
    if any(step.status is StepStatus.FAILED for step in report.plan) or report.count(Severity.CRITICAL):
        return "CRITICAL"
    if report.exit_code:
        return "UNKNOWN"
    return "WARNING" if report.count(Severity.WARNING) or attention_counts(report.clusters) else "OK"


def exit_code(report: ReportData, style: ExitStyle = "default") -> int:
    """Return the exit code for this report.

    default: `Report.exit_code`, or 2 for an aborted run. changes: the same, but 5 instead of 0 for a dry run that would
        change something. nagios: 2 if a step failed or a finding is critical; 3 if a step was refused or a check could
        not run; 1 for warnings; otherwise 0. In all styles, unknown takes precedence over a warning.
    """
    if style == "nagios":
        return NAGIOS_WORDS.index(nagios_status(report))
    if code := USAGE if abort_reason(report) else report.exit_code:
        return code
    return CHANGES_PENDING if style == "changes" and report.dry_run and any(map(is_pending, report.plan)) else 0


def run_name(report: ReportData) -> str:
    """Return the name of the runbook, followed by "(dry run)" for a dry run."""
    return f"{report.runbook}{' (dry run)' if report.dry_run else ''}"


def summary(report: ReportData, *, with_findings: bool = True) -> list[tuple[str, Severity | None]]:
    """Return the parts of the summary line, each with its severity. The first one begins with `run_name`."""
    count = sum(len(cluster.changed_hosts) + _removed_member_count(cluster) for cluster in report.clusters)
    saved = sum((step.action, step.status) == (Action.SAVE_BACKUP, StepStatus.DONE) for step in report.plan)
    changed = f", {plural(saved, 'backup')} saved" if saved and not count else f", {count or 'nothing'} changed"
    if created := sum(row.state == "created" for cluster in report.clusters for row in cluster.objects or ()):
        changed = f", {plural(created, 'object')} created"
    if report.dry_run:
        planned = sum(step.status is StepStatus.PLANNED for step in report.plan)
        nothing = ", nothing planned" if any(cluster.stopped for cluster in report.clusters) else ", nothing to change"
        changed = f", {plural(planned, 'step')} planned" if planned else nothing
    elif all(cluster.outcome is Outcome.CHECKED for cluster in report.clusters):
        changed = ""
    skipped = sum(cluster.outcome is Outcome.SKIPPED for cluster in report.clusters)
    started = [cluster for cluster in report.clusters if cluster.outcome is not Outcome.SKIPPED]
    members = [member for cluster in started for member in cluster.members]
    result = health(members) + _unchecked_members(started) + changed
    if started and all(map(is_only_objects, started)):
        result = _object_total(report)
    if retired := sum(cluster.is_retired for cluster in started):
        others = "" if retired == len(started) else f"{result}, "
        result = f"{others}{plural(retired, 'cluster')} retired"
    if is_diagnosis_run(report):
        result = diagnosis_total(started)
    result += f", {plural(skipped, 'cluster')} not started" if skipped else ""
    if abort_reason(report):
        result = "aborted"
    is_offline = not members and all(cluster.usage for cluster in report.clusters) and report.runbook == "usage"
    return [
        (run_name(report) + ("" if is_offline else f": {result}"), None),
        *((f"{count} {label}", LABELS[label]) for label, count in attention_counts(report.clusters).items()),
        *_task_counts(report),
        *(finding_counts(report) if with_findings else ()),
        (f"{(report.finished_at - report.started_at).total_seconds():.1f} s", None),
    ]


def _unchecked_members(clusters: Sequence[ClusterData]) -> str:
    """Return a phrase that counts the members whose endpoints were not given; empty if there are none."""
    findings = (finding for cluster in clusters for finding in cluster.findings)
    count = sum(finding.code == "member.unlisted" and "id" in finding.evidence for finding in findings)
    return f", {count} more not checked" if count else ""


def _object_total(report: ReportData) -> str:
    """Return a phrase that says how many objects `undelete` has listed, planned, written or created."""
    clusters = [cluster for cluster in report.clusters if not (report.dry_run and cluster.stopped)]
    states = [row.state for cluster in clusters for row in cluster.objects or ()]
    if all(map(is_listing, report.clusters)):
        return f"{plural(len(states), 'object')} listed"
    if report.dry_run:
        return f"{plural(states.count('planned'), 'object')} planned"
    if "written" in states and "created" not in states:
        return f"{plural(states.count('written'), 'object')} written"
    return f"{plural(states.count('created'), 'object')} created"


def _task_counts(report: ReportData) -> list[tuple[str, Severity | None]]:
    """Return how many of the users' tasks are done, and how many have failed. Zeros are omitted."""
    statuses = [step.status for step in report.plan if step.action == TASK]
    severities = {StepStatus.DONE: None, StepStatus.FAILED: Severity.CRITICAL}
    counts = ((statuses.count(status), status, severity) for status, severity in severities.items())
    return [(f"{plural(count, 'task')} {status}", severity) for count, status, severity in counts if count]


def summary_line(report: ReportData) -> str:
    """Return the last line of a report as plain text: runbook, health, changes, findings and duration."""
    return " · ".join(text for text, _ in summary(report))


def _removed_member_count(cluster: ClusterData) -> int:
    """Return the number of removed members, which no longer have a row."""
    removals = (step for step in cluster.plan if step.action == Action.REMOVE_MEMBER)
    hosts = {step.host for step in removals if step.status is StepStatus.DONE}
    return len(hosts - {member.name for member in cluster.members})

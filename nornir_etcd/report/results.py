"""The report as Nornir's results, for `print_result` and for programs that already read those.

This is the only module of `report/` that imports Nornir. `Report.results` imports it when it is used.
"""

import logging
from collections.abc import Iterable, Sequence

from nornir.core.task import AggregatedResult, MultiResult, Result

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.finding import Finding, Severity
from nornir_etcd.report.data.member import MemberReport
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import StepReport, StepStatus
from nornir_etcd.report.diagnosis.text import remarks
from nornir_etcd.report.problems import headline
from nornir_etcd.report.summary import run_name, unreached, urgency
from nornir_etcd.report.task_output import plain_lines
from nornir_etcd.util.escape import escape_controls

LEVELS = {
    Severity.OK: logging.DEBUG,
    Severity.ADVICE: logging.INFO,
    Severity.WARNING: logging.WARNING,
    Severity.UNKNOWN: logging.ERROR,
    Severity.CRITICAL: logging.CRITICAL,
}
"""The log level of each severity. `print_result` shows INFO and above, unless it gets a `severity_level`."""
_HEALTH = {True: "healthy", False: "unhealthy", None: "health unknown"}


def to_results(report: ReportData) -> AggregatedResult:
    """Return the results of each host by its name, and those of each cluster as `cluster NAME`."""
    name = escape_controls(run_name(report))
    results = AggregatedResult(name)
    for cluster in report.clusters:
        members = {member.name: member for member in cluster.members}
        hosts = dict.fromkeys([*members, *(step.host for step in cluster.plan if step.host)])
        findings = sorted(cluster.findings, key=urgency)
        cluster_results = [_result("warning", warning, logging.WARNING) for warning in report.warnings]
        cluster_results += _cluster_results(cluster)
        cluster_results += [_finding_result(finding) for finding in findings if finding.subject not in hosts]
        state = ": ".join(filter(None, headline(cluster)))
        total = _result(name, state, changed=cluster.changed, failed=cluster.exit_code != 0)
        _append_results(results, f"cluster {cluster.name}", total, cluster_results)
        for host in hosts:
            member = members.get(host)
            parts = [_step_result(step) for step in cluster.plan if step.host == host]
            parts += [_finding_result(finding) for finding in findings if finding.subject == host]
            state = f"{cluster.name}: {_member_state(member) if member else 'not a member'}"
            is_lost = member is not None and unreached(member)
            total = _result(
                name, state, logging.ERROR if is_lost else logging.INFO, changed=host in cluster.changed_hosts
            )
            _append_results(results, host, total, parts)
    return results


def _append_results(results: AggregatedResult, key: str, total: Result, parts: Sequence[Result]) -> None:
    """Append a summary result and its parts under `key`, and raise the summary's flags and level to cover them.

    A host that is in several clusters collects the results of all these clusters.
    """
    multi = results.setdefault(escape_controls(key), MultiResult(results.name))
    multi += [total, *parts]
    for summing in (total, multi[0]):
        summing.changed = summing.changed or multi.changed
        summing.failed = multi.failed
        summing.severity_level = max(result.severity_level for result in multi)


def _cluster_results(cluster: ClusterData) -> Iterable[Result]:
    """Yield the results for a cluster's error, refusals, steps on the controller, notes and diagnosis."""
    if cluster.error:
        yield _result("error", cluster.error, logging.ERROR, failed=True)
    yield from (_result("refused", refusal, logging.ERROR, failed=True) for refusal in cluster.refusals)
    yield from (_step_result(step) for step in cluster.plan if not step.host)
    yield from (_result("note", note) for note in cluster.notes)
    if cluster.diagnosis:
        yield from (_result(label, text) for label, text in remarks(cluster, headline(cluster)[1]))


def _member_state(member: MemberReport) -> str:
    health = "not deployed" if member.deployed is False else _HEALTH[member.healthy]
    role = "" if member.role == "unknown" else member.role
    version = member.version and f"etcd {member.version}"
    return ", ".join(filter(None, (health, role, version, member.ssh if unreached(member) else "")))


def _step_result(step: StepReport) -> Result:
    has_failed = step.status is StepStatus.FAILED
    lines = (f"{step.state}: {step.reason}", plain_lines(step.output), step.error, *step.log)
    level = logging.ERROR if has_failed else logging.INFO
    result = _result(step.title, "\n".join(filter(None, lines)), level, changed=_is_changed(step), failed=has_failed)
    result.diff = escape_controls(step.diff)
    vars(result)["step"] = step
    return result


def _is_changed(step: StepReport) -> bool:
    """Return whether a step changed anything. Reports of earlier releases lack that field, so the action decides."""
    if step.changed is None and step.status is StepStatus.DONE:
        return any(action.changes for action in Action if action == step.action)
    return bool(step.changed)


def _finding_result(finding: Finding) -> Result:
    """Return a finding as a result. It has failed if it is critical, unless it is waived or has a cause."""
    lines = [f"{finding.severity}: {finding.message}"]
    level = LEVELS[finding.severity]
    if finding.waiver:
        lines.append(finding.waiver.words)
        level = min(level, logging.INFO)
    if finding.cause:
        lines.append(f"follows from {finding.cause.code} of {finding.cause.subject}")
        level = min(level, logging.INFO)
    if finding.remedy and finding.counts:
        lines.append(f"remedy: {finding.remedy}")
    result = _result(finding.code, "\n".join(lines), level, failed=level == logging.CRITICAL)
    vars(result)["finding"] = finding
    return result


def _result(name: str, text: str, level: int = logging.INFO, *, changed: bool = False, failed: bool = False) -> Result:
    """Return a Nornir result with escaped texts, because `print_result` prints them as they are.

    The result has no host, because a report has no inventory.
    """
    level = max(level, logging.ERROR) if failed else level
    return Result(
        None, escape_controls(text), changed=changed, failed=failed, severity_level=level, name=escape_controls(name)
    )

"""Turns a watch into findings, the gravest first, and into the one line that answers why the cluster is slow."""

from collections.abc import Iterator, Sequence
from typing import Literal

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import Check, Kind
from nornir_etcd.checks.members import stuck
from nornir_etcd.checks.slowness import codes
from nornir_etcd.checks.slowness.coverage import has_measured_disks, ruled_out, unread
from nornir_etcd.checks.slowness.cpu import cpu_suspects
from nornir_etcd.checks.slowness.disk import disk_suspects
from nornir_etcd.checks.slowness.history import earlier_episodes, logged_elections, unexplained_slowness
from nornir_etcd.checks.slowness.maintenance import maintenance_suspects
from nornir_etcd.checks.slowness.memory import memory_suspects
from nornir_etcd.checks.slowness.network import LEADERLESS, network_suspects
from nornir_etcd.checks.slowness.ranking import find_causes, harmful
from nornir_etcd.checks.slowness.reads import read_suspects
from nornir_etcd.checks.slowness.stall import stall_suspects
from nornir_etcd.checks.slowness.suspect import Mechanism, Suspect
from nornir_etcd.checks.slowness.symptoms import SLOW_SECONDS, symptoms
from nornir_etcd.checks.slowness.timeline import log_timeline, member_figures, utc, watch_timeline
from nornir_etcd.checks.slowness.writes import watcher_suspects, write_suspects
from nornir_etcd.checks.waivers import waive
from nornir_etcd.exceptions import argument
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.series import at_least
from nornir_etcd.report.data.diagnosis import DiagnosisReport
from nornir_etcd.report.figures import duration, plural
from nornir_etcd.report.model import Finding, Severity
from nornir_etcd.unknown import Unknown

RULES = (
    disk_suspects,
    network_suspects,
    cpu_suspects,
    memory_suspects,
    stall_suspects,
    read_suspects,
    write_suspects,
    watcher_suspects,
    maintenance_suspects,
)
_KINDS: dict[Mechanism, Kind] = {
    **dict.fromkeys(("slow_disk", "busy_disk", "marginal_disk"), codes.DISK),
    **dict.fromkeys(("cut", "loss", "delay"), codes.NETWORK),
    **dict.fromkeys(("cpu_limit", "steal", "cpu_neighbour", "busy_cpu"), codes.CPU),
    **dict.fromkeys(("stopped", "restart", "silence"), codes.STALL),
    **dict.fromkeys(("reads", "many_reads"), codes.READS),
    **dict.fromkeys(("blocking_work", "background_work"), codes.MAINTENANCE),
    "memory": codes.MEMORY,
    "writes": codes.WRITES,
    "watchers": codes.WATCHERS,
}


def diagnose_activity(activity: ClusterActivity, facts: ClusterFacts) -> tuple[list[Finding], DiagnosisReport]:
    """Return the causes of slowness during the watch, then those in the earlier logs, and the rest of the result."""
    suspects = [suspect for rule in RULES for suspect in rule(activity, facts.state)]
    symptom = next(symptoms(activity), "")
    causes = find_causes(suspects if symptom else harmful(suspects))
    present = list(_present_findings(activity, facts, causes, symptom))
    past, past_causes = _past_findings(activity, facts, causes)
    findings = list(waive([*present, *past], facts.state.cluster, facts.now.date()))
    first = next((finding for finding in findings if finding.counts), None)
    figures = [cause.figure for cause in (*causes, *past_causes) if first and cause.message == first.message]
    since = activity.options.logs_since or activity.started_at
    return findings, DiagnosisReport(
        verdict=_verdict(first or next(iter(findings), None)),
        summary=first.message if first else _calm_summary(activity, findings, suspects),
        watched_seconds=activity.options.seconds,
        logs_since=utc(since),
        wrote=any(write.outcome != "failed" for member in activity.members for write in member.writes[1:]),
        # What the watch has ruled out says nothing about an earlier time.
        ruled_out=[] if first in past else list(ruled_out(activity, facts.state, suspects)),
        unread=unread(activity, facts.state),
        members=list(map(member_figures, activity.members)),
        timeline=log_timeline(activity, since, figures) if first in past else watch_timeline(activity, figures),
    )


def _present_findings(
    activity: ClusterActivity, facts: ClusterFacts, causes: Sequence[Suspect], symptom: str
) -> Iterator[Finding]:
    findings = [_finding(cause, facts, symptom if cause is causes[0] else "") for cause in causes]
    # A member that does not answer matters more than what all members share, such as a busy machine.
    local_count = sum(cause.stands_out for cause in causes)
    stopped = {name for cause in causes if cause.mechanism == "stopped" for name in cause.members}
    reasons = {name: reason for name, reason in _unmeasured_members(activity) if name not in stopped}
    for finding in stuck.check(facts):
        if finding.severity is Severity.CRITICAL and reasons.pop(finding.subject, None) is not None:
            yield finding.model_copy(update={"message": f"{finding.subject}: {finding.message}"})
    yield from findings[:local_count]
    if reasons:
        check = Check(codes.UNMEASURED.code, facts.state.name, facts, reasons)
        yield check.unknown(f"{', '.join(reasons)} could not be measured", "find out why with `nornir-etcd verify`")
    yield from findings[local_count:]
    if symptom and not causes:
        check = Check(codes.UNEXPLAINED.code, facts.state.name, facts)
        yield check.warning(f"slow, but no cause shows: {symptom}", _next_step(activity))


def _next_step(activity: ClusterActivity) -> str:
    """Return what may find a cause that has not shown."""
    if any(LEADERLESS.excesses(activity)):
        return "run `nornir-etcd verify`, because members are without a leader"
    if all(at_least(member.latency(member.pings), SLOW_SECONDS) for member in activity.members):
        return "run it from a machine near the cluster: even trivial requests from here were slow, on every member"
    watch_longer = f"watch for longer with {argument('duration')}"
    if not has_measured_disks(activity) and not activity.options.write:
        return f"measure the disks with {argument('write', '=True')}, or {watch_longer}"
    return watch_longer


def _unmeasured_members(activity: ClusterActivity) -> Iterator[tuple[str, str]]:
    """Yield the members that did not serve reads until the end, each with the reason."""
    for member in activity.members:
        latest = member.reads[-3:]  # A single read also fails during an election.
        if latest and (not member.has_answered or all(read.outcome == "failed" for read in latest)):
            yield member.name, latest[-1].error
        elif not latest and isinstance(member.readings, Unknown):
            yield member.name, member.readings.reason


def _past_findings(
    activity: ClusterActivity, facts: ClusterFacts, present: Sequence[Suspect]
) -> tuple[list[Finding], list[Suspect]]:
    """Return the findings from the earlier logs, and their causes. A cause that still lasts is not repeated."""
    episodes = earlier_episodes(activity, facts.state)
    lasting = {(_KINDS[cause.mechanism], name) for cause in present for name in cause.members}
    causes = [cause for cause, _ in episodes if (_KINDS[cause.mechanism], cause.members[0]) not in lasting]
    findings = [_finding(cause, facts) for cause in causes]
    if not present and (burst := unexplained_slowness(activity, episodes)):
        remedy = (
            "run `nornir-etcd diagnose` while it is slow: logs do not show CPU, memory, the network or fsyncs under 1 s"
        )
        check = Check(codes.UNEXPLAINED.code, facts.state.name, facts)
        findings.append(check.warning(f"was slow, but the logs show no cause: {burst}", remedy))
    return findings, causes


def _finding(cause: Suspect, facts: ClusterFacts, symptom: str = "") -> Finding:
    kind = _KINDS[cause.mechanism]
    # A waiver for one member must not hide a cause that others have too.
    subject = cause.members[0] if kind.of_member and len(cause.members) == 1 else facts.state.name
    evidence = {**cause.evidence, "effect": symptom} if symptom else cause.evidence
    return Check(kind.code, subject, facts, evidence).warning(cause.message, cause.remedy)


def _verdict(first: Finding | None) -> Literal["not_slow", "explained", "unexplained", "unknown"]:
    if first is None:
        return "not_slow"
    if first.code == codes.UNMEASURED.code:
        return "unknown"
    return "unexplained" if first.code == codes.UNEXPLAINED.code else "explained"


def _calm_summary(activity: ClusterActivity, waived: Sequence[Finding], suspects: Sequence[Suspect]) -> str:
    """Return the line for a cluster without a problem. It names a heavy load that the cluster copes with."""
    if waived:
        return "every cause is waived"
    members = list(map(member_figures, activity.members))
    slowest = {
        "reads": max(member.read_seconds or 0 for member in members),
        "writes": max(member.write_seconds or 0 for member in members),
        "fsyncs": max(member.fsync_seconds or 0 for member in members) if has_measured_disks(activity) else 0,
    }
    measured = ", ".join(f"{noun} {duration(seconds)}" for noun, seconds in slowest.items() if seconds)
    line = f"not slow in {activity.options.seconds:g} s" + (f" ({measured})" if measured else "")
    if any(not isinstance(member.earlier_log, Unknown) for member in activity.members):
        line += ", nor in the logs"
    if elections := logged_elections(activity):
        line += f" ({plural(elections, 'election')})"
    if loads := [cause for cause in find_causes(suspects) if _KINDS[cause.mechanism] is not codes.CPU]:
        return f"{line}, despite {loads[0].message}"
    has_metrics = all(member.intervals for member in activity.members)
    if has_metrics and not has_measured_disks(activity) and not activity.options.write:
        return f"{line}, but idle: {argument('write', '=True')} measures the disks"
    return line

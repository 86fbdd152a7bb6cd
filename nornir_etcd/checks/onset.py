"""Finds in the members' logs since when a member has been unreachable, or an alarm has been raised.

It also names the run that came right before.
"""

from collections.abc import Iterable, Sequence

from nornir_etcd.etcd.log_entries import alarm_raised_at, peer_lost_at
from nornir_etcd.model.history import PastRun, run_before
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import moment
from nornir_etcd.report.model import Finding, Severity
from nornir_etcd.unknown import Unknown

MEMBER_LOST_CODES = ("host.unreachable", "container.down", "peer.unreachable")
"""The codes of the findings that, if critical, mean that a member's peers have lost contact with it."""


def with_onset(finding: Finding, state: ClusterState) -> Finding:
    """Return the finding with `since` set to the time at which its problem began, if the logs show that."""
    logs = state.observation.milestones
    hosts = state.observation.hosts
    if not logs or finding.severity is not Severity.CRITICAL:
        return finding
    since = None
    if finding.code == "cluster.alarm":
        since = max(
            filter(None, (alarm_raised_at(log, finding.evidence["alarm"]) for log in logs.values())), default=None
        )
    elif finding.code in MEMBER_LOST_CODES:
        peer = _member_id(state.member(finding.subject), state)
        since = min(
            filter(None, (peer_lost_at(log, peer, hosts[name].clock) for name, log in logs.items())), default=None
        )
    return finding.model_copy(update={"since": since})


def _member_id(member: MemberState, state: ClusterState) -> str:
    """Return the ID of a member that does not answer. Without a quorum, take it from another member's local list."""
    lists = (endpoint.members for endpoint in state.observation.endpoints.values())
    listed = (info for answer in lists if not isinstance(answer, Unknown) for info in answer.members)
    entry = member.entry or next((info for info in listed if member.peer_url in info.peer_urls), None)
    return hexadecimal(entry.id) if entry else ""


def with_runs_before(findings: Iterable[Finding], runs: Sequence[PastRun]) -> tuple[list[Finding], list[str]]:
    """Return the findings, each with the run right before its onset in its evidence, and a note on each such run."""
    marked = []
    notes: dict[str, str] = {}
    for finding in findings:
        run = run_before(runs, finding.since) if finding.since else None
        if run is None:
            marked.append(finding)
            continue
        name = _run_name(run)
        marked.append(finding.model_copy(update={"evidence": {**finding.evidence, "run": name}}))
        # The onset is rounded down to a second, so in the run's last second it may be after the end.
        when = "during" if finding.since and finding.since < run.last_at.replace(microsecond=0) else "right after"
        notes.setdefault(name, f"the fault of {finding.subject} began {when} {name}; see `nornir-etcd history`")
    return marked, list(notes.values())


def _run_name(run: PastRun) -> str:
    first = run.first
    ending = {"begun": ", which has not ended", "failed": ", which has failed"}.get(run.outcome, "")
    return f"{first.command} by {first.user}@{first.machine} at {moment(first.at)}{ending}"

"""Reports a member that another run is restarting as that, in place of the outage that it looks like."""

from collections.abc import Sequence

from nornir_etcd.checks.causes import RANKS
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import NOTHING, Check, Checks, Findings, MemberState
from nornir_etcd.checks.unfinished import OUTAGE, WORK, is_effect, link_effects
from nornir_etcd.model.unfinished import Unfinished
from nornir_etcd.report.figures import moment
from nornir_etcd.report.model import Finding, Severity
from nornir_etcd.util.escape import printable

CODE = "member.restarting"
WAIT_REMEDY = "wait until that run has ended"
_FURTHER_EFFECTS = frozenset({"host.unreachable", "member.lag", "member.slow", "container.image", "member.version"})
"""The codes that a reboot or the first seconds after a start cause, besides those of a stopped member."""

check = Checks()


@check.member("member.restarting", NOTHING, "warning")
def _check_restarting(check: Check, member: MemberState) -> Findings:
    """Is the member down because a running command restarts it?

    It is only reported while it explains other findings, the cluster has a quorum, and the step is within its time
    limit. It needs that command's lock in etcd. With `--no-ssh`, a killed command seems at work for up to a minute.

    Cause: A command such as `upgrade`, `deploy` or `maintain`, or a runbook, is at work on the member or its host.

    Remedy: Wait until that run has ended.
    """
    running = check.facts.running
    until = running.deadline_of(check.state.cluster.member(member.name)) if running else None
    if running is None or until is None or until < check.facts.now or check.state.phase != "live":
        return ()
    holder = printable(running.holder, " ")
    return check.plural("are").warning(f"is being restarted by {holder}", WAIT_REMEDY, until=moment(until))


def may_explain(finding: Finding) -> bool:
    """Return whether a running change may explain a finding. Asking for one costs a round trip."""
    if finding.severity is Severity.WARNING:  # Some warnings last for months, such as that of a shared CA.
        return finding.code in OUTAGE | _FURTHER_EFFECTS or WORK in finding.evidence
    return finding.severity in RANKS


def with_restarts(findings: Sequence[Finding], facts: ClusterFacts) -> list[Finding]:
    """Return the findings, with a running restart as the cause of all that follows from it, so that none counts.

    Unfinished work is that run's, so its remedy is to wait.
    """
    if facts.running is None:
        return list(findings)
    at_work = f"{printable(facts.running.holder, ' ')} is at work"
    linked = [
        finding.model_copy(update={"message": f"{finding.message}; {at_work}", "remedy": WAIT_REMEDY})
        if WORK in finding.evidence
        else finding
        for finding in findings
    ]
    # The member with the latest deadline comes first, because the others have probably started again.
    for root in sorted(check(facts), key=lambda finding: finding.evidence.get("until", ""), reverse=True):
        restart = Unfinished("restart", "", "", stopped=frozenset({root.subject}))

        def explains(finding: Finding, restart: Unfinished = restart) -> bool:
            is_own = (
                finding.subject in restart.stopped and finding.code in _FURTHER_EFFECTS and finding.severity in RANKS
            )
            return finding.code != CODE and (is_own or is_effect(finding, restart, facts))

        with_root = link_effects(linked, root, explains, facts)
        if with_root is not linked:
            linked = [root, *with_root[1:]]  # Unlike unfinished work, it stays a warning.
    return linked

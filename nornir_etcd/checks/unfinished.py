"""Reports unfinished work as one problem with one remedy, in place of the many findings that follow from it.

Each of those findings has a remedy that is right without that work. After a killed restore, "start the members" and
"restore" would both be advised, and following one and then the other loses writes.
"""

from collections.abc import Callable, Sequence
from functools import partial

from nornir_etcd.checks.causes import RANKS
from nornir_etcd.checks.deployment.process import explain_crash
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import BOTH, EXCEPTION, Check, Checks, declared
from nornir_etcd.checks.waivers import waive
from nornir_etcd.model.unfinished import REPLACEMENTS, Unfinished, Work
from nornir_etcd.report.model import Cause, Finding, Severity
from nornir_etcd.unknown import Unknown

ROTATION_CODE = "ca.rotation"
WORK = "work"
"""The evidence key under which the finding has the kind of work."""

OUTAGE = frozenset(
    {"container.down", "container.restarts", "manifest.drift", "member.next_start", "host.boot"}
    | {"client.unreachable", "peer.unreachable", "peer.mesh", "member.unhealthy", "member.probes", "member.errors"}
    | {"cluster.quorum", "cluster.leader", "cluster.term"}
)
"""The codes of the problems that a stopped member has, or causes in its cluster."""
_MEMBERSHIP = frozenset(
    {"member.data", "member.missing", "member.unstarted", "member.learner", "member.unexpected", "member.lag"}
)
_DEFINITION = frozenset({"manifest.drift", "container.image", "image.digest", "flags.unequal"})
_FILES = frozenset({"file.mode", "cert.placed"})
_EFFECTS: dict[Work, frozenset[str]] = {
    **dict.fromkeys(REPLACEMENTS, _MEMBERSHIP | _DEFINITION | _FILES | {"cluster.size", "cluster.split"}),
    "membership": _MEMBERSHIP | _DEFINITION | _FILES | {"cluster.size", "member.client_urls"},
    "move": _DEFINITION | _FILES | {"container.down", "container.second", "member.next_start", "host.boot"},
    "upgrade": _DEFINITION | {"member.version", "version.skew", "cluster.storage_version"},
    "rotation": frozenset({"manifest.drift", "cert.placed", "ca.unequal"}),
}
"""The codes of the further problems that each kind of work causes on its hosts, or in its cluster."""

check = Checks()


@check.cluster("cluster.unfinished", BOTH, "critical", only=declared)
def _check_unfinished(check: Check) -> Finding:
    """Has every command finished its work?

    That is a restore, a recovery, an offline defragmentation, a restart, a change of members, a move to another
    `etcd_deploy_mode`, an upgrade or a change of API servers. `ca.rotation` reports a rotation.

    Severity: critical for a restore or recovery; advice for API servers; otherwise warning, or that of the worst
    finding that follows from the work.

    Cause: A command was interrupted, has failed or is still running, or it was only run for some hosts.

    Remedy: Run the command in the finding. If the work can be undone, the finding names that way too.
    """
    unfinished = next((found for found in check.facts.unfinished if found.work != "rotation"), None)
    if unfinished is None:
        for member in check.state.members:
            check.maybe(member.data)
        if check.facts.has_selection and check.state.member_list is None:  # Otherwise, `cluster.quorum` reports that.
            check.maybe(Unknown("no quorum answers, so an unfinished change of members or releases would not show"))
        return check.ok("no work is unfinished")
    check = check.showing(**{WORK: unfinished.work})
    fault = unfinished.fault
    if unfinished.work == "apiservers":  # For advice, reports show only the remedy.
        return check.advice(fault.reason, str(fault))
    return check.finding(
        Severity.CRITICAL if unfinished.work in REPLACEMENTS else Severity.WARNING, fault.reason, fault.remedy
    )


CODE = check.kinds[0].code


def with_unfinished(findings: Sequence[Finding], facts: ClusterFacts) -> list[Finding]:
    """Return the findings, with unfinished work as the cause and the remedy of all that follows from it.

    The finding about the work gets the worst severity of these, so the exit code stays the same. If the command has not
    run that check, the finding is only added if it explains something.
    """
    linked = list(findings)
    roots: dict[str, Finding] = {}
    for unfinished in facts.unfinished:
        code = ROTATION_CODE if unfinished.work == "rotation" else CODE
        if code in roots:  # The second work is named once the first is finished.
            continue
        root = next((finding for finding in (*linked, *check(facts)) if finding.code == code), None)
        if root is not None:
            roots[code] = root
            linked = link_effects(linked, root, partial(is_effect, unfinished=unfinished, facts=facts), facts)
    return linked


def link_effects(
    findings: list[Finding], root: Finding, explains: Callable[[Finding], bool], facts: ClusterFacts
) -> list[Finding]:
    """Return the findings with `root` first, as the cause of those that it explains, and as severe as the worst."""
    by_key = {(finding.code, finding.subject): finding for finding in findings}
    accepted = waive(findings, facts.state.cluster, facts.now.date())
    waived = {(finding.code, finding.subject) for finding in accepted if finding.waiver}

    def follows(finding: Finding) -> bool:
        if (finding.code, finding.subject) in waived:
            return False
        cause = by_key.get((finding.cause.code, finding.cause.subject)) if finding.cause else None
        return follows(cause) if cause else explains(finding)

    effects = list(filter(follows, findings))
    if not effects:
        return findings
    worst = max((root, *effects), key=lambda finding: RANKS.get(finding.severity, 0)).severity
    cause = Cause(code=root.code, subject=root.subject)
    others = (
        finding.model_copy(update={"cause": finding.cause or cause, "remedy": root.remedy})
        if finding in effects
        else finding
        for finding in findings
        if finding is not root
    )
    return [root.model_copy(update={"severity": worst}), *others]


def is_effect(finding: Finding, unfinished: Unfinished, facts: ClusterFacts) -> bool:
    """Return whether unfinished work explains a finding that has no other cause."""
    state = facts.state
    subject = finding.subject
    if finding.severity not in RANKS or finding.code in {CODE, ROTATION_CODE}:
        return False
    if finding.code == "container.down" and unfinished.work not in REPLACEMENTS:
        member = state.member(subject)
        if member.has_definition and explain_crash(member, state)[0]:  # It was started, and has a fault of its own.
            return False
    # A finding about a member that is not in the inventory has the member's name in etcd as its subject.
    is_of_cluster = subject not in {member.name for member in state.members}
    if finding.code in _EFFECTS.get(unfinished.work, ()) and (is_of_cluster or subject in unfinished.hosts):
        return True
    if finding.severity is Severity.UNKNOWN:
        subjects = unfinished.hosts | unfinished.stopped if unfinished.work == "move" else unfinished.stopped
        is_unrelated = EXCEPTION in finding.evidence or finding.code.startswith(("host.", "preflight.", "backup."))
        return not is_unrelated and (subject in subjects or (is_of_cluster and bool(subjects)))
    return finding.code in OUTAGE and (subject in unfinished.stopped or (is_of_cluster and bool(unfinished.stopped)))

"""Checks that a cluster is ready for an upgrade: its members, consensus, data and alarms must be in order.

etcd's guides require a healthy cluster before and after each member's upgrade
(https://etcd.io/docs/v3.5/upgrades/upgrade_3_5/, "Before upgrading"). The upgrade itself handles members with an
unfinished upgrade.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from nornir_etcd.checks.data import database
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.members import consensus, data, membership
from nornir_etcd.model.member_state import NOT_QUERIED
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import cluster_state
from nornir_etcd.report.model import Finding, Severity

REQUIRED_CODES = {
    "member.missing",
    "member.unlisted",
    "member.unstarted",
    "member.learner",
    "member.unhealthy",
    "member.data",
    "cluster.quorum",
    "cluster.leader",
    "cluster.alarm",
    "cluster.hash",
}
"""The codes of the findings that must be ok before an upgrade."""
CLUSTER_WIDE_CODES = {"cluster.quorum", "cluster.leader", "cluster.hash", "member.data"}
"""The codes of the findings that depend on the whole cluster, and may be unknown just because a member is down."""


def upgrade_findings(facts: ClusterFacts, unfinished: Collection[str], *, started: bool) -> Iterator[Finding]:
    """Yield the findings that prevent an upgrade.

    Args:
        facts: the facts from a deep observation.
        unfinished: members with an unfinished upgrade.
        started: whether some members already run the expected release.
    """
    if {member.name for member in facts.state.members} <= set(unfinished):
        return  # No other member can show the cluster's state, as in a single-member cluster.
    # A member that has just started knows no leader yet.
    endpoints = facts.state.observation.endpoints | dict.fromkeys(unfinished, NOT_QUERIED)
    state = cluster_state(facts.state.cluster, replace(facts.state.observation, endpoints=endpoints))
    agreement = consensus.check(replace(facts, state=state))
    for findings in (membership.check(facts), agreement, database.check(facts), data.check(facts)):
        for finding in findings:
            if finding.code not in REQUIRED_CODES or finding.severity in {Severity.OK, Severity.ADVICE}:
                continue
            may_be_side_effect = finding.code in CLUSTER_WIDE_CODES and finding.severity is not Severity.CRITICAL
            if finding.subject not in unfinished and not (may_be_side_effect and (unfinished or started)):
                yield finding


def upgrade_refusals(findings: Collection[Finding]) -> tuple[Refusal, ...]:
    """Return one refusal for each finding that prevents the upgrade."""
    return tuple(
        Refusal(
            finding.code,
            finding.subject,
            f"{finding.message} (check {finding.code})",
            remedy=finding.remedy or "make the cluster healthy first",
        )
        for finding in findings
    )

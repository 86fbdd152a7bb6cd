"""Runs the preflight checks, which decide whether the hosts are ready for a plan's changes.

The run turns critical findings into refusals. Only the hosts that the plan changes are checked, so a cluster that needs
no change is never refused for something irrelevant. To get files, a host needs tools, space and a writable file system.
To start a member, it must pass all checks. Clocks are always checked, but are critical only if the plan changes
something. A refused plan names no hosts. Then all hosts that might change are checked, so that one run reports all
problems.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from nornir_etcd.checks.facts import ClusterFacts, Concern
from nornir_etcd.checks.hosts import fitness, kubelet, network
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.step import Plan
from nornir_etcd.report.model import Finding, Severity

if TYPE_CHECKING:
    from nornir_etcd.plan.desired import DesiredState

CHECKS = (fitness.check, kubelet.check, network.check)
KINDS = tuple(kind for checks in CHECKS for kind in checks.kinds)
"""The kinds of findings of the preflight checks, which run before a change."""


def affected_hosts(desired: DesiredState, plan: Plan, *, starts_members: bool = True) -> Concern:
    """Return the hosts that a plan writes to or starts a member on. For a refused plan, assume all hosts in scope."""
    if plan.refusals:
        return Concern(desired.scope, desired.scope if starts_members else frozenset())
    # Steps that remove etcd from a host do not count: a problem with the host must not keep etcd on it, or keep its
    # data from being renamed.
    written = {step for step in plan.steps if step.action.touches in {"nothing", "image", "files", "manifest"}}
    started = {step for step in written if step.action.touches != "files" or step.action is Action.PREPARE_MEMBER}
    joining = frozenset(step.host for step in plan.steps if step.action is Action.ADD_LEARNER)
    if desired.get(Removal, default=Removal()).purge:  # The deleted data makes room.
        joining -= {step.host for step in plan.steps if step.action is Action.SET_DATA_ASIDE}
    return Concern(frozenset(step.host for step in written), frozenset(step.host for step in started), joining)


def preflight(facts: ClusterFacts, concerned: Concern) -> list[Finding]:
    """Run the preflight checks, and return their findings in a fixed order: by topic, then by member."""
    facts = replace(facts, concern=concerned)
    return [finding for checks in CHECKS for finding in checks(facts)]


def preflight_refusals(findings: Iterable[Finding]) -> tuple[Refusal, ...]:
    """Return one refusal for each critical finding."""
    return tuple(
        Refusal(finding.code, finding.subject, f"{finding.message} ({finding.code})", remedy=finding.remedy)
        for finding in findings
        if finding.severity is Severity.CRITICAL
    )

"""Preflight: can the hosts handle the plan's changes? Pure: turns an observation and a plan into findings.

It only creates findings; the run turns critical ones into refusals. It only checks hosts that the plan changes. To
write files, a host needs tools, space and a writable file system; to start a member, it must pass all checks. So a
healthy cluster without differences is never refused for something irrelevant. Clocks are always checked, but are
critical only if the plan changes something. A refused plan has no hosts. Then all hosts that may change are checked, so
that one run reports all problems.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from nornir_etcd.checks.facts import ClusterFacts, Concern
from nornir_etcd.checks.hosts import fitness, kubelet, network
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Plan
from nornir_etcd.report.model import Finding, Severity

if TYPE_CHECKING:
    from nornir_etcd.plan.desired import Desired

CHECKS = (fitness.check, kubelet.check, network.check)
KINDS = tuple(kind for checks in CHECKS for kind in checks.kinds)
"""All of them run before a change, and only on hosts that the plan changes."""


def concern(desired: Desired, plan: Plan, *, starts_members: bool = True) -> Concern:
    """Return the hosts that the plan changes; if it is refused, those that it might have changed, or started."""
    if plan.refusals:
        return Concern(desired.scope, desired.scope if starts_members else frozenset())
    # A problem with a host is no reason to leave etcd on it. Its data is still renamed.
    written = {step for step in plan.steps if step.action.touches in {"nothing", "image", "files", "manifest"}}
    started = {step for step in written if step.action.touches != "files" or step.action is Action.PREPARE_MEMBER}
    return Concern(frozenset(step.host for step in written), frozenset(step.host for step in started))


def preflight(facts: ClusterFacts, concerned: Concern) -> list[Finding]:
    """Return the findings in a fixed order: by the check's subject, then by member."""
    facts = replace(facts, concern=concerned)
    return [finding for checks in CHECKS for finding in checks(facts)]


def preflight_refusals(findings: Iterable[Finding]) -> tuple[Refusal, ...]:
    """Return why the hosts must not be changed: one line for each critical finding."""
    return tuple(
        Refusal(finding.code, finding.subject, f"{finding.message} ({finding.code})", remedy=finding.remedy)
        for finding in findings
        if finding.severity is Severity.CRITICAL
    )

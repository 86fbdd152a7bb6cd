"""Checks hosts, members and the controller before a plan is carried out."""

from collections.abc import Iterator

from nornir_etcd.apply.certificates.issue import check_signing
from nornir_etcd.apply.data.backup import check_store
from nornir_etcd.checks import preflight, upgrade
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.exceptions import NornirEtcdError, PkiError
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.plan.access import access_refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment.extra_flags import flag_refusals
from nornir_etcd.plan.deployment.stopped import start_refusals
from nornir_etcd.plan.desired import Desired
from nornir_etcd.plan.quorum import runtime_fault
from nornir_etcd.plan.step import Plan
from nornir_etcd.plan.upgrade.planner import judge_upgrade, unfinished
from nornir_etcd.report.model import Finding, Severity


def preflighted(desired: Desired, observation: ClusterObservation, plan: Plan) -> tuple[Plan, list[Finding]]:
    """Return the plan and the findings of preflight. The plan is refused if a host or the controller is not ready.

    A run that changes nothing needs no preflight.
    """
    if not desired.allowed:
        return plan, []
    state = cluster_state(desired.cluster, observation)
    if refusal := access_refusal(state, desired.allowed, plan):
        return Plan(refusals=(refusal,), final=True), []
    if would_not_start := (*start_refusals(state, plan), *flag_refusals(desired, plan)):
        return Plan(refusals=would_not_start, final=True), []
    if plan.final:
        return plan, []
    evidence = ClusterFacts(state, {}, desired.now)
    if "backup" in desired.allowed:  # it changes nothing on the hosts
        full_stores = tuple(_full_stores(state, plan))
        return Plan(refusals=full_stores) if full_stores else plan, []
    findings = preflight.preflight(evidence, preflight.concern(desired, plan))
    blocked_steps: list[Finding] = []
    if "version" in desired.allowed and (plan.steps or plan.refusals):
        begun = unfinished(desired, state)
        blocked_steps += upgrade.upgrade_findings(evidence, begun, started=judge_upgrade(desired, state, begun).started)
    refusals = [*preflight.preflight_refusals(findings), *upgrade.upgrade_refusals(blocked_steps)]
    refusals += [*_signing_problems(desired, plan), *_full_stores(state, plan)]
    if refusals:
        plan = Plan(refusals=(*_unexplained(plan, state, findings), *refusals), notes=plan.notes)
    return plan, findings + blocked_steps


def _unexplained(plan: Plan, state: ClusterState, findings: list[Finding]) -> list[str]:
    """Return a plan's refusals without those for a runtime that does not answer, if preflight has found the cause."""
    broken = ("preflight.runtime", Severity.CRITICAL)
    hosts = {finding.subject for finding in findings if (finding.code, finding.severity) == broken}
    faults = {member.name: str(fault) for member in state.on(hosts) if (fault := runtime_fault(member))}
    return [
        line
        for line in plan.refusals
        if not any(line.startswith(f"{host}: ") and line.endswith(fault) for host, fault in faults.items())
    ]


def _full_stores(state: ClusterState, plan: Plan) -> Iterator[str]:
    """Yield why the plan's backup could not be saved."""
    for step in plan.steps:
        if step.action is Action.SAVE_BACKUP:
            member = state.member(step.host)
            try:
                check_store(member.settings, state.name, member.status.db_size if member.status else 0)
            except NornirEtcdError as error:
                yield f"{state.name}: {error}"


def _signing_problems(desired: Desired, plan: Plan) -> Iterator[str]:
    """Yield why the plan's certificates cannot be issued. Checked before any change, and also in a dry run."""
    actions = {step.action for step in plan.steps}
    makes_ca = actions & {Action.MAKE_CA, Action.MAKE_ETCD_CA, Action.ADD_CA}
    issues = actions & {Action.ISSUE_CLIENT, Action.ISSUE_CERTIFICATE, Action.ISSUE_APISERVER}
    # With RESTORE_CAS, the CA is in the backup, and the steps after that are planned again.
    if Action.RESTORE_CAS not in actions and (makes_ca or issues):
        try:
            check_signing(desired.cluster, new_ca=bool(makes_ca))
        except PkiError as error:
            yield f"{desired.cluster.name}: {error}"

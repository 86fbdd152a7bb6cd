"""Checks hosts, members and the controller before a plan is carried out."""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.apply.certificates.issue import check_signing
from nornir_etcd.backups.room import check_store
from nornir_etcd.checks import preflight
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.exceptions import NornirEtcdError, PkiError
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.plan.access import access_refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment.extra_flags import flag_refusals
from nornir_etcd.plan.deployment.metrics import metrics_refusals
from nornir_etcd.plan.deployment.stopped import start_refusals
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan
from nornir_etcd.report.model import Finding, Severity


class Readiness(NamedTuple):
    """The result of a preflight check: its findings, and the refusals that follow from them."""

    findings: Sequence[Finding]
    refusals: Sequence[Refusal]


def check_ready_for_plan(facts: ClusterFacts, desired: DesiredState, plan: Plan) -> Readiness:
    """Check the hosts that a plan changes. If the plan is refused, check whether files could be written on them."""
    findings = preflight.preflight(facts, preflight.affected_hosts(desired, plan, starts_members=False))
    return Readiness(findings, preflight.preflight_refusals(findings))


def check_ready_to_start(facts: ClusterFacts, desired: DesiredState, plan: Plan) -> Readiness:
    """Check the hosts that a plan changes. If the plan is refused, also check whether their members could start."""
    findings = preflight.preflight(facts, preflight.affected_hosts(desired, plan))
    return Readiness(findings, preflight.preflight_refusals(findings))


class Preflight(NamedTuple):
    """The requirements that hosts and members must meet before a command changes them.

    Attributes:
        without_tls: the remedy with which a cluster without mutual TLS is refused, unless `Command.instead` returns a
            better one; None if the command does not need mutual TLS.
        access: a function that refuses a plan if etcd denies the controller access; None if the command needs none.
        checks: functions that return findings, and the refusals that follow from them.
    """

    without_tls: str | None = "use the tool that has built the cluster"
    access: Callable[[ClusterState, Plan], Refusal | None] | None = access_refusal
    checks: tuple[Callable[[ClusterFacts, DesiredState, Plan], Readiness], ...] = (check_ready_for_plan,)


def run_preflight(
    required: Preflight, desired: DesiredState, observation: ClusterObservation, plan: Plan
) -> tuple[Plan, list[Finding]]:
    """Run the preflight checks. Return the plan, refused if a host or the controller is not ready, and the findings."""
    state = cluster_state(desired.cluster, observation)
    if required.access and (refusal := required.access(state, plan)):
        return Plan(refusals=(refusal,), final=True), []
    unbound = metrics_refusals(desired, state, plan)
    if would_not_start := (*start_refusals(state, plan), *flag_refusals(desired, plan), *unbound):
        return Plan(refusals=would_not_start, final=True), []
    if plan.final:
        return plan, []
    facts = ClusterFacts(state, {}, desired.now)
    results = [check(facts, desired, plan) for check in required.checks]
    findings = [finding for result in results for finding in result.findings]
    refusals = [refusal for result in results for refusal in result.refusals]
    refusals += _signing_refusals(desired, plan)
    refusals += _store_refusals(state, plan)
    if refusals:
        plan = Plan(refusals=(*_unexplained_refusals(plan, findings), *refusals), notes=plan.notes)
    return plan, findings


def _unexplained_refusals(plan: Plan, findings: list[Finding]) -> list[Refusal]:
    """Return the plan's refusals, except `runtime.silent` on hosts for which preflight has found the cause."""
    broken = ("preflight.runtime", Severity.CRITICAL)
    hosts = {finding.subject for finding in findings if (finding.code, finding.severity) == broken}
    return [refusal for refusal in plan.refusals if not (refusal.code == "runtime.silent" and refusal.host in hosts)]


def _store_refusals(state: ClusterState, plan: Plan) -> Iterator[Refusal]:
    """Yield a refusal if the store could not take the backup that the plan saves."""
    for step in plan.steps:
        if step.action in {Action.SAVE_BACKUP, Action.SAVE_LAST_BACKUP}:
            member = state.member(step.host)
            try:
                check_store(member.settings, state.name, member.status.db_size if member.status else 0)
            except NornirEtcdError as error:
                yield Refusal.of("backup.store", error).under(state.name)


def _signing_refusals(desired: DesiredState, plan: Plan) -> Iterator[Refusal]:
    """Yield a refusal if the plan's certificates cannot be issued. This runs before any change, and in a dry run."""
    actions = {step.action for step in plan.steps}
    makes_ca = actions & {Action.MAKE_CA, Action.MAKE_ETCD_CA, Action.ADD_CA}
    issues = actions & {Action.ISSUE_CLIENT, Action.ISSUE_CERTIFICATE, Action.ISSUE_APISERVER}
    # With RESTORE_CAS, the CA is in the backup, and the steps after that are planned again.
    if Action.RESTORE_CAS not in actions and (makes_ca or issues):
        try:
            check_signing(desired.cluster, new_ca=bool(makes_ca))
        except PkiError as error:
            yield Refusal.of("ca.cannot_sign", error).under(desired.cluster.name)

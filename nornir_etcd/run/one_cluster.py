"""Runs a runbook on one cluster: observe, plan, apply, check, report."""

import logging
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timezone

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks import KINDS, SUBJECTS, plugins, waivers
from nornir_etcd.checks.causes import RANKS, explained
from nornir_etcd.checks.certificates.transport import without_refused_advice
from nornir_etcd.checks.data import backups
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.members import consensus
from nornir_etcd.checks.onset import with_onset
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import NornirEtcdError, argument
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.plan.deployment.releases import running_releases
from nornir_etcd.report.authority import authority_report
from nornir_etcd.report.members import connection_notes, controller_certificates, member_reports
from nornir_etcd.report.mesh import mesh
from nornir_etcd.report.model import ClusterReport, Finding, Outcome, Severity, StepStatus
from nornir_etcd.report.problems import SPLIT
from nornir_etcd.report.summary import only_rehearsed
from nornir_etcd.run.backup_ages import backup_line, backup_report, reading
from nornir_etcd.run.isolation import isolated
from nornir_etcd.run.look import Look, Progress, look_at
from nornir_etcd.run.runbook import Run
from nornir_etcd.signers.store import store_of
from nornir_etcd.unknown import NOT_ASKED

logger = logging.getLogger(__name__)


def run_alone(nr: Nornir, inventory: Inventory, cluster: Cluster, run: Run) -> ClusterReport:
    """Run one cluster of an inventory. Errors only affect its own report."""
    if run.interrupted():  # it has waited for a thread
        return unfinished(cluster, f"{cluster.name}: not started: the run was interrupted")
    try:
        if counts_backup(run):
            from nornir_etcd.run.saved_usage import backup_usage  # noqa: PLC0415 - only this command needs it

            return backup_usage(cluster, run)
        hosts = [inventory.hosts[member.name] for member in read_members(cluster, run)]
        with isolated(nr, hosts, dry_run=run.dry_run) as limited:
            return run_cluster(limited, cluster, run)
    except NornirEtcdError as error:
        report = unfinished(cluster, str(error))
        return report.model_copy(update={"members": []}) if counts_backup(run) else report
    except Exception as error:  # a bug must not prevent the reports of the other clusters
        logger.exception("cluster %s", cluster.name)
        return unfinished(cluster, f"{cluster.name}: internal error: {type(error).__name__}: {error}; see the log")


def unfinished(cluster: Cluster, reason: str, outcome: Outcome = Outcome.FAILED) -> ClusterReport:
    """Return the report of a cluster about which nothing is known."""
    members = member_reports(cluster, None, changed=(), now=datetime.now(tz=timezone.utc), error=NOT_ASKED)
    return ClusterReport(name=cluster.name, outcome=outcome, members=members, error=reason)


def counts_backup(run: Run) -> bool:
    """Whether the run only counts what fills a backup."""
    return run.options.usage and run.options.source.backup is not None


def read_members(cluster: Cluster, run: Run) -> tuple[Member, ...]:
    """Return the members whose hosts the run reads. Hosts that leave the cluster matter only if membership does."""
    if counts_backup(run):
        return ()
    return cluster.hosts if run.runbook.unlisted else cluster.members


def run_cluster(nr: Nornir, cluster: Cluster, run: Run) -> ClusterReport:
    """Run one cluster and return its report.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster as defined in the inventory.
        run: the data that all clusters of the run share.

    Raises:
        NornirEtcdError: the cluster could not be processed at all.
    """
    if run.runbook.changes:
        from nornir_etcd.run.changes import change  # noqa: PLC0415 - 50 modules that verify does without

        progress = change(nr, cluster, run)
    else:
        ages = reading(cluster, run.stores) if backups.check in run.runbook.checks and cluster.declared else None
        look = look_at(nr, cluster, run, deep=run.runbook.deep)
        progress = Progress(replace(look, backups=ages and ages()))
    if progress.look.backups is None and backups.has_no_data(progress.look.state):  # the advice depends on them
        progress = replace(progress, look=replace(progress.look, backups=reading(cluster, run.stores, needed=True)()))
    hosts = progress.look.observation.hosts
    run.refused.update({name: host.refusal for name, host in hosts.items() if host.refusal})
    report = cluster_report(progress, [] if run.dry_run and run.runbook.changes else final_findings(progress.look))
    if progress.harm and not report.exit_code:  # whichever checks the runbook has, and whatever is waived
        error = f"{cluster.name}: worse off than before this run: {progress.harm}; see `nornir-etcd verify`"
        report = report.model_copy(update={"outcome": Outcome.FAILED, "error": error})
    return _with_usage(report, progress.look) if run.options.usage and not run.runbook.changes else report


def _with_usage(report: ClusterReport, look: Look) -> ClusterReport:
    """Return the report with what fills the database, or with the reason why that is unknown."""
    from nornir_etcd.run.usage import live_usage  # noqa: PLC0415 - most runs count nothing

    try:
        return report.model_copy(update={"usage": live_usage(look)})
    except NornirEtcdError as error:
        return report.model_copy(update={"outcome": Outcome.FAILED, "error": str(error)})


def final_findings(look: Look) -> list[Finding]:
    """Return the findings of the runbook's checks."""
    findings = [finding for check in look.run.runbook.checks for finding in check(look.evidence)]
    look.announce("verified")
    return findings


def cluster_report(progress: Progress, findings: list[Finding]) -> ClusterReport:
    """Return the cluster's report.

    Args:
        progress: the run's progress.
        findings: the findings of the final checks.
    """
    look = progress.look
    now = datetime.now(tz=timezone.utc)
    cluster = look.cluster
    observation = look.observation
    selected = _selected_findings(look, [*progress.preflight, *findings], now)
    shows = look.run.selection.shows
    return ClusterReport(
        name=cluster.name,
        outcome=_outcome(progress),
        authority=authority_report(cluster, look.content, observation),
        certificates=controller_certificates(store_of(cluster).controller_files(look.content))
        if cluster.declared
        else [],
        members=member_reports(cluster, observation, changed=progress.applied.changed, now=now),
        plan=progress.applied.steps,
        refusals=list(progress.plan.refusals),
        notes=[_without_reasons(note, observation) for note in _notes(progress)],
        findings=[finding for finding in selected if shows(finding)],
        hidden=[finding for finding in selected if not shows(finding)],
        backup=progress.applied.backup or backup_report(look.backups),
        mesh=mesh(cluster, observation) if cluster.declared else [],  # the peer ports of endpoints are unknown
    )


def _selected_findings(look: Look, findings: list[Finding], now: datetime) -> list[Finding]:
    """Return the findings to report, with their causes and waivers. A split cluster is always reported."""
    selection = look.run.selection
    cluster = look.cluster

    def shipped_checks(
        evidence: ClusterFacts,
    ) -> list[Finding]:  # the checks of users may do more than read the evidence
        every = (finding for check in SUBJECTS[:-1] for finding in check(evidence) if not selection.skips(finding.code))
        return [finding for finding in every if look.run.options.ssh or finding.code != "host.unreachable"]

    if not any(finding.code == SPLIT for finding in findings):
        splits = consensus.clusters(look.evidence)
        findings = [*findings, *(finding for finding in splits if finding.severity is Severity.CRITICAL)]
    findings = [finding for finding in findings if selection.selects(finding.code)]
    if any(finding.severity in RANKS for finding in findings):
        findings = explained(findings, look.evidence, (*KINDS, *plugins.check.kinds), shipped_checks)
    if look.backups is not None:
        findings = backups.advising_restore(findings, look.evidence)
    expired = (finding for finding in waivers.expired_waivers(cluster, now.date()) if selection.selects(finding.code))
    findings = [*waivers.waive(findings, cluster, now.date()), *expired]
    # A cause that was not selected is only shown with what it explains.
    explained_by = [finding.cause for finding in findings if finding.cause and not finding.waiver]
    causes = {(cause.code, cause.subject) for cause in explained_by}
    return [
        with_onset(without_refused_advice(finding, look.state), look.state)
        for finding in findings
        if selection.selects(finding.code) or (finding.code, finding.subject) in causes
    ]


def _without_reasons(note: str, observation: ClusterObservation) -> str:
    """Return a note without the reasons why hosts were unreachable, which a finding shows."""
    for name, host in observation.hosts.items():
        if host.error is not None:
            note = note.replace(host.error.reason, f"{name} was not reached")
    return note


def _notes(progress: Progress) -> Iterator[str]:
    """Yield other information for the operator about the cluster and this run."""
    look = progress.look
    run = progress.look.run
    yield from look.notes
    yield from progress.notes
    version = look.cluster.members[0].settings.etcd_version if look.desired.names_version else None
    in_inventory = look.nr.inventory.hosts[look.cluster.members[0].name].get("etcd_version")
    differs = in_inventory != version if in_inventory else look.cluster.managed  # others' clusters keep their release
    if version and differs and set(running_releases(look.state).values()) == {parse_version(version)}:
        yield f"set etcd_version to {version} in the inventory as well: all commands use it"
    yield from progress.plan.notes
    for lines in run.runbook.notes:
        yield from lines(look.state)
    if backup := backup_report(look.backups):
        yield backup_line(backup, datetime.now(tz=timezone.utc))
    yield from connection_notes(look.observation)
    if run.runbook.checks and (left_out := run.selection.left_out):
        yield f"not checked without access to the hosts ({argument('ssh', '=False')}): {', '.join(left_out)}"


def _outcome(progress: Progress) -> Outcome:
    run = progress.look.run
    plan = progress.plan
    applied = progress.applied
    if applied.failed or (plan.refusals and applied.steps):
        return Outcome.FAILED
    if plan.refusals:
        return Outcome.REFUSED
    if not run.runbook.changes:
        return Outcome.CHECKED
    if all(step.status is StepStatus.SKIPPED for step in applied.steps):  # also if there are none
        return Outcome.UNCHANGED
    if only_rehearsed(applied.steps):
        return Outcome.CHECKED
    return Outcome.PLANNED if run.dry_run else Outcome.CHANGED

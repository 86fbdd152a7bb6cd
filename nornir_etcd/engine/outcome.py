"""Checks a cluster at the end of a run, and makes its report."""

from collections.abc import Generator, Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from nornir_etcd.apply.stops import Stop, run_to_end
from nornir_etcd.checks import KINDS, SUBJECTS, VERIFY_KINDS, cis, plugins, restarting, waivers
from nornir_etcd.checks.absence import with_absence
from nornir_etcd.checks.advice import with_quorum_advice
from nornir_etcd.checks.causes import RANKS, with_causes
from nornir_etcd.checks.data import backups
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.members import consensus
from nornir_etcd.checks.onset import with_onset, with_runs_before
from nornir_etcd.checks.restarting import with_restarts
from nornir_etcd.checks.security import without_security
from nornir_etcd.checks.unchecked import left_out_findings, unchecked_findings
from nornir_etcd.checks.unfinished import with_unfinished
from nornir_etcd.engine.absence import read_absence
from nornir_etcd.engine.backup_ages import backup_lines, backup_report, start_reading_backups
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.consequences import with_advice_to_pull
from nornir_etcd.engine.options import confirming_option
from nornir_etcd.engine.situation import ClusterProgress, Situation
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import argument
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.running import RunningChange
from nornir_etcd.observe.history import observe_history
from nornir_etcd.observe.running import observe_running_change
from nornir_etcd.plan.data.exchange import UnmovedHosts
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.deployment.releases import running_releases
from nornir_etcd.plan.desired import Renewal
from nornir_etcd.plan.members.absence import refusals_for_absence
from nornir_etcd.plan.members.retired_data import retired_data_notes
from nornir_etcd.report.authority import authority_report
from nornir_etcd.report.members import connection_notes, controller_certificates, member_reports
from nornir_etcd.report.mesh import mesh
from nornir_etcd.report.model import ClusterReport, Finding, Outcome, Severity, StepStatus
from nornir_etcd.report.problems import SPLIT_CODE
from nornir_etcd.report.refusal import refusal_fields
from nornir_etcd.report.summary import rehearsal_only_count, unreached
from nornir_etcd.signers.store import store_of

# Only a copy without the CA's key needs the planners that this imports.
lazy from nornir_etcd.engine.key_advice import findings_with_key_advice


def cluster_report(command: Command, progress: ClusterProgress) -> ClusterReport:
    """Run the command's final checks, and return the cluster's report."""
    return run_to_end(check_and_report(command, progress))


def check_and_report(command: Command, progress: ClusterProgress) -> Generator[Stop, bool | None, ClusterReport]:
    """Like `cluster_report`, but yield before each topic's checks."""
    if progress.is_unsupported:
        command = command._replace(checks=(), notes=())
    progress = replace(progress, situation=_read_backups_if_empty(progress.situation))
    absence = read_absence(progress.situation.state, progress.situation.backups)
    if absence:
        command = command._replace(notes=())  # These describe the members and their clients.
        refusals = refusals_for_absence(progress.plan.refusals, absence, progress.situation.cluster.name)
        progress = replace(progress, plan=progress.plan._replace(refusals=refusals))
    is_only_planned = progress.situation.run.dry_run and command.plans is not None
    findings = [] if is_only_planned else (yield from _final_findings(command, progress.situation))
    situation = progress.situation
    now = datetime.now(tz=UTC)
    cluster = situation.cluster
    observation = situation.observation
    situation.run.refused.update({name: host.refusal for name, host in observation.hosts.items() if host.refusal})
    running = _read_running_change(command, situation, findings)
    selected = _selected_findings(situation, [*progress.preflight, *findings], absence, running, now)
    selected = with_advice_to_pull(selected, situation)
    selected, suspects = _with_runs_before(selected, situation) if command.plans is None else (selected, [])
    if not command.checks:
        # A report with a passed check is shown as a verification, so its first line would be the members' health.
        selected = [finding for finding in selected if not waivers.confirms_validity(finding)]
    shows = situation.run.selection.shows
    report = ClusterReport(
        name=cluster.name,
        outcome=_outcome(command, progress),
        authority=authority_report(cluster, situation.content, observation),
        certificates=controller_certificates(store_of(cluster).controller_files(situation.content))
        if cluster.declared and not situation.content.is_borrowed
        else [],
        members=member_reports(cluster, observation, changed=progress.applied.changed, now=now),
        plan=progress.applied.steps,
        **refusal_fields(progress.plan.refusals, cluster.name),
        notes=[*suspects, *_notes(command, progress)],
        findings=[finding for finding in selected if shows(finding)],
        hidden=[finding for finding in selected if not shows(finding)],
        backup=progress.applied.backup or backup_report(situation.backups),
        restored_backup=_restored_backup(situation),
        # Without an inventory, the peer ports are unknown.
        mesh=mesh(cluster, observation) if cluster.declared else [],
        setbacks=list(progress.incidents),
        confirmations=_confirmations(progress) if is_only_planned else [],
        controls=cis.controls(situation.run.selection.controls, selected),
    )
    report = report.model_copy(update={"renewal_due_at": _renewal_due_at(report, situation, now)})
    report = with_harm(report, progress.harm)
    return command.adds_to_report(report, situation) if command.adds_to_report else report


def _confirmations(progress: ClusterProgress) -> list[str]:
    """Return the options with which the real run gets the confirmations that a dry run does not ask for."""
    return list(dict.fromkeys(map(confirming_option, progress.plan.consents if progress.plan.steps else ())))


def _restored_backup(situation: Situation) -> str:
    restoration = situation.desired.find(Restoration)
    return restoration.manifest.backup.id if restoration and restoration.manifest else ""


def _renewal_due_at(report: ClusterReport, situation: Situation, now: datetime) -> datetime | None:
    """Return when the next certificate becomes due for renewal.

    The result is None if the command is not a renewal, a member was not reached, or a certificate is already due.
    """
    renewal = situation.desired.find(Renewal)
    ends = [certificate.not_after for _, certificate in report.owned if not certificate.is_ca]
    if renewal is None or not ends or any(map(unreached, report.members)):
        return None
    days = max(renewal.days(member.settings) for member in situation.cluster.members)
    return min(ends) - timedelta(days=days) if days < (min(ends) - now).days else None


def with_harm(report: ClusterReport, harm: str) -> ClusterReport:
    """Mark a successful report as failed if the run has degraded the cluster, regardless of checks and waivers."""
    if not harm or without_security(report).exit_code:
        return report
    error = f"{report.name}: worse off than before this run: {harm}; see `nornir-etcd verify`"
    return report.model_copy(update={"outcome": Outcome.FAILED, "error": error})


def _read_backups_if_empty(situation: Situation) -> Situation:
    """Read the backups if the cluster has no data, because the remedy then depends on whether a backup exists."""
    if situation.backups is None and backups.has_no_data(situation.state):
        return replace(situation, backups=start_reading_backups(situation.cluster, situation.run.stores, needed=True)())
    return situation


def _final_findings(command: Command, situation: Situation) -> Generator[Stop, bool | None, list[Finding]]:
    kinds = [kind for check in command.checks for kind in check.kinds]
    # The facts for the other checks were not read.
    unselected = frozenset(kind.code for kind in kinds if not situation.run.selection.selects(kind.code))
    evidence = replace(situation.evidence, left_out=unselected) if unselected else situation.evidence
    findings: list[Finding] = []
    for index, check in enumerate(command.checks):
        is_left_out = yield Stop(command.checks[index:])
        findings += () if is_left_out else check(evidence)
    if situation.run.selection.check:
        findings += unchecked_findings(findings, kinds, evidence)
    situation.announce("verified")
    return findings


def _read_running_change(command: Command, situation: Situation, findings: list[Finding]) -> RunningChange | None:
    """Read which members another run is restarting, if a verification has found problems that this may explain."""
    is_verification = command.plans is None and restarting.check in command.checks
    if is_verification and any(map(restarting.may_explain, findings)):
        return observe_running_change(situation.nr, situation.state, situation.observation.began_at)
    return None


def _with_runs_before(findings: list[Finding], situation: Situation) -> tuple[list[Finding], list[str]]:
    """Name the runs right before which faults have begun. The history is only read if it is known when one has."""
    if not any(finding.since for finding in findings):
        return findings, []
    readable = [name for name, host in situation.observation.hosts.items() if host.error is None]
    return with_runs_before(findings, observe_history(situation.nr, situation.cluster, readable)[0])


def _selected_findings(
    situation: Situation, findings: list[Finding], absence: Fault | None, running: RunningChange | None, now: datetime
) -> list[Finding]:
    """Return the findings to report, with their causes and waivers. A split cluster is always reported."""
    selection = situation.run.selection
    cluster = situation.cluster

    def shipped_checks(evidence: ClusterFacts) -> list[Finding]:
        """Run only the built-in checks, because users' checks may have side effects."""
        results = [finding for check in SUBJECTS[:-1] for finding in check(evidence)]
        if selection.check:
            results += unchecked_findings(results, VERIFY_KINDS, evidence)
        results = [finding for finding in results if not selection.skips(finding.code)]
        return [finding for finding in results if situation.run.options.ssh or finding.code != "host.unreachable"]

    if not any(finding.code == SPLIT_CODE for finding in findings):
        splits = consensus.clusters(situation.evidence)
        findings = [*findings, *(finding for finding in splits if finding.severity is Severity.CRITICAL)]
    findings = [finding for finding in findings if selection.selects(finding.code)]
    kinds = (*KINDS, *plugins.check.kinds)
    if any(finding.severity in RANKS for finding in findings):
        findings = with_causes(findings, situation.evidence, kinds, shipped_checks)
    findings = with_quorum_advice(findings, situation.state)
    if situation.backups is not None:
        findings = backups.with_restore_advice(findings, situation.evidence)
    if absence:
        findings = with_absence(findings, absence, situation.state)
    findings = with_unfinished(
        with_restarts(findings, replace(situation.evidence, running=running)), situation.evidence
    )
    expired = (finding for finding in waivers.expired_waivers(cluster, now.date()) if selection.selects(finding.code))
    left_out = left_out_findings(findings, kinds, selection, situation.evidence)
    findings = [*waivers.waive(findings, cluster, now.date()), *expired]
    # A finding that was not selected is still shown if it is the cause of another finding.
    explained_by = [finding.cause for finding in findings if finding.cause and not finding.waiver]
    causes = {(cause.code, cause.subject) for cause in explained_by}
    store = situation.content
    if cluster.declared and (store.ca.key is None or store.lacks_newest_key):
        findings = findings_with_key_advice(findings, situation)
    is_changeable = (
        cluster.declared and cluster.has_mutual_tls and all(host.deploy_mode.can_start for host in cluster.hosts)
    )
    if not is_changeable and any(finding.remedy for finding in findings):
        # Most runs of `verify` do without these planners, whose import would add 7 % to their start.
        from nornir_etcd.engine.instructions import findings_with_instructions  # noqa: PLC0415 - see above

        findings = findings_with_instructions(findings, situation)
    findings = [
        with_onset(finding, situation.state)
        for finding in findings
        if selection.selects(finding.code) or (finding.code, finding.subject) in causes
    ]
    return [*findings, *waivers.waive(left_out, cluster, now.date())]


def _notes(command: Command, progress: ClusterProgress) -> Iterator[str]:
    """Yield the notes for the cluster's report."""
    situation = progress.situation
    run = progress.situation.run
    version = situation.cluster.members[0].settings.etcd_version if situation.desired.names_version else None
    in_inventory = situation.nr.inventory.hosts[situation.cluster.members[0].name].get("etcd_version")
    # Without etcd_version in the inventory, a cluster that another tool built keeps the release that it runs.
    differs = str(in_inventory).strip() != version if in_inventory else situation.cluster.managed
    if version and differs and set(running_releases(situation.state).values()) == {parse_version(version)}:
        yield f"set etcd_version to {version} in the inventory as well: all commands use it"
    if (unmoved := situation.desired.find(UnmovedHosts)) and not situation.cluster.is_retiring:
        yield f"the move to etcd_deploy_mode is left to `nornir-etcd deploy` on {', '.join(unmoved.names)}"
    if situation.cluster.is_retiring and command.plans is None:
        yield "all members are absent: `nornir-etcd members apply` retires the cluster"
    if command.checks or situation.cluster.is_retiring:
        yield from retired_data_notes(situation.state)
    yield from situation.notes
    yield from dict.fromkeys(progress.notes)  # Several rounds may have the same step.
    yield from progress.plan.notes
    for lines in command.notes:
        yield from lines(situation.state)
    if command.describes_backups and (backup := backup_report(situation.backups)):
        yield from backup_lines(backup, datetime.now(tz=UTC))
    yield from connection_notes(situation.observation)
    has_findings_instead = run.selection.check and situation.cluster.declared  # See `left_out_findings`.
    if command.checks and not has_findings_instead and (skipped_codes := run.selection.left_out):
        yield f"not checked without access to the hosts ({argument('ssh', '=False')}): {', '.join(skipped_codes)}"


def _outcome(command: Command, progress: ClusterProgress) -> Outcome:
    run = progress.situation.run
    plan = progress.plan
    applied = progress.applied
    if applied.failed or (plan.refusals and applied.steps):
        return Outcome.FAILED
    if plan.refusals:
        return Outcome.REFUSED
    if command.plans is None:
        return Outcome.CHECKED
    if all(step.status is StepStatus.SKIPPED for step in applied.steps):  # This is also true if there are no steps.
        return Outcome.UNCHANGED
    if rehearsal_only_count(applied.steps):
        return Outcome.CHECKED
    return Outcome.PLANNED if run.dry_run else Outcome.CHANGED

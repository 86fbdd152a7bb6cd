"""Describes `backup create` to the engine."""

from dataclasses import replace

from nornir_etcd.checks.certificates import authorities
from nornir_etcd.checks.data import backups
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.comparison import compare_before_backup
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.engine.situation import ClusterProgress
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.model.unfinished import ALL_WORK
from nornir_etcd.plan.data.backup import BackupOptions, plan_backup
from nornir_etcd.plan.planner import Planner


def backup_command(options: BackupOptions) -> Command:
    """Return the `Command` that describes `backup create` with these arguments."""
    return Command(
        inputs=(options,),
        reads=(compare_before_backup,),
        plans=Planner(
            plan_backup,
            needs=Fact.SPACE | Fact.PEERS,  # They show the incidents during the backup.
            independent_of=ALL_WORK,
            refuses=(),
            needs_hosts=False,
            changes_cluster=False,
        ),
        preflight=Preflight(without_tls=None, checks=()),
        locks=None,  # Concurrent backups are harmless, because the store never overwrites a backup.
        concludes=_with_content_findings,
    )


def _with_content_findings(progress: ClusterProgress) -> ClusterProgress:
    """Check what the new backup lacks. The store is not read for that, because an account may only be able to write."""
    saved = progress.applied.backup
    if saved is None:
        return progress
    facts = replace(progress.situation.evidence, backups=NewestBackups(lacks=tuple(saved.lacks)))
    findings = [finding for finding in backups.check(facts) if finding.code == "backup.complete"]
    if facts.outdated:  # The backup then has the former CAs.
        findings += [finding for finding in authorities.check(facts) if finding.code == "ca.outdated"]
    return replace(progress, preflight=[*progress.preflight, *findings])

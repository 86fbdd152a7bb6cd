"""Describes `backup create` to the engine."""

from nornir_etcd.engine.command import Command
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.model.unfinished import ALL_WORK
from nornir_etcd.plan.data.backup import BackupOptions, plan_backup
from nornir_etcd.plan.planner import Planner


def backup_command(options: BackupOptions) -> Command:
    """Return the `Command` that describes `backup create` with these arguments."""
    return Command(
        inputs=(options,),
        deep="never",
        plans=Planner(plan_backup, independent_of=ALL_WORK, refuses=(), needs_hosts=False),
        preflight=Preflight(without_tls=None, checks=()),
        locks=None,  # Concurrent backups are harmless, because the store never overwrites a backup.
    )

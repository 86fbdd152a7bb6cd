"""`backup create`: save the data of clusters."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    DryRun,
    EventListener,
    Hosts,
    OnExecutor,
    Option,
    Overrides,
    Results,
    Ssh,
)
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
def backup(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    ssh: Ssh = True,
    accept_new_line: Annotated[
        bool, Option("Accept that the cluster's data does not continue its earlier backups. They then expire as usual.")
    ] = False,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Command":
    """Save a backup of each cluster. Changes nothing on the hosts.

    Streams a follower's database to the store (etcd_backup_store). Works with every cluster that has a quorum, even if
    another tool manages it. An encrypted backup (etcd_backup_recipients) also has what a new machine needs: CAs with
    their keys, manifests and the API servers' encryption configuration. Afterwards, old backups are removed
    (etcd_backup_keep_*).
    """
    from nornir_etcd.engine.command import Command
    from nornir_etcd.engine.preflight import Preflight
    from nornir_etcd.plan.data.backup import BackupOptions, plan_backup
    from nornir_etcd.plan.planner import Planner

    return Command(
        "backup create",
        inputs=(BackupOptions(accept_new_line),),
        deep="never",
        plans=Planner(plan_backup, refuses=(), needs_hosts=False),
        preflight=Preflight(without_tls=None, checks=()),
        locks=None,  # two backups at once are harmless: the store never replaces one by another
    )

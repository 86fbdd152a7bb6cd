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
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("backup create")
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
) -> "Report":
    """Save a backup of each cluster. Changes nothing on the hosts.

    Streams a follower's database to the store (etcd_backup_store). Works with every cluster that has a quorum, even if
    another tool manages it. The backup also has what the data needs, always encrypted: the CAs with their keys, the
    manifests, sa.key and the API servers' encryption configuration. With etcd_backup_recipients, the database is
    encrypted too. Afterwards, old backups are removed (etcd_backup_keep_*).
    """
    return run(backup, locals())

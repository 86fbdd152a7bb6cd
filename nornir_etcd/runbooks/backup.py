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
    runbook,
)

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def backup(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    ssh: Ssh = True,
    accept_new_line: Annotated[
        bool, Option("Accept that the cluster does not continue its earlier backups. They then expire as usual.")
    ] = False,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Save a backup of each cluster in its store (etcd_backup_store). Changes nothing on the hosts.

    A follower sends its database, which goes to the store as it arrives. Works with every cluster that has a quorum,
    also if another tool manages it. An encrypted backup (etcd_backup_recipients) also has what a new machine needs: CAs
    with their keys, manifests and the API servers' encryption configuration. Afterwards, old backups are removed
    (etcd_backup_keep_...).
    """
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Options, Runbook

    create = Runbook("backup create", frozenset({"backup"}), checks=(), deep=False)
    options = Options(hosts, overrides, dry_run, events, ssh=ssh, accept_new_line=accept_new_line)
    return run_clusters(create, nr, options, Fleet(executor, results))

"""`restore`: replace the data of a cluster with a backup."""

from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import Confirm, DryRun, EventListener, Hosts, Option, Overrides, runbook

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def restore(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    backup: Annotated[
        str | None,
        Option("Restore this backup: its ID, or newest. Defaults to the newest one of an unbroken line.", "ID"),
    ] = None,
    file: Annotated[
        str | Path | None,
        Option(
            "Restore a snapshot or a copy of member/snap/db: plain, compressed, or in an archive or folder.",
            "FILE",
            kind=Path | None,
        ),
    ] = None,
    from_cluster: Annotated[str | None, Option("Restore a backup of another cluster.", "CLUSTER", "--from")] = None,
    confirm: Confirm = None,
    events: EventListener = None,
) -> "Report":
    """Replace all data of a cluster with a backup. All later writes are lost.

    Verifies the backup and restores it beside the present data on every host. Then stops the API servers and all
    members, exchanges the data, starts the members and compares them with the backup before the API servers start
    again. The present data is kept. If the restore fails, it is put back. Also works on new hosts. To continue an
    interrupted restore, run the same command again. A restore always covers all members of a cluster, even with
    --hosts.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.runbook import Confirmations, Options, RestoreSource, Runbook

    with ExitStack() as opened:
        source = RestoreSource(backup, file, from_cluster, opened)
        options = Options(
            hosts, overrides, dry_run, events, confirmations=Confirmations(confirm=confirm), source=source
        )
        return run_clusters(Runbook("restore", frozenset({"data"}), SUBJECTS), nr, options)

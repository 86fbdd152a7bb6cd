"""`restore`: replace the data of a cluster with a backup."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    AcceptRevert,
    Confirm,
    DryRun,
    EventListener,
    Hosts,
    Option,
    Overrides,
    ReviewedPlan,
)
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("restore")
def restore(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_revert: AcceptRevert = False,
    backup: Annotated[
        str | None,
        Option(
            "ID of the backup, or newest. Default: the newest, if it continues the earlier backups.",
            "ID",
        ),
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
    abort: Annotated[bool, Option("Call off an unfinished restore: start the old members on their old data.")] = False,
    accept_loss: Annotated[
        bool, Option("Restore even if a part of the data would be missing or unusable, such as Secrets without a key.")
    ] = False,
    accept_new_ca: Annotated[
        bool, Option("Restore with another CA if the cluster's is in no backup. Its clients need new certificates.")
    ] = False,
    confirm: Confirm = None,
    events: EventListener = None,
) -> "Report":
    """Replace all data of a cluster with a backup. All later writes are lost.

    Verifies the backup and restores it beside the current data on every host. Then stops the API servers and all
    members, exchanges the data, starts the members and compares them with the backup before the API servers start
    again. The current data is kept. If the restore fails before a client has written, it is put back. Also works on new
    hosts. A restore always covers all members of a cluster, even with --hosts.

    If the control plane was built again, its API servers get the keys from the backup that they lack, and the workspace
    gets the new CA of etcd. No CA or key on a host is replaced. Keys that the backup lacks come from another backup of
    the cluster.

    An unfinished restore is continued, unless you name other data. --abort calls it off, until the restored members
    have started.
    """
    return run(restore, locals())

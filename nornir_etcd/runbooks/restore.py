"""`restore`: replace the data of a cluster with a backup."""

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import Confirm, DryRun, EventListener, Hosts, Option, Overrides
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
def restore(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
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
    confirm: Confirm = None,
    events: EventListener = None,
) -> "Command":
    """Replace all data of a cluster with a backup. All later writes are lost.

    Verifies the backup and restores it beside the current data on every host. Then stops the API servers and all
    members, exchanges the data, starts the members and compares them with the backup before the API servers start
    again. The current data is kept. If the restore fails, it is put back. Also works on new hosts. To continue an
    interrupted restore, run the same command again. A restore always covers all members of a cluster, even with
    --hosts.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.engine.preflight import Preflight
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.access import access_refusal
    from nornir_etcd.plan.data.restore import plan_restore
    from nornir_etcd.plan.instructions.data import restore_data
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.runbooks.commands.restore import RestoreSource, data_to_restore, run_restore

    return Command(
        "restore",
        inputs=(RestoreSource(backup, file, from_cluster),),
        reads=(data_to_restore,),
        plans=Planner(
            refuses=(guards.unknown_start, guards.only_endpoints, guards.differing_lists),
            decides=plan_restore,
            covers_cluster=True,
        ),
        preflight=Preflight(
            without_tls="with a backup that can be read, it prints the steps for you to take",
            access=partial(access_refusal, replaces_data=True),
        ),
        locks=Locks(etcd=None, respects_hold=False),  # it stops etcd
        checks=SUBJECTS,
        sequence=run_restore,
        instead=restore_data,
    )

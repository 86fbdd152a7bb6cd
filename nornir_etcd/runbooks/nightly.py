"""`nightly`: all regular work in one run, for a timer."""

import sys
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import DryRun, EventListener, Hosts, OnExecutor, Option, Overrides, Results
from nornir_etcd.runbooks.backup import backup
from nornir_etcd.runbooks.calling import command, described
from nornir_etcd.runbooks.certs_renew import certs_renew
from nornir_etcd.runbooks.maintain import AcceptPause, AcceptRestart, maintain

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
def nightly(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    without: Annotated[
        str | Sequence[str] | None,
        Option("Leave out backup, prove, maintain, renew or verify. Repeatable.", "PART", kind=list[str] | None),
    ] = None,
    accept_downtime: AcceptPause = False,
    accept_restart: AcceptRestart = False,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Command":
    """Run all routine work in one job, for a timer.

    Saves a backup, proves it with a test restore, maintains the database, renews certificates and verifies the cluster,
    with one report. A cluster that has problems, or whose backup has failed, is not changed, except to repair a full
    database and to renew certificates that are about to expire. A failure in one cluster does not stop the others.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.runbooks.commands.nightly import Night, parts_without, run_night

    parts = parts_without(without or ())
    night = Night(
        parts,
        backup=described(backup, nr),
        maintain=described(maintain, nr, accept_restart=accept_restart)._replace(checks=()),
        renew=described(certs_renew, nr)._replace(name="nightly", checks=()),
    )
    return Command(
        "nightly",
        implies={"max_failures": sys.maxsize},
        surveys=night.maintain.surveys if "maintain" in parts else None,
        locks=Locks() if "maintain" in parts or "renew" in parts else None,
        checks=SUBJECTS,
        sequence=partial(run_night, night),
    )

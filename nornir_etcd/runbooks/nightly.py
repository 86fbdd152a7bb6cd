"""`nightly`: all regular work in one run, for a timer."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.argument_values import parse_words
from nornir_etcd.runbooks.arguments import (
    SCHEDULER_OPTIONS,
    DryRun,
    EventListener,
    Hosts,
    OnExecutor,
    Option,
    Overrides,
    Results,
)
from nornir_etcd.runbooks.calling import builtin_command, run
from nornir_etcd.runbooks.maintain import AcceptPause, AcceptRestart

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("nightly", extra_options=SCHEDULER_OPTIONS)
def nightly(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    without: Annotated[
        str | Sequence[str] | None,
        Option(
            "Leave out backup, prove, maintain, renew or verify. Repeatable.",
            "PART",
            kind=list[str] | None,
            read=parse_words,
        ),
    ] = None,
    accept_downtime: AcceptPause = False,
    accept_restart: AcceptRestart = False,
    builtin: Annotated[bool, Option("Renew and maintain without your files in runbooks/.")] = False,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Run all routine work in one job, for a timer.

    Saves a backup, checks it with a test restore, maintains the database, renews certificates and verifies the cluster,
    with one report. A cluster that has problems, or whose backup has failed, is not changed, except to repair a full
    database and to renew certificates that are about to expire. A failure in one cluster does not stop the others.
    """
    return run(nightly, locals())

"""`certs`: issue certificates and install them."""

from typing import TYPE_CHECKING

from nornir_etcd.engine.options import FleetOptions, RunOptions
from nornir_etcd.runbooks.arguments import (
    Batch,
    Canary,
    DryRun,
    EventListener,
    Hosts,
    MaxFailures,
    OnExecutor,
    Overrides,
    Results,
)
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command
def certs(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Issue, show and renew certificates, or replace the CA.

    Without a subcommand, issues the certificates that are missing or whose names have changed, and installs them on the
    hosts. It also replaces those that are due, but for expired or expiring certificates use `certs renew`. No member is
    restarted.
    """
    from nornir_etcd.runbooks.commands.certs import certs_command  # noqa: PLC0415 - loads Nornir

    command = certs_command()
    options = RunOptions(
        hosts=hosts,
        overrides=overrides,
        dry_run=dry_run,
        events=events,
        fleet=FleetOptions(canary=canary, batch=batch, max_failures=max_failures, executor=executor, results=results),
    )
    return run(command, nr, options)

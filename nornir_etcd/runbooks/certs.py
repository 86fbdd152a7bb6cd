"""`certs`: issue certificates and install them."""

from typing import TYPE_CHECKING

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


@builtin_command("certs")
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
    return run(certs, locals())

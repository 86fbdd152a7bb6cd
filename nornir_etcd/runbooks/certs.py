"""`certs`: issue certificates and install them."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import (
    AcceptRevert,
    Batch,
    Builtin,
    Canary,
    DryRun,
    EventListener,
    Hosts,
    MaxFailures,
    OnExecutor,
    Overrides,
    Results,
    ReviewedPlan,
)
from nornir_etcd.runbooks.calling import builtin_command, run
from nornir_etcd.runbooks.certificate_options import Ask, Repair

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("certs", files={"certs.py": "certs"})
def certs(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_revert: AcceptRevert = False,
    repair: Repair = False,
    ask: Ask = None,
    builtin: Builtin = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Issue, show and renew certificates, or replace the CA.

    Without a subcommand, issues the certificates that are missing, due or flawed, and installs them on the hosts. A
    flaw is a key that does not fit, another CA, or a missing name or usage. No member is restarted, unless its CA has
    expired: that CA is signed again after a confirmation.
    """
    return run(certs, locals())

"""`certs renew`: renew certificates that have expired or expire soon."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.argument_values import parse_days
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
    Option,
    Overrides,
    Results,
    ReviewedPlan,
)
from nornir_etcd.runbooks.calling import builtin_command, run
from nornir_etcd.runbooks.certificate_options import Ask, Repair

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("certs renew", files={"certs_renew.py": "certs_renew", "certs.py": "certs"})
def certs_renew(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_revert: AcceptRevert = False,
    within: Annotated[
        int | str | None,
        Option(
            "Renew what expires within this time, such as 30 (days) or 4w. Defaults to etcd_renew_days.",
            "DAYS",
            kind=str | None,
            read=parse_days,
        ),
    ] = None,
    force: Annotated[bool, Option("Also renew certificates that are not due.")] = False,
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
    """Renew certificates that have expired or expire soon.

    Checks that each port serves the new certificate. No member is restarted: etcd reads its certificate at every TLS
    handshake (https://etcd.io/docs/v3.5/op-guide/security/). If the cluster is running, certificates are replaced one
    member at a time.
    """
    return run(certs_renew, locals())

"""`certs renew`: renew certificates early."""

from typing import TYPE_CHECKING, Annotated, cast

from nornir_etcd.runbooks.arguments import (
    Batch,
    Canary,
    DryRun,
    EventListener,
    Hosts,
    MaxFailures,
    OnExecutor,
    Option,
    Overrides,
    Results,
    runbook,
)

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def certs_renew(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    within: Annotated[
        int | str | None,
        Option(
            "Renew what expires within this time, such as 30 or 4w. Defaults to etcd_renew_days.",
            "DAYS",
            kind=str | None,
        ),
    ] = None,
    force: Annotated[bool, Option("Renew certificates that are not due.")] = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Renew certificates early and check that each port serves the new one. No member is restarted.

    etcd reads its certificate at every TLS handshake (https://etcd.io/docs/v3.5/op-guide/security/), so a member serves
    the new one at once. If the cluster is running, certificates are replaced one member at a time.
    """
    from nornir_etcd.checks.certificates import authorities, served
    from nornir_etcd.plan.desired import Renewal
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Options, Runbook

    renew = Runbook("certs renew", frozenset({"certificates"}), (served.check, authorities.check), deep=False)
    fleet = Fleet(executor, results, canary, batch, max_failures)
    renewal = Renewal(cast("int | None", within), force)  # `runbook` has read the days
    return run_clusters(renew, nr, Options(hosts, overrides, dry_run, events, renewal=renewal), fleet)

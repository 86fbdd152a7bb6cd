"""`apiservers`: give the API servers all members."""

from typing import TYPE_CHECKING, Annotated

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
def apiservers(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    update_kubeadm_config: Annotated[
        bool, Option("Also write the members into kubeadm's configuration, so that `kubeadm upgrade` keeps them.")
    ] = False,
    accept_downtime: Annotated[
        bool, Option("Restart an API server although no other one is known to be ready.")
    ] = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Give the API servers all members as endpoints.

    They then keep answering while a member restarts. Each API server on the members' hosts gets its own host's member
    first, then the others. They restart one at a time, the next only when the last is ready. One that does not start
    gets its previous manifest back. To continue an interrupted run, run the same command again.
    """
    from nornir_etcd.checks.deployment import apiserver
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Options, Runbook

    options = Options(
        hosts,
        overrides,
        dry_run,
        events,
        accept_downtime=accept_downtime,
        all_members=True,
        update_kubeadm_config=update_kubeadm_config,
    )
    fleet = Fleet(executor, results, canary, batch, max_failures)
    return run_clusters(
        Runbook("apiservers", frozenset({"apiservers"}), (apiserver.check,), deep=False), nr, options, fleet
    )

"""`apiservers`: point the Kubernetes API servers at all etcd members."""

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
    ReviewedPlan,
)
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("apiservers")
def apiservers(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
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
    """Point the Kubernetes API servers at all etcd members.

    They then keep answering while a member restarts. Each API server on the members' hosts gets its own host's member
    first, then the others. They restart one at a time, each after the previous one is ready. One that does not start
    gets its previous manifest back. To continue an interrupted run, run the same command again.
    """
    return run(apiservers, locals())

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
)
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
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
) -> "Command":
    """Point the Kubernetes API servers at all etcd members.

    They then keep answering while a member restarts. Each API server on the members' hosts gets its own host's member
    first, then the others. They restart one at a time, each after the previous one is ready. One that does not start
    gets its previous manifest back. To continue an interrupted run, run the same command again.
    """
    from nornir_etcd.checks.deployment import apiserver
    from nornir_etcd.engine.command import Command
    from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
    from nornir_etcd.plan.apiserver.planner import KubeadmConfig, plan_apiservers, with_kubeadm_servers
    from nornir_etcd.plan.data.backup import backed_up
    from nornir_etcd.plan.instructions.deployment import change_apiservers
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.runbooks.commands.other_tools import backups_of_others, kubeadm_servers

    return Command(
        "apiservers",
        inputs=(EndpointOptions(all_members=True), KubeadmConfig(gets_servers=update_kubeadm_config)),
        deep="never",
        reads=(backups_of_others, kubeadm_servers),
        plans=Planner(plan_apiservers, completes=(with_kubeadm_servers, backed_up)),
        checks=(apiserver.check,),
        instead=change_apiservers,
    )

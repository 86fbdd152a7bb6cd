"""`deploy`: create clusters, and change what differs from the inventory."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    AcceptDowntime,
    AcceptNoMargin,
    Batch,
    Canary,
    DryRun,
    EventListener,
    Hosts,
    MaxFailures,
    Offer,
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
def deploy(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    accept_downtime: AcceptDowntime = False,
    accept_no_margin: AcceptNoMargin = False,
    accept_empty: Annotated[bool, Option("Start an empty cluster although it has backups.")] = False,
    ask: Annotated[
        Callable[[str], bool] | None,
        Option("", python="Called with a question before an empty cluster starts that has backups. True confirms."),
    ] = None,
    update_kubeadm_config: Annotated[
        bool, Option("Also write etcd_metrics_address into kubeadm's configuration, for later joins and upgrades.")
    ] = False,
    offer: Offer = None,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Command":
    """Create or update etcd clusters to match the inventory.

    Creates a cluster on empty hosts; if it has backups, asks first (use `restore` to get their data back). In a running
    cluster, changes only what differs, one member at a time and the leader last, and adds new hosts one by one. Refuses
    to remove or replace members (use `members apply`) and to change the version (use `upgrade`).
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.engine.preflight import Preflight, ready_to_start
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.apiserver.endpoints import apiserver_lines
    from nornir_etcd.plan.apiserver.planner import KubeadmConfig, with_kubeadm_servers
    from nornir_etcd.plan.data.backup import backed_up
    from nornir_etcd.plan.deploy import plan_deploy
    from nornir_etcd.plan.deployment.metrics import with_kubeadm_metrics
    from nornir_etcd.plan.instructions.deployment import change_flags
    from nornir_etcd.plan.planner import MANY_ROUNDS, Planner
    from nornir_etcd.runbooks.commands.apiservers import offer_all_members
    from nornir_etcd.runbooks.commands.other_tools import backups_of_others, kubeadm_metrics

    return Command(
        "deploy",
        inputs=(KubeadmConfig(gets_metrics=update_kubeadm_config),),
        reads=(backups_of_others, kubeadm_metrics),
        plans=Planner(
            resumes=guards.interrupted_restart,
            refuses=(guards.uneditable_settings, *guards.UNCLEAR_CLUSTER),
            decides=plan_deploy,
            completes=(guards.beside_other_tools, with_kubeadm_servers, with_kubeadm_metrics, backed_up),
            for_some_hosts="deploy --hosts {}",
            rounds=MANY_ROUNDS,
        ),
        preflight=Preflight(checks=(ready_to_start,)),
        asks=(offer_all_members,),
        locks=Locks(),
        checks=SUBJECTS,
        notes=(apiserver_lines,),
        instead=change_flags,
    )

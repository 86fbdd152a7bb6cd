"""`deploy`: create clusters, and change what differs from the inventory."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    AcceptDowntime,
    AcceptNoMargin,
    AcceptRevert,
    Batch,
    Builtin,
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
    ReviewedPlan,
)
from nornir_etcd.runbooks.calling import builtin_command, run
from nornir_etcd.runbooks.membership_options import UpdateApiserver

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("deploy", files={"deploy.py": "deploy"})
def deploy(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_downtime: AcceptDowntime = False,
    accept_no_margin: AcceptNoMargin = False,
    accept_revert: AcceptRevert = False,
    accept_empty: Annotated[bool, Option("Start an empty cluster although it has backups or retired data.")] = False,
    ask: Annotated[
        Callable[[str], bool] | None,
        Option("", python="Called with a question before an empty cluster starts over old data. True confirms."),
    ] = None,
    update_kubeadm_config: Annotated[
        bool, Option("Add etcd_metrics_address to kubeadm's configuration. An address that it has is always updated.")
    ] = False,
    update_apiserver: UpdateApiserver = None,
    offer: Offer = None,
    builtin: Builtin = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Create or update etcd clusters to match the inventory.

    Creates a cluster on empty hosts; if it has backups, asks first (use `restore` to get their data back). In a running
    cluster, changes only what differs, one member at a time and the leader last, and adds new hosts one by one. Refuses
    to remove or replace members (use `members apply`) and to change the version (use `upgrade`).
    """
    return run(deploy, locals())

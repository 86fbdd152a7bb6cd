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
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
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
) -> "Command":
    """Issue, show and renew certificates, or replace the CA.

    Without a subcommand, issues the certificates that are missing or whose names have changed, and installs them on the
    hosts. It also replaces those that are due, but for expired or expiring certificates use `certs renew`. No member is
    restarted.
    """
    from nornir_etcd.checks.certificates import authorities, served
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.engine.preflight import Preflight
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.data.backup import backed_up
    from nornir_etcd.plan.desired import Renewal
    from nornir_etcd.plan.instructions.deployment import replace_certificates
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.plan.renewal import plan_renewal
    from nornir_etcd.runbooks.commands.other_tools import backups_of_others

    return Command(
        "certs",
        inputs=(Renewal(),),
        deep="never",
        reads=(backups_of_others,),
        plans=Planner(
            refuses=(guards.other_files, *guards.UNCLEAR_CLUSTER),
            decides=plan_renewal,
            completes=(backed_up,),
            for_some_hosts="certs renew --hosts {}",
        ),
        preflight=Preflight(access=None),  # certificates need no answer of etcd, and may be the remedy
        locks=Locks(respects_hold=False),
        checks=(served.check, authorities.check),
        instead=replace_certificates,
    )

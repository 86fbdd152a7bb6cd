"""`certs renew`: renew certificates that have expired or expire soon."""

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
)
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
def certs_renew(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    within: Annotated[
        int | str | None,
        Option(
            "Renew what expires within this time, such as 30 (days) or 4w. Defaults to etcd_renew_days.",
            "DAYS",
            kind=str | None,
        ),
    ] = None,
    force: Annotated[bool, Option("Also renew certificates that are not due.")] = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Command":
    """Renew certificates that have expired or expire soon.

    Checks that each port serves the new certificate. No member is restarted: etcd reads its certificate at every TLS
    handshake (https://etcd.io/docs/v3.5/op-guide/security/). If the cluster is running, certificates are replaced one
    member at a time.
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

    days = cast("int | None", within)  # `command` has read them
    same_options = "" if days is None else f" --within {days}"
    same_options += " --force" if force else ""
    return Command(
        "certs renew",
        inputs=(Renewal(days, force),),
        deep="never",
        reads=(backups_of_others,),
        plans=Planner(
            refuses=(guards.other_files, *guards.UNCLEAR_CLUSTER),
            decides=plan_renewal,
            completes=(backed_up,),
            for_some_hosts="certs renew --hosts {}" + same_options,
        ),
        preflight=Preflight(access=None),  # certificates need no answer of etcd, and may be the remedy
        locks=Locks(respects_hold=False),
        checks=(served.check, authorities.check),
        instead=replace_certificates,
    )

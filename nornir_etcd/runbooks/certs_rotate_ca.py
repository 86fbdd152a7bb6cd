"""`certs rotate-ca`: replace etcd's CA."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    AcceptDowntime,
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
def certs_rotate_ca(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    accept_downtime: AcceptDowntime = False,
    clients_trust_new: Annotated[bool, Option("Confirm that all clients trust the new CA.")] = False,
    clients_use_new: Annotated[bool, Option("Confirm that all clients use certificates of the new CA.")] = False,
    force: Annotated[bool, Option("Replace a CA younger than 24 hours.")] = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Command":
    """Replace the CA of etcd in three phases, without losing quorum.

    Phase 1: members trust both CAs (rolling restart). Phase 2: members serve certificates of the new CA. Phase 3:
    members no longer trust the old CA (rolling restart). Before phases 2 and 3 the command may stop and show what
    clients need. Confirm that they have it with --clients-trust-new and --clients-use-new. To continue an interrupted
    rotation, run the same command again. If you pass --hosts, name all members of a cluster.
    """
    from nornir_etcd.checks.certificates import authorities, served
    from nornir_etcd.engine.command import Command
    from nornir_etcd.engine.preflight import Preflight, ready_to_start
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.certificates.ca_rotation import Rotation
    from nornir_etcd.plan.data.backup import backed_up
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.plan.renewal import plan_rotation
    from nornir_etcd.runbooks.commands.other_tools import backups_of_others

    return Command(
        "certs rotate-ca",
        inputs=(Rotation(clients_trust_new, clients_use_new, force),),
        deep="never",
        reads=(backups_of_others,),
        plans=Planner(
            resumes=guards.interrupted_restart,
            refuses=(guards.uneditable_settings, *guards.UNCLEAR_CLUSTER),
            decides=plan_rotation,
            completes=(guards.beside_other_tools, backed_up),
            rounds=12,  # three phases, each with certificates, members and API servers
        ),
        preflight=Preflight(checks=(ready_to_start,)),
        checks=(served.check, authorities.check),
    )

"""`certs rotate-ca`: replace etcd's CA."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    AcceptDowntime,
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

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("certs rotate-ca", files={"certs_rotate_ca.py": "certs_rotate_ca"})
def certs_rotate_ca(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_downtime: AcceptDowntime = False,
    accept_revert: AcceptRevert = False,
    clients_trust_new: Annotated[bool, Option("Confirm that all clients trust the new CA.")] = False,
    clients_use_new: Annotated[bool, Option("Confirm that all clients use certificates of the new CA.")] = False,
    force: Annotated[bool, Option("Replace a CA younger than 24 hours.")] = False,
    accept_new_ca: Annotated[bool, Option("Confirm that the CA's key is lost, and replace the CA without it.")] = False,
    builtin: Builtin = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Replace the CA of etcd in three phases, without losing quorum.

    Phase 1: members trust both CAs (rolling restart). Phase 2: members serve certificates of the new CA. Phase 3:
    members no longer trust the old CA (rolling restart). Before a phase that would lock a client out, the command
    pauses, lists the connected clients and shows what they need. Confirm that they have it with --clients-trust-new and
    --clients-use-new. The rotation ends with a backup, which has the new CA's key. To continue an interrupted rotation,
    run the same command again. If you pass --hosts, name all members of a cluster.
    """
    return run(certs_rotate_ca, locals())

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
    runbook,
)

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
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
) -> "Report":
    """Replace the CA of etcd in three phases, without losing quorum.

    Phase 1: members trust both CAs (rolling restart). Phase 2: members serve certificates of the new CA. Phase 3:
    members no longer trust the old CA (rolling restart). Before phases 2 and 3 the command may stop and show what
    clients need. Confirm that they have it with --clients-trust-new and --clients-use-new. To continue an interrupted
    rotation, run the same command again. A rotation always covers all members of a cluster, even with --hosts.
    """
    from nornir_etcd.checks.certificates import authorities, served
    from nornir_etcd.plan.desired import Difference, Rotation
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Options, Runbook

    changes = frozenset[Difference]({"certificates", "manifests", "authority"})
    rotate = Runbook("certs rotate-ca", changes, (served.check, authorities.check), 12, deep=False)
    rotation = Rotation(clients_trust_new, clients_use_new, force)
    options = Options(hosts, overrides, dry_run, events, accept_downtime=accept_downtime, rotation=rotation)
    fleet = Fleet(executor, results, canary, batch, max_failures)
    return run_clusters(rotate, nr, options, fleet)

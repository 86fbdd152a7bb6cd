"""`members apply`: add, remove, replace and repair members."""

from collections.abc import Callable, Collection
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
def members_apply(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    accept_downtime: AcceptDowntime = False,
    accept_no_margin: AcceptNoMargin = False,
    repair: Annotated[
        bool, Option("Repair members with lost or corrupt data without asking for confirmation.", name="--yes")
    ] = False,
    purge: Annotated[bool, Option("Delete data directories of removed members instead of moving them aside.")] = False,
    remove_joining: Annotated[
        Collection[str],
        Option("Remove members that are not in the inventory and failed to join.", "ID,...", kind=str),
    ] = (),
    update_apiserver: Annotated[bool, Option("Update --etcd-servers of the API servers on the hosts.")] = False,
    ask: Annotated[
        Callable[[str], bool] | None,
        Option("", python="Called with a question before such a member is removed, if `repair` is not set."),
    ] = None,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Add, remove, replace or repair members to match the inventory.

    Makes one change at a time and checks the quorum before each. New members join as learners and are promoted when
    they have caught up. A learner that does not start is removed again. To continue an interrupted run, run the same
    command again.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.plan.apiserver.endpoints import apiserver_lines
    from nornir_etcd.plan.certificates.existing import inventory_lines
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import ROUNDS, Confirmations, Options, Runbook

    notes = (apiserver_lines, inventory_lines)
    fleet = Fleet(executor, results, canary, batch, max_failures)
    return run_clusters(
        Runbook("members apply", frozenset({"members"}), SUBJECTS, ROUNDS, unlisted=True, notes=notes),
        nr,
        Options(
            hosts,
            overrides,
            dry_run,
            events,
            accept_downtime=accept_downtime,
            confirmations=Confirmations(accept_no_margin, repair, ask),
            purge=purge,
            remove_joining=remove_joining,
            update_apiserver=update_apiserver,
        ),
        fleet,
    )

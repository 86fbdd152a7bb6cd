"""`upgrade`: change the release of etcd."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    AcceptDowntime,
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
    runbook,
)

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def upgrade(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    accept_downtime: AcceptDowntime = False,
    to: Annotated[
        str | None,
        Option("Target version, such as 3.6.17-0. Defaults to etcd_version. Required to downgrade.", "VERSION"),
    ] = None,
    update_kubeadm_config: Annotated[
        bool, Option("Also write the version into kubeadm's configuration, for later joins and upgrades.")
    ] = False,
    pause: Annotated[
        Callable[[str], bool] | None,
        Option(
            "Ask for confirmation before each member after the first.",
            kind=bool,
            python="Called with a question before each member after the first. If it returns False, the run ends.",
        ),
    ] = None,
    rehearse_only: Annotated[
        bool, Option("Only start the new release on a copy of each member's data. Restarts no member.")
    ] = False,
    skip_rehearsal: Annotated[
        bool, Option("Do not try the new release on copies first, for example if a disk has no space for one.")
    ] = False,
    offer: Offer = None,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Upgrade etcd one member at a time, without losing quorum.

    Saves a backup first, starts the new release on a copy of each member's data, and upgrades the leader last. A member
    that does not start is rolled back to its previous version, if etcd allows it. An upgrade over several minor
    versions takes several runs. To continue an interrupted upgrade, run the same command again.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.exceptions import InventoryError, argument
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Confirmations, Options, Runbook

    if rehearse_only and (skip_rehearsal or update_kubeadm_config):
        other = argument("skip_rehearsal" if skip_rehearsal else "update_kubeadm_config")
        raise InventoryError(f"{argument('rehearse_only')}: cannot be used with {other}")
    if to is not None:
        overrides = {**(overrides or {}), "etcd_version": to}
    options = Options(hosts, overrides, dry_run, events, accept_downtime=accept_downtime, pause=pause)
    options = options._replace(
        update_kubeadm_config=update_kubeadm_config,
        confirmations=Confirmations(offer=offer),
        rehearsal="only" if rehearse_only else "skip" if skip_rehearsal else "first",
    )
    checks = () if rehearse_only else SUBJECTS  # they would report that the members run another release
    fleet = Fleet(executor, results, canary, batch, max_failures)
    return run_clusters(Runbook("upgrade", frozenset({"manifests", "version"}), checks), nr, options, fleet)

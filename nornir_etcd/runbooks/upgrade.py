"""`upgrade`: change the release of etcd."""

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
    Offer,
    OnExecutor,
    Option,
    Overrides,
    Pause,
    Results,
    ReviewedPlan,
)
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("upgrade", files={"upgrade.py": "upgrade"})
def upgrade(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_downtime: AcceptDowntime = False,
    accept_revert: AcceptRevert = False,
    to: Annotated[
        str | None,
        Option("Target version, such as 3.6.18-0. Defaults to etcd_version. Required to downgrade.", "VERSION"),
    ] = None,
    update_kubeadm_config: Annotated[
        bool, Option("Pin this version in kubeadm's configuration. An imageTag that it has is always updated.")
    ] = False,
    pause: Pause = None,
    rehearse_only: Annotated[
        bool, Option("Only start the new release on a copy of each member's data. Restarts no member.")
    ] = False,
    skip_rehearsal: Annotated[
        bool, Option("Do not try the new release on copies first, for example if a disk has no space for one.")
    ] = False,
    offer: Offer = None,
    builtin: Builtin = False,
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
    return run(upgrade, locals())

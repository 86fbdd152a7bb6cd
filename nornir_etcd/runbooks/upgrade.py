"""`upgrade`: change the release of etcd."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.exceptions import InventoryError, argument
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
    Pause,
    Results,
)
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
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
    pause: Pause = None,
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
) -> "Command":
    """Upgrade etcd one member at a time, without losing quorum.

    Saves a backup first, starts the new release on a copy of each member's data, and upgrades the leader last. A member
    that does not start is rolled back to its previous version, if etcd allows it. An upgrade over several minor
    versions takes several runs. To continue an interrupted upgrade, run the same command again.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.engine.preflight import Preflight, ready_to_start
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.apiserver.planner import KubeadmConfig, with_kubeadm_servers
    from nornir_etcd.plan.data.backup import backed_up
    from nornir_etcd.plan.deployment.other_tools import with_kubeadm_config
    from nornir_etcd.plan.instructions.deployment import change_release
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.plan.upgrade.planner import plan_upgrade
    from nornir_etcd.plan.upgrade.rehearsal import Rehearsal
    from nornir_etcd.runbooks.commands.apiservers import offer_all_members
    from nornir_etcd.runbooks.commands.upgrade import (
        kubeadm_version,
        next_stage,
        ready_to_upgrade,
        recent_backups,
        running_tags,
        v2_store,
    )

    if rehearse_only and (skip_rehearsal or update_kubeadm_config):
        other = argument("skip_rehearsal" if skip_rehearsal else "update_kubeadm_config")
        raise InventoryError(f"{argument('rehearse_only')}: cannot be used with {other}")
    planner = Planner(
        resumes=guards.interrupted_restart,
        refuses=(guards.uneditable_release, *guards.UNCLEAR_CLUSTER),
        decides=plan_upgrade,
        completes=(guards.beside_other_tools, with_kubeadm_servers, backed_up, with_kubeadm_config),
    )
    upgrading = Command(
        "upgrade",
        implies={} if to is None else {"overrides": {"etcd_version": to}},
        inputs=(Rehearsal("skip" if skip_rehearsal else "first"), KubeadmConfig(gets_version=update_kubeadm_config)),
        deep="always",
        reads=(running_tags, recent_backups, next_stage, kubeadm_version, v2_store),
        plans=planner,
        preflight=Preflight(checks=(ready_to_start, ready_to_upgrade)),
        asks=(offer_all_members,),
        locks=Locks(),
        checks=SUBJECTS,
        instead=change_release,
    )
    if not rehearse_only:
        return upgrading
    return upgrading._replace(
        inputs=(Rehearsal("only"),),
        plans=planner._replace(resumes=None, completes=()),
        locks=Locks(respects_hold=False),
        instead=None,
        checks=(),  # they would report that the members run another release
    )

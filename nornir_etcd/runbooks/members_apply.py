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
)
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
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
) -> "Command":
    """Add, remove, replace or repair members to match the inventory.

    Makes one change at a time and checks the quorum before each. New members join as learners and are promoted when
    they have caught up. A learner that does not start is removed again. To continue an interrupted run, run the same
    command again.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.apiserver.endpoints import EndpointOptions, apiserver_lines
    from nornir_etcd.plan.apiserver.planner import with_kubeadm_servers
    from nornir_etcd.plan.certificates.existing import inventory_lines
    from nornir_etcd.plan.data.backup import backed_up
    from nornir_etcd.plan.instructions.members import change_members
    from nornir_etcd.plan.members.planner import Removal, plan_members
    from nornir_etcd.plan.planner import MANY_ROUNDS, Planner
    from nornir_etcd.runbooks.commands.other_tools import backups_of_others, kubeadm_servers

    removal = Removal(frozenset(map(str.lower, remove_joining)), purge)
    return Command(
        "members apply",
        inputs=(removal, EndpointOptions(follow_members=update_apiserver)),
        hosts="with former",
        deep="always",
        reads=(backups_of_others, kubeadm_servers),
        plans=Planner(
            resumes=guards.interrupted_restart,
            refuses=(guards.unknown_start, *guards.UNCLEAR_CLUSTER),
            decides=plan_members,
            completes=(guards.beside_other_tools, with_kubeadm_servers, backed_up),
            needs_hosts=False,  # a host that cannot be read may be the one to replace
            rounds=MANY_ROUNDS,
        ),
        locks=Locks(),
        checks=SUBJECTS,
        notes=(apiserver_lines, inventory_lines),
        instead=change_members,
    )

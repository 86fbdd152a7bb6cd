"""`members apply`: add, remove, replace and repair members."""

from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.argument_values import parse_member_ids
from nornir_etcd.runbooks.arguments import (
    AcceptDowntime,
    AcceptNoMargin,
    AcceptRevert,
    Batch,
    Builtin,
    Canary,
    Confirm,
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
from nornir_etcd.runbooks.membership_options import Keep, UpdateApiserver

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("members apply", files={"members.py": "members_apply"})
def members_apply(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_downtime: AcceptDowntime = False,
    accept_no_margin: AcceptNoMargin = False,
    accept_clients: Annotated[bool, Option("Retire a cluster although other clients are connected to it.")] = False,
    accept_loss: Annotated[bool, Option("Retire a cluster whose members run, but cannot send a last backup.")] = False,
    accept_revert: AcceptRevert = False,
    repair: Annotated[
        bool,
        Option(
            "Let members with lost, damaged or divergent data join again without asking. Their data is moved aside.",
            name="--yes",
        ),
    ] = False,
    keep: Keep = None,
    purge: Annotated[bool, Option("Delete data directories of removed members instead of moving them aside.")] = False,
    remove_joining: Annotated[
        Collection[str],
        Option(
            "Remove members that are not in the inventory and failed to join.",
            "ID,...",
            kind=str,
            read=parse_member_ids,
        ),
    ] = (),
    update_apiserver: UpdateApiserver = None,
    confirm: Confirm = None,
    ask: Annotated[
        Callable[[str], bool] | None,
        Option("", python="Called with a question before such a member is removed, if `repair` is not set."),
    ] = None,
    builtin: Builtin = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Add, remove, replace or repair members to match the inventory.

    Makes one change at a time and checks the quorum before each. New members join as learners and are promoted when
    they have caught up. A learner that does not start is removed again. API servers on the hosts get the new endpoints
    before a member that they use is removed. To continue an interrupted run, run the same command again.

    If all members are absent, retires the cluster, and saves a last backup that has every acknowledged write. That
    needs the cluster's name as confirmation, and is refused while other clients are connected.
    """
    return run(members_apply, locals())

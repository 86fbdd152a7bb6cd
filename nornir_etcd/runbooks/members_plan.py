"""`members plan`: show what `members apply` would do."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Overrides, Results
from nornir_etcd.runbooks.calling import command, described
from nornir_etcd.runbooks.members_apply import members_apply

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
def members_plan(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Command":
    """Show the steps that `members apply` would take. Changes nothing.

    Simulates the whole sequence and shows for each step how many more members may fail. Steps that would lose the
    quorum are refused.
    """
    return described(members_apply, nr)._replace(name="members plan", implies={"dry_run": True}, checks=())

"""`members plan`: show what `members apply` would do."""

from typing import TYPE_CHECKING

from nornir_etcd.engine.options import FleetOptions, RunOptions
from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Overrides, Results
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command
def members_plan(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Show the steps that `members apply` would take. Changes nothing.

    Simulates the whole sequence and shows for each step how many more members may fail. Steps that would lose the
    quorum are refused.
    """
    from nornir_etcd.runbooks.commands.members_plan import members_plan_command  # noqa: PLC0415 - loads Nornir

    command = members_plan_command()
    options = RunOptions(
        hosts=hosts, overrides=overrides, events=events, fleet=FleetOptions(executor=executor, results=results)
    )
    return run(command, nr, options)

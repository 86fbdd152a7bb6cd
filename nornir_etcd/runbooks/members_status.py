"""`members status`: compare the members with the inventory."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Overrides, Results
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
def members_status(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Command":
    """Compare the current members with the inventory. Changes nothing."""
    from nornir_etcd.checks.members import membership
    from nornir_etcd.engine.command import Command
    from nornir_etcd.plan.apiserver.endpoints import apiserver_lines
    from nornir_etcd.plan.members.planner import member_lines

    return Command(
        "members status", hosts="with former", checks=(membership.check,), notes=(apiserver_lines, member_lines)
    )

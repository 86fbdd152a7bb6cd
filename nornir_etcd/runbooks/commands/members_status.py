"""Describes `members status` to the engine."""

from nornir_etcd.checks.members import membership
from nornir_etcd.engine.command import Command
from nornir_etcd.plan.apiserver.endpoints import apiserver_lines
from nornir_etcd.plan.members.planner import member_lines


def members_status_command() -> Command:
    """Return the `Command` that describes `members status`."""
    return Command(hosts="with former", checks=(membership.check,), notes=(apiserver_lines, member_lines))

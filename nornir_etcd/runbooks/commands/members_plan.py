"""Describes `members plan` to the engine."""

from nornir.core import Nornir

from nornir_etcd.engine.command import Command
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.runbooks.commands.members_apply import members_apply_command


def members_plan_command(endpoints: EndpointOptions, nr: Nornir) -> Command:
    """Return the `Command` that describes `members plan` with these arguments."""
    applying = members_apply_command(Removal(), endpoints, nr, keep=None, hosts=None)
    return applying._replace(implies={"dry_run": True}, checks=())

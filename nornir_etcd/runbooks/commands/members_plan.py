"""Describes `members plan` to the engine."""

from nornir_etcd.engine.command import Command
from nornir_etcd.runbooks.commands.members_apply import members_apply_command


def members_plan_command() -> Command:
    """Return the `Command` that describes `members plan`."""
    applying = members_apply_command(purge=False, remove_joining=(), update_apiserver=False)
    return applying._replace(name="members plan", implies={"dry_run": True}, checks=())

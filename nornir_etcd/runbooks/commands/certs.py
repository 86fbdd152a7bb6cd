"""Describes `certs` to the engine."""

from nornir_etcd.engine.command import Command
from nornir_etcd.plan.desired import Renewal
from nornir_etcd.runbooks.commands.certs_renew import certs_renew_command


def certs_command() -> Command:
    """Return the `Command` that describes `certs`. It issues what is missing as well as what is due."""
    return certs_renew_command(Renewal())

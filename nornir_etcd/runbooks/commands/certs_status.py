"""Describes `certs status` to the engine."""

from nornir_etcd.checks.certificates import authorities, flaws, served, transport
from nornir_etcd.engine.command import Command


def certs_status_command() -> Command:
    """Return the `Command` that describes `certs status`."""
    return Command(checks=(transport.check, flaws.check, served.check, authorities.check))

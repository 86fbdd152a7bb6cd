"""`certs status`: show all certificates."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Overrides, Results
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command


@command
def certs_status(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Command":
    """Show all certificates and their problems. Covers the members and this machine. Changes nothing."""
    from nornir_etcd.checks.certificates import authorities, served, transport
    from nornir_etcd.engine.command import Command

    return Command("certs status", deep="never", checks=(transport.check, served.check, authorities.check))

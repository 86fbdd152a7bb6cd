"""This helper plans the next phase of a CA rotation on a cluster in memory."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.plan.certificates.ca_rotation import RotationOptions
from tests.unit.builders import World
from tests.unit.commands import command_of

if TYPE_CHECKING:
    from nornir_etcd.plan.step import Plan

ALL = RotationOptions(clients_trust_new=True, clients_use_new=True)


def next_plan(world: World, said: RotationOptions = ALL) -> Plan:
    apiservers = [node for node in world.nodes.values() if node.apiserver is not None]
    has_only_one = 1 in (len(world.nodes), len(apiservers))
    return world.plan(command=command_of("certs_rotate_ca", **said._asdict()), accept_downtime=has_only_one)

"""The real descriptions of the commands, for tests of what they plan."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir.core import Nornir
from nornir.core.inventory import Hosts, Inventory

from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.planner import plan
from nornir_etcd.runbooks.catalogue import commands
from nornir_etcd.runbooks.describing import describe_call

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from nornir_etcd.engine.command import Command
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.pki.store_content import StoreContent
    from nornir_etcd.plan.step import Plan


def command_of(name: str, **arguments: Any) -> Command:
    """Return what the function of this name does with these arguments."""
    return describe_call(commands()[name], Nornir(Inventory(Hosts())), **arguments)


APISERVERS = command_of("apiservers")
BACKUP = command_of("backup")
CERTS = command_of("certs_renew")
DEPLOY = command_of("deploy")
MAINTAIN = command_of("maintain")
MEMBERS = command_of("members_apply")
MOVE_LEADER = command_of("move_leader")
RECOVER = command_of("recover")
RESTORE = command_of("restore")
ROTATE = command_of("certs_rotate_ca")
UPGRADE = command_of("upgrade")


def desired_by(
    command: Command, cluster: Cluster, definitions: Mapping[str, str], scope: frozenset[str], now: datetime
) -> DesiredState:
    """Return the expected state with the inputs of a command."""
    return DesiredState(cluster, definitions, scope, now).with_inputs(*command.inputs)


def plan_of(command: Command, desired: DesiredState, observation: ClusterObservation, store: StoreContent) -> Plan:
    """Return what the planner of a command plans."""
    assert command.plans is not None
    return plan(command.plans, desired, observation, store)

"""These helpers build a cluster in memory with databases of given sizes, and plan `maintain` for it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.etcd.answers import Alarm
from nornir_etcd.plan.step import Plan
from tests.unit.builders import NOW, World, deployed
from tests.unit.checks.seen import status
from tests.unit.commands import MAINTAIN, desired_by, plan_of

if TYPE_CHECKING:
    from nornir_etcd.engine.command import Command
    from nornir_etcd.plan.desired import DesiredState

MIB = 2**20
QUOTA = 2048
IN_TURN = ["master-1/defragment", "master-3/defragment", "master-2/move-leader", "master-2/defragment"]
COMPACTION = ["master-1/save-backup", "master-2/compact"]


def cluster(total: int, in_use: int, *, size: int = 3, alarm: bool = False, world: World | None = None) -> World:
    """Return a cluster whose databases have these many MiB, at revision 5000."""
    world = world or deployed(size, etcd_version="3.5.30-0")
    world.alarms = (Alarm(7, "NOSPACE"),) if alarm else world.alarms
    for name in world.running:
        status(world, name, db_size=total * MIB, db_size_in_use=in_use * MIB, revision=5000)
    return world


def desired(world: World, *inputs: object, command: Command = MAINTAIN, **options: object) -> DesiredState:
    return desired_by(command, world.cluster, world.expected, world.names, NOW).with_inputs(*inputs)._replace(**options)


def planned(world: World, *inputs: object, command: Command = MAINTAIN, **options: object) -> Plan:
    result = plan_of(
        command, desired(world, *inputs, command=command, **options), world.seen or world.observe(), world.store
    )
    assert all(len(wave) == 1 for wave in result.waves)
    assert not (result.steps and result.refusals)
    return result


def ids(world: World, *inputs: object, **options: object) -> list[str]:
    return [step.id for step in planned(world, *inputs, **options).steps]

"""These helpers build clusters in memory before an upgrade, or in the middle of one."""

from __future__ import annotations

from nornir_etcd.unknown import Unknown
from tests.unit.builders import NOW, World, deployed

OLD = "3.5.30-0"
NEW = "3.5.37-0"


def upgrading(size: int = 3, old: str = OLD, new: str = NEW) -> World:
    """Return a healthy cluster, the image of the expected version on its hosts, and a snapshot just taken."""
    world = deployed(size, etcd_version=old)
    world.want(etcd_version=new)
    world.backups = (NOW,)
    for node in world.nodes.values():
        assert not isinstance(node.images, Unknown)
        node.images |= {node.member.settings.etcd_image}
    return world


def done(*numbers: int, size: int = 3, old: str = OLD, new: str = NEW) -> World:
    """Return such a cluster with the change of some members behind it."""
    world = upgrading(size, old, new)
    for number in numbers:
        world.write(world[number])
        world.settle()
    return world

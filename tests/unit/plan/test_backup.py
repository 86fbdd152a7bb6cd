"""Which member sends its database for a backup, and when there can be none."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.unit.builders import World, deployed
from tests.unit.commands import BACKUP
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from collections.abc import Collection


def senders(world: World, scope: Collection[str] = ("master-1", "master-2", "master-3")) -> list[str]:
    return [step.id for step in world.plan(command=BACKUP, scope=scope).steps]


def test_a_follower_sends_it_and_the_leader_only_if_there_is_no_other() -> None:
    world = deployed(3)
    assert senders(world) == ["master-1/save-backup"]
    assert senders(world, ["master-2", "master-3"]) == ["master-3/save-backup"], "the second one leads"
    assert senders(world, ["master-2"]) == ["master-2/save-backup"]


def test_a_cluster_with_findings_is_saved_from_a_healthy_member() -> None:
    world = deployed(3)
    world[1].up = False
    assert senders(world) == ["master-3/save-backup"]
    refused = world.plan(command=BACKUP, scope=["master-1"])
    assert refused.refusals == (Refused("member.unhealthy", "example", "selected", "healthy voter"),)


def test_a_cluster_of_another_tool_is_saved_as_well() -> None:
    world = deployed(3)
    world.want(etcd_preset="kubeadm")
    assert senders(world) == ["master-1/save-backup"]


@pytest.mark.parametrize("size", [1, 3])
def test_without_a_quorum_there_is_no_backup(size: int) -> None:
    world = deployed(size)
    for number in range(1, size + 1):
        world[number].up = False
    (refusal,) = world.plan(command=BACKUP).refusals
    assert refusal == Refused("quorum.none", "example", "majority")

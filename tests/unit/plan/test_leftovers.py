"""Whatever complains about a member's disk names the files that etcd has left there, if they are safe to delete."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.checks.facts import ClusterFacts, Concern
from nornir_etcd.checks.hosts import fitness
from nornir_etcd.model.observation import SpareFile
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.data.leftovers import leftovers, room_remedy
from nornir_etcd.plan.data.restore import restore_token
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.checks.seen import found, host, status
from tests.unit.commands import RESTORE, desired_by, plan_of
from tests.unit.plan.maintenance import MIB, cluster, planned
from tests.unit.plan.restores import BACKUP

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from tests.unit.builders import World

MEMBER = "/var/lib/etcd/member"
DELETE = Mentions("master-1", f"`rm -f {MEMBER}/snap/db.tmp.1 {MEMBER}/snap/tmp2`", "600 MiB")


def spare(name: str, size: int = 300, *, is_open: bool | None = False, hours: int = 0) -> SpareFile:
    return SpareFile(f"{MEMBER}/{name}", size * MIB, NOW.timestamp() - 3600 * hours, is_open)


def with_files(world: World, *files: SpareFile, free: int = 50) -> MemberState:
    details = (world.seen or world.observe()).hosts["master-1"].host_details
    volumes = details.volumes | {"/var/lib/etcd": details.volumes["/var/lib/etcd"]._replace(free=free * MIB)}
    host(world, "master-1", host_details=details._replace(spare_files=files, volumes=volumes))
    return cluster_state(world.cluster, world.seen).member("master-1")


@pytest.mark.parametrize("free", [50, 400])
def test_verify_and_maintain_name_them(free: int) -> None:
    world = cluster(1000, 300)
    with_files(world, spare("snap/db.tmp.1"), spare("snap/tmp2"), free=free)
    assert found(world, "host.space").remedy.split("; ")[0] == DELETE
    assert found(world, "member.db.fragmentation").remedy == DELETE
    assert planned(world).notes[0] == DELETE


def test_preflight_and_restore_name_them() -> None:
    world = deployed()
    with_files(world, spare("snap/db.tmp.1"), spare("snap/tmp2"))
    state = cluster_state(world.cluster, world.seen)
    facts = ClusterFacts(state, {}, NOW, concern=Concern(world.names, world.names))
    remedies = {(finding.code, finding.subject): finding.remedy for finding in fitness.check(facts)}
    assert remedies["preflight.space", "master-1"].split("; ")[0] == DELETE
    restoration = BACKUP._replace(token=restore_token(state, BACKUP, "1"))
    desired = desired_by(RESTORE, world.cluster, world.expected, frozenset(), NOW).with_inputs(restoration)
    refusal = plan_of(RESTORE, desired, world.seen, world.store).refusals[0]
    assert (refusal.code, refusal.remedy) == ("restore.space", DELETE)


@pytest.mark.parametrize(
    ("file", "while_up", "while_down"),
    [
        (spare("snap/db.tmp.1"), True, True),
        (spare("snap/db.tmp.1", is_open=True, hours=99), False, False),
        (spare("snap/tmp2", is_open=None, hours=23), False, True),
        (spare("snap/tmp2", is_open=None, hours=25), True, True),
        (spare(f"snap/{99:016x}.snap.db"), True, False),
        (spare(f"snap/{101:016x}.snap.db", hours=99), False, False),
        (spare("wal/0000000000000000-0000000000000000.wal.broken"), True, False),
    ],
)
def test_a_file_that_etcd_may_use_is_not_named(file: SpareFile, while_up: bool, while_down: bool) -> None:
    world = deployed()
    status(world, "master-1", raft_applied_index=100)
    assert bool(leftovers(with_files(world, file))) == while_up
    world = deployed()
    world[1].up = False
    assert bool(leftovers(with_files(world, file))) == while_down


def test_the_other_remedy_stays_only_if_it_may_be_needed() -> None:
    member = with_files(deployed(), spare("snap/tmp2"))
    assert room_remedy(member, "enlarge", 300 * MIB).endswith("(tmp2: 300 MiB)")
    assert room_remedy(member, "enlarge", 301 * MIB).endswith("; also enlarge")
    assert room_remedy(member, "enlarge").endswith("; if that is not enough, enlarge")
    assert room_remedy(with_files(deployed(), spare("snap/tmp2", 0)), "enlarge") == "enlarge"


def test_of_many_files_the_largest_are_named_first() -> None:
    member = with_files(deployed(), *(spare(f"snap/tmp{size}", size) for size in range(1, 23)))
    remedy = room_remedy(member, "enlarge", 1)
    assert f"rm -f {MEMBER}/snap/tmp22 " in remedy
    assert remedy == Mentions("2 more", "3.0 MiB")

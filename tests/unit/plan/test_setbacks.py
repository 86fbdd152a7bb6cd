"""What went wrong around a run is named in the first line of its report."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.model.observation import HostDetails, Volume
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.incidents import find_incidents
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.problems import headline
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import World, deployed

if TYPE_CHECKING:
    from nornir_etcd.model.state import ClusterState


def seen(world: World, **details: HostDetails) -> ClusterState:
    """Return the state of a world, with details for the hosts `one` and `two`."""
    observation = world.observe()
    names = {"one": "master-1", "two": "master-2"}
    hosts = {names[key]: replace(observation.hosts[names[key]], host_details=it) for key, it in details.items()}
    return cluster_state(world.cluster, replace(observation, hosts=observation.hosts | hosts))


def disk(free: int, inodes: int | None = None) -> HostDetails:
    return HostDetails(volumes={"/var/lib/etcd": Volume("/var/lib/etcd", free, True, "/", inodes)})


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, []),
        ({"up": False}, ["etcd stopped on master-3"]),
        ({"error": Unknown("timed out")}, ["master-3 stopped answering over SSH"]),
        ({"error": Unknown("timed out"), "up": False}, [Mentions("master-3", "SSH", "member")]),
    ],
)
def test_a_host_is_named_once_and_only_for_what_is_new(fields: dict[str, Any], expected: list[str | Mentions]) -> None:
    world = deployed()
    before = seen(world)
    for name, value in fields.items():
        setattr(world[3], name, value)
    assert find_incidents(before, seen(world)) == expected
    assert find_incidents(seen(world), seen(world)) == []


def test_a_member_that_only_lacks_a_quorum_is_not_named() -> None:
    world = deployed()
    world[2].up = False
    before = seen(world)
    world[3].up = False
    assert find_incidents(before, seen(world)) == ["etcd stopped on master-3"]


@pytest.mark.parametrize("full", [disk(4096), disk(26 * 2**20), disk(2**30, inodes=0)])
def test_a_full_disk_explains_a_member_that_has_stopped(full: HostDetails) -> None:
    world = deployed()
    before = seen(world, one=disk(2**30))
    assert find_incidents(seen(world, one=HostDetails()), seen(world, one=full)) == [], "it may have been full before"
    world[1].up = False
    assert find_incidents(before, seen(world, one=full)) == ["the disk of master-1 became full"]


@pytest.mark.parametrize(
    ("former_mib", "present_mib", "is_named"),
    [(64, 63, True), (26, 0, True), (1024, 64, False), (40, 26, False), (0, 26, False)],
)
def test_a_disk_is_full_if_the_next_wal_segment_no_longer_fits(
    former_mib: int, present_mib: int, is_named: bool
) -> None:
    world = deployed()
    before = seen(world, one=disk(former_mib * 2**20))
    after = seen(world, one=disk(present_mib * 2**20))
    assert find_incidents(before, after) == (["the disk of master-1 became full"] if is_named else [])


def test_a_link_is_named_once_and_not_if_its_other_end_is_down() -> None:
    world = deployed()
    before = seen(world)
    first, second, _ = (HostDetails(peers={member.address: "silent"}) for member in world.cluster.members)
    assert find_incidents(before, seen(world, one=second, two=first)) == [Mentions("link", "master-1 and master-2")]
    world[2].error = Unknown("timed out")
    assert find_incidents(before, seen(world, one=second)) == ["master-2 stopped answering over SSH"]


@pytest.mark.parametrize("answer", ["open", "refused"])
def test_one_lost_probe_names_no_link_that_answers_the_other_way(answer: Any) -> None:
    world = deployed()
    first, second, _ = (member.address for member in world.cluster.members)
    after = seen(world, one=HostDetails(peers={second: "silent"}), two=HostDetails(peers={first: answer}))
    assert find_incidents(seen(world), after) == []


def test_they_come_before_an_error_and_after_work_that_was_done() -> None:
    failed = ClusterReport(name="a", outcome=Outcome.FAILED, members=[], error="no quorum", setbacks=["one", "other"])
    assert headline(failed) == ("failed", Mentions("during the run", "one and other; no quorum"))
    done = failed.model_copy(update={"outcome": Outcome.CHANGED, "error": ""})
    assert headline(done)[1].endswith("; during the run, one and other")
    assert done.exit_code == 0

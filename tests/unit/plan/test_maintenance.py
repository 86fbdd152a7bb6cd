"""What `maintain` plans, and what it leaves alone."""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.apply.data.diversion import client_addresses
from nornir_etcd.etcd.answers import Alarm, HashKv, MemberInfo
from nornir_etcd.model.observation import Process, Volume
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan import space
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.backup_reason import OwnBackups
from nornir_etcd.plan.data.maintenance import Maintenance, step_refusal
from nornir_etcd.plan.members.leaders import Leaders, balance_leaders
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.unknown import Unknown
from tests.effort import examples
from tests.mentions import Mentions
from tests.refusal_lines import as_line, as_lines
from tests.unit.builders import NOW, World, deployed
from tests.unit.checks.seen import endpoint, found, host, status
from tests.unit.commands import MOVE_LEADER
from tests.unit.plan.apiservers import ALL, OWN, with_apiservers
from tests.unit.plan.maintenance import COMPACTION, IN_TURN, MIB, QUOTA, cluster, desired, ids, planned
from tests.unit.refused import Refused


def test_nothing_is_due_in_a_normal_cluster() -> None:
    assert planned(cluster(300, 200)) == Plan()


def test_the_leader_is_last_and_hands_over_first() -> None:
    world = cluster(1000, 300)
    assert ids(world) == IN_TURN
    assert planned(world).steps[0].reason == Mentions("700 MiB of 1000 MiB", "70 %", "follower")
    assert ids(world, scope=frozenset({"master-3"})) == ["master-3/defragment"]
    assert ids(world, Leaders({"master-2": "why"})) == [*IN_TURN, "master-2/make-leader"]


@pytest.mark.costly
@examples(200)
@given(st.integers(1, QUOTA), st.integers(0, 100))
def test_it_defragments_exactly_if_verify_warns(total: int, percent: int) -> None:
    world = cluster(total, total * percent // 100)
    warns = found(world, "member.db.fragmentation").severity == "warning"
    assert ("master-1/defragment" in ids(world, Maintenance(is_compacted_by_clients=True))) == warns


@pytest.mark.parametrize(
    ("version", "may"),
    [
        *((version, False) for version in ("3.3.27", "3.4.37", "3.5.22", "3.6.4", "unknown")),
        *((version, True) for version in ("3.4.38", "3.5.23", "3.6.5", "3.7.0")),
    ],
)
def test_only_releases_that_keep_their_data_defragment_while_they_run(version: str, may: bool) -> None:
    world = cluster(1000, 300)
    status(world, "master-1", version=version)
    assert ids(world) == IN_TURN[not may :]
    assert any(note.startswith("master-1: not defragmented; ") for note in planned(world).notes) != may
    full = cluster(QUOTA, 300, alarm=True)
    status(full, "master-1", version=version)
    is_known = version not in {"3.3.27", "unknown"}
    assert ("master-1/defragment" in ids(full)) == may
    assert ("master-1/defragment-offline" in ids(full)) == (is_known and not may)
    assert any("bytes to 3224371200 " in line for line in as_lines(planned(full).refusals)) != is_known


@pytest.mark.parametrize("size", [1, 2])
def test_a_member_that_the_quorum_needs_only_pauses_if_that_is_allowed(size: int) -> None:
    world = cluster(1000, 300, size=size)
    full = cluster(QUOTA, 300, size=size, alarm=True)
    assert (ids(world), ids(full)) == ([], [])
    assert "accept" in planned(world).notes[0]
    assert "accept" in as_lines(planned(full).refusals)[0]
    assert sum(step.endswith("defragment") for step in ids(world, accept_downtime=True)) == size


def test_a_disk_without_room_for_the_new_file_is_left_out() -> None:
    world = cluster(1000, 300)
    details = world.seen.hosts["master-1"].host_details
    small = {"/var/lib/etcd": Volume("/var/lib/etcd", 400 * MIB, writable=True, mount="/")}
    host(world, "master-1", host_details=details._replace(volumes=small))
    assert ids(world) == IN_TURN[1:]
    assert planned(world).notes[0] == Mentions("needs 428 MiB", "/var/lib/etcd", "400 MiB")


@pytest.mark.parametrize(
    ("servers", "in_use", "diverted"),
    [
        ((ALL, ALL, ALL), 300, ["master-1", "master-3", "master-2"]),
        ((ALL, ALL, ALL), 30, []),
        ((ALL, OWN, ""), 300, ["master-1", "master-3"]),
        ((OWN, OWN, OWN), 300, []),
        (("", "", ""), 300, []),
    ],
)
def test_clients_are_only_diverted_if_api_servers_have_other_members(
    servers: tuple[str, ...], in_use: int, diverted: list[str]
) -> None:
    result = planned(cluster(1000, in_use, world=with_apiservers(deployed(etcd_version="3.5.30-0"), *servers)))
    assert [step.host for step in result.steps if step.diverts] == diverted
    assert any("`nornir-etcd apiservers`" in note for note in result.notes) == (OWN in servers)


@pytest.mark.parametrize(("choice", "size", "count"), [("always", 3, 3), ("always", 1, 0), ("never", 3, 0)])
def test_the_inventory_can_decide_about_that(choice: str, size: int, count: int) -> None:
    world = deployed(size, etcd_version="3.5.30-0", etcd_divert_clients=choice)
    world = cluster(1000, 300, world=with_apiservers(world, *[ALL] * size) if choice == "never" else world)
    assert sum(step.diverts for step in planned(world, accept_downtime=True).steps) == count


def unwell(name: str) -> World:
    world = deployed(5, etcd_version="3.5.30-0")
    if name == "master-3 is not healthy":
        world[3].up = False
    elif name == "master-3 cannot be read over SSH":
        world[3].error = Unknown("no route")
    elif name == "master-3 is about to restart":
        world[3].manifest_age = 1.0
        world[3].late = -5.0
    elif name == "master-3 has other data than the majority":
        world[3].hash = HashKv(1, 7, 3)
    elif name == "etcd has raised a CORRUPT alarm":
        world.alarms = (Alarm(7, "NOSPACE"), Alarm(0, "CORRUPT"))
    elif name == "no member returns its alarms":
        world.alarms = Unknown("deadline exceeded")
    else:
        world.more = (MemberInfo(9, "other", ("https://a:2380",), ("https://a:2379",), is_learner="joined" in name),)
    return cluster(QUOTA, 300, world=world)


@pytest.mark.parametrize(
    "problem",
    [
        *("master-3 is not healthy", "master-3 cannot be read over SSH", "master-3 is about to restart"),
        *(
            "master-3 has other data than the majority",
            "etcd has raised a CORRUPT alarm",
            "no member returns its alarms",
        ),
        *("other has not joined as a voter", "other is not in the inventory"),
    ],
)
def test_a_cluster_that_is_not_well_is_not_changed_even_with_a_quorum_to_spare(problem: str) -> None:
    world = unwell(problem)
    (refusal,) = as_lines(planned(world).refusals)
    assert refusal.startswith(f"example: not maintained: {problem}; ")
    for action in (Action.COMPACT, Action.DEFRAGMENT, Action.DISARM_NOSPACE):
        assert problem in as_line(
            step_refusal(Step("master-1", action, ""), cluster_state(world.cluster, world.seen), desired(world))
        )


def test_a_member_that_only_the_controller_cannot_ask_is_not_called_unhealthy() -> None:
    world = cluster(1000, 300)
    blind = Unknown("certificate refused")
    endpoint(world, "master-3", status=blind, read_seconds=blind, blind=blind)
    assert planned(world).refusals[0] == Refused("cluster.unwell", "example", "master-3", "cannot be asked")


@pytest.mark.parametrize(
    ("flag", "addresses"),
    [
        ("--listen-client-urls=https://localhost:2379,https://[2001:db8::1]:2379", ["127.0.0.1", "2001:db8::1"]),
        ("--listen-client-urls=https://0.0.0.0:2379", []),
        ("--log-level=info", ["192.0.2.11"]),
    ],
)
def test_only_the_members_own_addresses_refuse_clients(flag: str, addresses: list[str]) -> None:
    world = deployed()
    world[1].manifest = re.sub(r'--listen-client-urls=[^"\s]+', flag, world[1].manifest)
    assert client_addresses(world.state.members[0]) == addresses


def test_a_full_database_is_saved_compacted_and_defragmented_before_the_alarm_ends() -> None:
    world = cluster(QUOTA, QUOTA, alarm=True)
    assert ids(world, OwnBackups((NOW,))) == [*COMPACTION, *IN_TURN, "master-2/disarm-nospace"]
    assert {step.revision for step in planned(world).steps if step.action in {"compact", "defragment"}} == {5000}
    assert "select all" in as_lines(planned(world, scope=frozenset({"master-1"})).refusals)[0]
    stays = step_refusal(planned(world).steps[-1], cluster_state(world.cluster, world.seen), desired(world))
    assert stays == Refused("database.full", "master-1", "NOSPACE", "1843 MiB", "found 2048 MiB")


def test_an_interrupted_repair_continues_with_what_is_left() -> None:
    world = cluster(QUOTA, QUOTA, alarm=True)
    for name in world.names:
        endpoint(world, name, compact_revision=5000)
    status(world, "master-1", db_size=300 * MIB, db_size_in_use=300 * MIB)
    assert ids(world) == [*IN_TURN[1:], "master-2/disarm-nospace"]
    assert ids(cluster(1000, 300, alarm=True)) == ["master-2/disarm-nospace"]
    assert planned(cluster(1000, 300, alarm=True)).again, "then it is defragmented"


def test_revisions_are_only_dropped_near_the_quota_and_if_nothing_else_does_it() -> None:
    world = cluster(1700, 1700)
    assert ids(world) == [*COMPACTION, *IN_TURN]
    assert planned(world).steps[1].revision == 4000
    assert ids(cluster(1600, 1600)) == ids(world, Maintenance(is_compacted_by_clients=True)) == []
    assert ids(world, scope=frozenset({"master-1"})) == []
    endpoint(world, "master-1", compact_revision=3001)
    assert ids(world) == [], "there are not twice as many as it keeps"
    itself = deployed(etcd_version="3.5.30-0")
    itself[1].manifest = itself[1].manifest.replace("--snapshot-count=10000", "--auto-compaction-retention=8")
    assert ids(cluster(1700, 1700, world=itself)) == []


def test_the_leader_moves_to_a_healthy_voter_also_while_a_member_is_down() -> None:
    world = deployed()
    world[3].up = False
    assert ids(world, Leaders({"master-1": "why"}), command=MOVE_LEADER) == ["master-1/make-leader"]
    assert ids(world, Leaders({"master-2": "why"}), command=MOVE_LEADER) == []
    assert (
        "it is not a healthy voter"
        in as_lines(planned(world, Leaders({"master-3": "why"}), command=MOVE_LEADER).refusals)[0]
    )
    world[3].up = True
    world.entries["master-3"] = replace(world.entry(world[3]), is_learner=True)
    assert (
        "it is not a healthy voter"
        in as_lines(planned(world, Leaders({"master-3": "why"}), command=MOVE_LEADER).refusals)[0]
    )


@examples(300)
@given(st.lists(st.lists(st.integers(0, 5), min_size=1, max_size=5, unique=True), max_size=12))
def test_spread_leaders_are_not_moved(clusters: list[list[int]]) -> None:
    hosts = [[f"{number}@{machine}" for machine in machines] for number, machines in enumerate(clusters)]
    machines = {name: name.partition("@")[2] for names in hosts for name in names}
    leaders = balance_leaders({names[0]: names for names in hosts}, machines)
    load = Counter(map(machines.get, leaders))
    for leader, names in zip(leaders, hosts, strict=True):
        assert leader in names
        assert all(load[machines[leader]] <= load[machines[name]] + 1 for name in names)
    assert balance_leaders(dict(zip(leaders, hosts, strict=True)), machines) == leaders


def test_a_leader_that_may_not_move_counts_for_the_others() -> None:
    assert balance_leaders({"a1": [], "b1": ["b1", "b2"]}, {"a1": 1, "b1": 1, "b2": 2}) == ["a1", "b2"]


def test_the_alarm_stays_while_a_quota_is_unknown() -> None:
    world = cluster(1000, 300, alarm=True)
    (disarm,) = planned(world).steps
    endpoint(world, "master-3", metrics=Unknown("no answer"))
    assert planned(world).steps == (disarm,), "its flags show the quota"
    host(world, "master-3", process=Process(7, Unknown("its configuration file is gone"), ()))
    refused = Refused("database.unknown_quota", "master-3", "/metrics")
    assert planned(world).refusals == (refused,)
    assert step_refusal(disarm, cluster_state(world.cluster, world.seen), desired(world)) == refused


@pytest.mark.parametrize(
    ("percent", "in_use", "members", "restarts"),
    [(94, 10, 3, False), (96, 10, 3, True), (96, 90, 3, True), (97, 96, 3, False), (96, 10, 2, False)],
)
def test_an_old_release_is_restarted_unasked_only_if_that_averts_a_full_database(percent, in_use, members, restarts):
    world = deployed(members)
    for member in world.cluster.members:
        sizes = {"db_size": QUOTA * MIB * percent // 100, "db_size_in_use": QUOTA * MIB * in_use // 100}
        status(world, member.name, version="3.5.16", **sizes)
    state = cluster_state(world.cluster, world.seen)
    member = state.members[0]
    assert (space.is_fragmented(member, member.status) and space.justifies_restart(member, state)) == restarts

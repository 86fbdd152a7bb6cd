"""A cluster without a quorum is rebuilt from the newest disk, and only if nothing better is possible."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.raft_log import KeyRange, RaftEntry, RaftLog, Write
from nornir_etcd.model.ids import cluster_id, member_id
from nornir_etcd.model.observation import DataDirectory, Disk, FileState
from nornir_etcd.model.own_keys import LOCK_KEY
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.data.disks import Recovery, disk_lines
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import ABSENT, NOW, Node, World, deployed
from tests.unit.checks.seen import endpoint
from tests.unit.commands import RECOVER, desired_by, plan_of
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from collections.abc import Collection

    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.plan.step import Plan

UNCOMMITTED = RaftEntry(31, 4, Write("put", (KeyRange(b"/last"),), 20, b"x"))
GONE = Unknown("master-2: no route to host")


def disk(world: World, term: int, index: int, **changes: Any) -> Disk:
    log = RaftLog(1, world.ids[0], term, index, index - 1, index - 1, (UNCOMMITTED,), complete=True)
    return Disk(replace(log, **changes), NOW.timestamp() - 600, world.live_list())


def lost(size: int = 3, *left: int) -> World:
    """Return a cluster of which only these members have their data; none runs."""
    world = deployed(size)
    for number in range(1, size + 1):
        world[number].up = False
        if number not in left:
            world[number].data = ABSENT
    return world


def seen(world: World, disks: dict[int, Disk | Unknown]) -> ClusterObservation:
    return replace(world.seen or world.observe(), disks={f"master-{number}": one for number, one in disks.items()})


def planned(world: World, disks: dict[int, Disk | Unknown], *, gone: Collection[str] = (), again: bool = True) -> Plan:
    recovery = Recovery(frozenset(gone), again)
    desired = desired_by(RECOVER, world.cluster, world.expected, world.names, NOW).with_inputs(recovery)
    return plan_of(RECOVER, desired, seen(world, disks), world.store)


def actions(found: Plan) -> list[tuple[str, int]]:
    return [(wave[0].action.value, len(wave)) for wave in found.waves]


def test_everything_stops_before_the_newest_disk_becomes_a_new_cluster() -> None:
    world = lost(3, 1)
    found = planned(world, {1: disk(world, 4, 31)})
    assert not found.refusals
    assert actions(found) == [
        ("stop-member", 3),
        ("rebuild-data", 1),
        ("replace-data", 1),
        ("start-restored-member", 1),
        *[("add-learner", 1), ("start-learner", 1), ("promote-member", 1)] * 2,
    ]
    assert (found.again, found.horizon) == (True, 1)
    (consent,) = found.consents
    assert (consent.kind, consent.subject) == ("restore", "example")
    assert consent.text == Mentions("only master-2 and master-3", "lost")


def test_a_cluster_is_not_rebuilt_while_a_member_has_a_leader() -> None:
    world = lost(3, 1)
    endpoint(world, "master-1", status=deployed(3).observe().endpoints["master-1"].status)
    (refusal,) = planned(world, {1: disk(world, 4, 31)}).refusals
    assert refusal == Refused("recover.may_serve", "master-1", "has a leader", "`nornir-etcd verify`")


def test_a_cluster_is_not_rebuilt_while_a_member_answers_a_read() -> None:
    world = lost(3, 1)
    endpoint(world, "master-1", read_seconds=1.0)
    refusals = planned(world, {1: disk(world, 4, 31)}).refusals
    assert refusals == (Refused("recover.may_serve", "master-1", "answers a read", "`nornir-etcd verify`"),)


def test_a_cluster_is_not_rebuilt_with_an_older_release() -> None:
    world = lost(3, 1)
    assert world[1].manifest is not None
    world[1].manifest = world[1].manifest.replace("3.5.16-0", "3.6.17-0")
    remedy = "set etcd_version to 3.6.17-0 in the inventory"
    assert as_lines(planned(world, {1: disk(world, 4, 31)}).refusals)[0].endswith(remedy)


@pytest.mark.parametrize(
    ("second", "newest"),
    [
        ({"term": 4, "index": 30}, "master-1"),
        ({"term": 4, "index": 32}, "master-4"),
        ({"term": 5, "index": 9}, "master-4"),  # raft: the higher term of the last entry wins
        # Of a damaged log, only the database counts.
        ({"term": 4, "index": 32, "damage": "a wrong checksum"}, "master-4"),
        ({"term": 4, "index": 31, "commit": 31, "damage": "a wrong checksum"}, "master-1"),
    ],
)
def test_the_newest_of_two_disks_of_five_is_chosen(second: dict[str, Any], newest: str) -> None:
    world = lost(5, 1, 4)
    found = planned(world, {1: disk(world, 4, 31), 4: disk(world, **second)})
    assert not found.refusals
    assert {step.host for step in found.steps if step.action == "rebuild-data"} == {newest}


def test_the_report_names_the_disks_and_the_writes_that_may_be_missing() -> None:
    world = lost(5, 1, 4)
    observation = seen(world, {1: disk(world, 4, 31), 4: disk(world, 4, 20)})
    lines = list(disk_lines(cluster_state(world.cluster, observation), Recovery()))
    written = "10 min ago"
    assert lines[0] == Mentions("master-1", "index 31 (term 4)", "index 30", written, "newest")
    assert lines[1] == Mentions("master-4", "index 20 (term 4)", "index 19", written, without=["newest"])
    assert lines[2] == Mentions("not known", "committed", "index 31", "put /last", "20 bytes")


def test_the_report_warns_of_hosts_that_could_bring_the_lost_cluster_back() -> None:
    world = lost(3, 1)
    world[2].error = GONE
    observation = seen(world, {1: disk(world, 4, 31)})
    lines = list(disk_lines(cluster_state(world.cluster, observation), Recovery(frozenset({"master-2", "master-3"}))))
    warned = [line for line in lines if "switched off" in line]
    assert [line.partition(":")[0] for line in warned] == ["master-2"]  # the other one can be read: it is cleared


def test_members_that_could_be_started_are_started_instead() -> None:
    world = lost(3, 1, 2)
    found = planned(world, {1: disk(world, 4, 31), 2: disk(world, 4, 30)})
    assert found.refusals == (Refused("recover.needless", "example", "(master-1, master-2)", "`nornir-etcd deploy`"),)


@pytest.mark.parametrize(("term", "index"), [(0, 0), (1, 3)], ids=["joining", "bootstrapping"])
def test_a_member_that_has_begun_a_new_log_has_not_kept_its_data(term: int, index: int) -> None:
    world = lost(3, 1, 2)
    found = planned(world, {1: disk(world, 4, 31), 2: disk(world, term, index, uncommitted=())})
    assert not found.refusals
    assert [step.host for step in found.steps if step.action.value == "rebuild-data"] == ["master-1"]


def test_members_that_never_had_a_leader_are_started() -> None:
    world = lost(3, 1, 2)
    found = planned(world, {1: disk(world, 1, 3), 2: disk(world, 1, 3)})
    assert [refusal.code for refusal in found.refusals] == ["recover.needless"]


def test_members_of_different_clusters_are_no_quorum() -> None:
    world = lost(3, 1, 2)
    world[2].data = DataDirectory("member", 5, 7)
    found = planned(world, {1: disk(world, 4, 31), 2: disk(world, 2, 5, cluster_id=7)})
    assert [refusal.code for refusal in found.refusals] == ["recover.mixed_disks"]


def test_members_that_an_interrupted_run_has_stopped_are_started_again_if_they_are_a_quorum() -> None:
    """Otherwise deploy would refuse to start them because of the interrupted run, and recover because of the quorum."""
    world = lost(3, 1, 2)
    for node in world.nodes.values():
        node.manifest = None
        node.files[layout(node.member.settings).stopped] = FileState("file", 0o600, "0:0")
    found = planned(world, {1: disk(world, 4, 31), 2: disk(world, 4, 30)})
    assert not found.refusals
    assert actions(found) == [("put-back", 3), ("await-member", 2)]
    assert world.plan().refusals == (Refused("restore.interrupted", "example", "`nornir-etcd restore --abort`"),)


def test_a_host_that_cannot_be_read_is_only_lost_if_the_operator_confirms_it() -> None:
    world = lost(3, 1)
    world[2].error = GONE
    disks: dict[int, Disk | Unknown] = {1: disk(world, 4, 31)}
    (refusal,) = planned(world, disks).refusals
    assert refusal == Refused("host.unreadable", "master-2", "no route to host", "lost master-2")
    assert not planned(world, disks, gone={"master-2"}).refusals
    assert as_lines(planned(world, disks, gone={"master-2", "typo"}).refusals) == ("lost: example has no member typo",)


def test_a_log_of_an_unknown_owner_leaves_the_option_to_restore_its_database() -> None:
    world = lost(1, 1)
    world[1].data = Unknown("not a WAL file")
    (refusal,) = planned(world, {}).refusals
    assert refusal == Refused(
        "data.unreadable", "master-1", "/var/lib/etcd/member/snap/db", "`nornir-etcd restore --file db`"
    )


def test_members_beyond_the_inventory_may_still_be_a_quorum() -> None:
    world = lost(3, 1)
    other = MemberInfo(99, "elsewhere", ("https://192.0.2.99:2380",), (), is_learner=False)
    one = disk(world, 4, 31)._replace(members=(*world.live_list(), other))
    (refusal,) = planned(world, {1: one}).refusals
    assert refusal == Refused("member.unlisted", "example", "elsewhere", "https://192.0.2.99:2380")
    assert not planned(world, {1: one}, gone={"elsewhere"}).refusals


def test_without_a_usable_disk_the_remedy_is_a_restore() -> None:
    everything_lost = planned(lost(3), {})
    assert any("restore a backup" in line for line in as_lines(everything_lost.refusals))
    only = lost(1, 1)
    assert any("run `nornir-etcd deploy`" in line for line in as_lines(planned(only, {1: disk(only, 4, 31)}).refusals))


@pytest.mark.parametrize("size", [1, 3])
def test_the_database_is_used_if_all_logs_are_damaged(size: int) -> None:
    """A power cut may hit all hosts, and etcd refuses to start with such a log."""
    world = lost(size, *range(1, size + 1))
    disks = {number: disk(world, 4, 30 + number, damage="a wrong checksum") for number in range(1, size + 1)}
    found = planned(world, {**disks})
    assert not found.refusals
    assert ("rebuild-data", 1) in actions(found)
    (consent,) = found.consents
    assert consent.text == Mentions("damaged", f"index {30 + size}", "lost")
    lines = list(disk_lines(cluster_state(world.cluster, seen(world, {**disks})), Recovery()))
    assert lines[0] == Mentions("damaged", "a wrong checksum", "only its database")
    assert Mentions("damaged log", "index 31", "put /last") in lines


def rebuilt(world: World) -> Node:
    """Put the rebuilt data of master-1 in its place."""
    node = world[1]
    token = "recover-1-4-31"  # noqa: S105 - names a cluster, and is no secret
    own = member_id([node.member.peer_url], token)
    node.data = DataDirectory("member", own, cluster_id([own]), ("member",), replaced=(token,))
    for one in world.nodes.values():
        one.manifest = None
        one.files[layout(one.member.settings).stopped] = FileState("file", 0o600, "0:0")
    return node


def test_an_interrupted_recovery_starts_the_data_that_is_in_place() -> None:
    world = lost(3, 1)
    rebuilt(world)
    found = planned(world, {1: disk(world, 4, 31)})
    assert not found.refusals
    assert actions(found) == [("start-restored-member", 1)]
    assert world.plan().refusals == (Refused("restore.interrupted", "example", "`nornir-etcd recover`"),)


@pytest.mark.parametrize("again", [False, True])
@pytest.mark.parametrize("left", ["data", "a database without a log"])
def test_once_the_new_cluster_answers_old_data_is_put_aside_and_its_last_writes_are_repeated(
    again: bool, left: str
) -> None:
    world = lost(5, 1, 4)
    if left != "data":
        world[4].data = DataDirectory("other", content=("member", "member/snap"))
    node = rebuilt(world)
    data = node.data
    assert isinstance(data, DataDirectory)
    node.manifest = world.expected[node.name]
    node.up = True
    node.published = True
    world._ids = (world.cluster, (data.cluster_id, {**world.ids[1], node.name: data.node_id}))
    world.unlisted = world.names - {node.name}
    found = planned(world, {1: disk(world, 4, 31)}, again=again)
    assert not found.refusals
    expected = [("set-data-aside", 1), ("keep-former-data", 4), ("keep-former-data", 1)]
    assert actions(found) == ([("write-again", 1), *expected] if again else expected)
    assert found.waves[-1][0].host == node.name  # what shows that something is left goes last
    assert actions(planned(world, {1: disk(world, 4, 31, uncommitted=())}, again=again)) == expected
    unread = planned(world, {1: Unknown("master-1: timed out")}, again=again)
    refusal = Refused("data.unreadable", "master-1", "timed out", "write_again=False")
    assert (unread.refusals, actions(unread)) == (((refusal,), []) if again else ((), expected))


def with_one_member() -> World:
    """Return a new cluster of master-1. The other hosts are empty, and their API servers are stopped."""
    world = deployed(3)
    for node in (world[2], world[3]):
        node.data = ABSENT
        node.manifest = None
        node.up = False
        node.files[layout(node.member.settings).apiserver_stopped] = FileState("file", 0o600, "0:0")
    world.unlisted = frozenset({"master-2", "master-3"})
    return world


def test_a_host_joins_although_another_one_is_lost() -> None:
    world = with_one_member()
    world[3].error = GONE
    found = planned(world, {}, gone=["master-3"])
    assert [step.host for step in found.steps if step.action == "add-learner"] == ["master-2"]
    assert "start-apiserver" not in dict(actions(found))


def test_a_host_that_cannot_join_is_named_before_its_api_server_fails() -> None:
    world = with_one_member()
    world[3].data = DataDirectory("other", content=("notes.txt",))
    found = planned(world, {})
    assert [(refusal.code, refusal.host) for refusal in found.refusals] == [("data.foreign", "master-3")]
    assert not found.steps


@pytest.mark.parametrize("joining", [2, 3])
def test_an_api_server_starts_only_when_the_member_on_its_host_votes(joining: int) -> None:
    """It may have no other member, and a learner serves no client."""
    world = deployed(3)
    waiting = [world[number] for number in range(joining, 4)]
    for node in waiting:
        node.data = ABSENT
        node.manifest = None
        node.up = False
        node.files[layout(node.member.settings).apiserver_stopped] = FileState("file", 0o600, "0:0")
    world.unlisted = frozenset(node.name for node in waiting)
    world.more = (MemberInfo(99, "", (waiting[0].member.peer_url,), (), is_learner=True),)
    while_joining = planned(world, {})
    assert while_joining.steps, while_joining.refusals
    assert "start-apiserver" not in dict(actions(while_joining))
    world = deployed(3)
    world[joining].files[layout(world[joining].member.settings).apiserver_stopped] = FileState("file", 0o600, "0:0")
    assert actions(planned(world, {})) == [("start-apiserver", 1)]


def test_an_uncommitted_lock_is_no_lost_write() -> None:
    world = lost(3, 1)
    lock = RaftEntry(32, 4, Write("txn", (KeyRange(LOCK_KEY),), 20, b"x"))
    source = disk(world, 4, 32, uncommitted=(UNCOMMITTED, lock))
    assert planned(world, {1: source}).consents[0].text == Mentions("writes (1)", "repeated")
    declined = planned(world, {1: source}, again=False)
    assert declined.consents[0].text == Mentions("write_again=False", "writes (1) would be lost")
    lines = disk_lines(cluster_state(world.cluster, seen(world, {1: source})), Recovery())
    assert Mentions(LOCK_KEY.decode()) not in list(lines)

"""The verdict on each member's data. It is only called damaged or divergent if there is no other explanation."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.answers import Alarm, DamagedDatabase, HashKv
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.data.backup import snapshot_sender
from nornir_etcd.plan.member_data import data_doubts, data_to_replace, judge_data
from nornir_etcd.plan.remedies import repair_remedy
from nornir_etcd.plan.sides import new_record
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.checks.seen import endpoint, host

if TYPE_CHECKING:
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.unknown import Maybe
    from tests.unit.builders import World

A = HashKv(0xA, 7, 3)
B = HashKv(0xB, 7, 3)
C = HashKv(0xC, 7, 3)
CRC = '{"level":"fatal","msg":"discovery failed","error":"walpb: crc mismatch"}'
NO_SPACE = '{"level":"fatal","msg":"failed to create WAL","error":"no space left on device"}'


def at(version: str, size: int = 3) -> World:
    """Return a cluster whose members run a release."""
    world = deployed(size)
    for node in world.nodes.values():
        node.version = version
    world.speaks = world.least
    return world


def number(world: World, member: int) -> int:
    return world.entry(world[member]).id


def corrupt(world: World, *members: int) -> World:
    """Let the cluster have CORRUPT alarms that name members of it."""
    world.alarms = tuple(Alarm(number(world, member), "CORRUPT") for member in members)
    return world


def seen(world: World) -> ClusterObservation:
    return world.seen or world.observe()


def certain(world: World) -> dict[str, str]:
    return data_to_replace(cluster_state(world.cluster, seen(world)))


def said(world: World) -> str:
    return "\n".join(data_doubts(cluster_state(world.cluster, seen(world))))


def test_nothing_is_reported_for_a_healthy_cluster() -> None:
    assert (certain(deployed(3)), said(deployed(3))) == ({}, "")


def test_another_alarm_is_no_evidence_of_corrupt_data() -> None:
    world = at("3.6.12")
    world.alarms = (Alarm(number(world, 1), "NOSPACE"),)
    assert (certain(world), said(world)) == ({}, "")


def test_an_alarm_of_3_6_that_names_a_member_is_believed() -> None:
    world = corrupt(at("3.6.12"), 2)
    assert certain(world) == {"master-2": Mentions("CORRUPT", "majority")}
    assert said(world) == ""


def test_two_of_five_may_be_named() -> None:
    assert set(certain(corrupt(at("3.6.12", 5), 2, 4))) == {"master-2", "master-4"}


@pytest.mark.parametrize("version", ["3.4.23", "3.5.6", "3.5.30"])
def test_an_alarm_of_an_earlier_release_names_whom_the_leader_contradicts(version: str) -> None:
    world = corrupt(at(version), 2)
    assert certain(world) == {}
    assert "master-2: a CORRUPT alarm names member" in said(world)
    assert said(world) == Mentions("before 3.6", "leader")


def test_an_alarm_is_not_believed_while_a_member_of_an_earlier_release_may_lead() -> None:
    world = corrupt(at("3.6.12"), 2)
    world[3].version = "3.5.32"
    world.speaks = (3, 5)
    assert certain(world) == {}
    assert "releases before 3.6" in said(world)


def test_an_alarm_that_names_nobody_is_reported() -> None:
    world = at("3.5.30")
    world.alarms = (Alarm(0, "CORRUPT"),)
    assert certain(world) == {}
    assert said(world) == Mentions("example", "CORRUPT", "no member", lines=1)


def test_an_alarm_that_is_left_of_a_removed_member_is_reported() -> None:
    world = at("3.6.12")
    world.alarms = (Alarm(0xABC, "CORRUPT"),)
    assert certain(world) == {}
    assert said(world) == Mentions("abc", "no longer")


def test_a_member_that_no_host_is_gets_no_verdict() -> None:
    world = at("3.6.12")
    world.more = (replace(world.entry(world[1]), id=0xABC, name="stranger", peer_urls=("https://192.0.2.99:2380",)),)
    world.alarms = (Alarm(0xABC, "CORRUPT"),)
    assert certain(world) == {}
    assert said(world) == Mentions("no host")
    # Its flags are not known either: it may check periodically.
    corrupt(world, 2)
    assert certain(world) == {}
    assert said(world) == Mentions("flags", "stranger", "not known")


def test_alarms_that_leave_no_majority_are_not_believed() -> None:
    world = corrupt(at("3.6.12"), 1, 2)
    assert certain(world) == {}
    assert said(world).count("at least half") == 2


def with_flags(world: World, *flags: str) -> None:
    manifest = world[3].manifest
    assert manifest is not None
    more = "".join(f'    - "{flag}"\n' for flag in flags)
    world[3].manifest = manifest.replace('    - "--name=', f'{more}    - "--name=', 1)
    assert world[3].manifest != manifest


@pytest.mark.parametrize("name", ["corrupt-check-time", "experimental-corrupt-check-time"])
def test_an_alarm_may_be_that_of_a_periodic_check(name: str) -> None:
    world = corrupt(at("3.6.12"), 2)
    with_flags(world, f"--{name}=4h")
    assert certain(world) == {}
    assert said(world) == Mentions(f"--{name} of master-3", "leader")


def test_a_periodic_check_that_is_off_names_nobody() -> None:
    world = corrupt(at("3.6.12"), 2)
    with_flags(world, "--corrupt-check-time=0s")
    assert set(certain(world)) == {"master-2"}


@pytest.mark.parametrize("texts", [{}, {"/etc/kubernetes/manifests/etcd.yaml": "no: Pod"}])
def test_an_alarm_is_not_believed_if_flags_are_not_known(texts: dict[str, str]) -> None:
    world = corrupt(at("3.6.12"), 2)
    host(world, "master-1", texts=texts)
    assert certain(world) == {}
    assert said(world) == Mentions("flags of master-1", "not known")


def test_an_alarm_that_only_a_member_without_a_quorum_lists_is_not_believed() -> None:
    world = at("3.6.12")
    alarm = (Alarm(number(world, 2), "CORRUPT"),)
    for name in world.names:
        endpoint(world, name, alarms=alarm, read_seconds=Unknown("no quorum"))
    assert (certain(world), said(world)) == ({}, "")


def hashed(*hashes: Maybe[HashKv]) -> World:
    world = deployed(len(hashes))
    for node, one in zip(world.nodes.values(), hashes, strict=True):
        node.hash = one
    return world


def test_a_hash_that_a_majority_of_all_voters_contradicts_is_corrupt_data() -> None:
    assert certain(hashed(A, B, A)) == {"master-2": Mentions("master-1, master-3", "majority")}
    assert set(certain(hashed(A, B, A, C, A))) == {"master-2", "master-4"}
    assert said(hashed(A, B, A)) == ""


@pytest.mark.parametrize(
    "hashes",
    [
        (A, B),
        (A, B, C),
        (A, B, NOT_READ),
        (A, A, B, B),
        (A, A, B, NOT_READ, NOT_READ),
    ],
)
def test_without_a_majority_nobody_is_called_corrupt(hashes: tuple[Maybe[HashKv], ...]) -> None:
    assert certain(hashed(*hashes)) == {}
    assert said(hashed(*hashes)) == Mentions("different data", "no majority")


@pytest.mark.parametrize("other", [HashKv(0xB, 8, 3), HashKv(0xB, 7, 4), Unknown("compacted")])
def test_what_cannot_be_compared_is_no_evidence(other: Maybe[HashKv]) -> None:
    assert (certain(hashed(A, A, other)), said(hashed(A, A, other))) == ({}, "")


@pytest.mark.parametrize("version", ["3.4.45", "3.5.15", "3.6.17"])
def test_corrupt_data_is_found_during_an_upgrade(version: str) -> None:
    world = hashed(A, A, B)
    world[3].version = version
    assert (set(certain(world)), said(world)) == ({"master-3"}, "")
    assert snapshot_sender(world.state, {"master-3"}) == "", "no backup comes from it"


def test_a_voter_that_is_on_no_host_counts_among_all() -> None:
    world = hashed(A, A, B)
    world.more = (replace(world.entry(world[1]), id=0xABC, peer_urls=("https://192.0.2.99:2380",)),)
    assert certain(world) == {}  # two of four
    assert "no majority shows" in said(world)


def test_a_learner_makes_no_majority_and_may_be_found_corrupt() -> None:
    world = hashed(A, A, B, A)
    world.entries["master-2"] = replace(world.entry(world[2]), is_learner=True)
    assert set(certain(world)) == {"master-3"}  # two of three voters
    world = hashed(A, A, B, A)
    world.entries["master-3"] = replace(world.entry(world[3]), is_learner=True)
    assert set(certain(world)) == {"master-3"}
    world = hashed(A, A, B)
    world.entries["master-2"] = replace(world.entry(world[2]), is_learner=True)
    assert certain(world) == {}


def test_an_etcd_that_is_no_member_neither_counts_nor_is_judged() -> None:
    world = hashed(A, A, B)
    foreign = seen(world).endpoints["master-3"].status
    assert not isinstance(foreign, Unknown)
    endpoint(world, "master-3", status=foreign._replace(cluster_id=1))
    assert certain(world) == {}
    assert "another member answers at its address" in said(world)
    endpoint(world, "master-1", status=foreign._replace(cluster_id=1))
    endpoint(world, "master-3", status=foreign)
    assert certain(world) == {}


def test_without_a_live_list_nobody_is_called_corrupt_by_hashes_or_alarms() -> None:
    world = corrupt(hashed(A, A, B), 3)
    for name in world.names:
        endpoint(world, name, read_seconds=Unknown("no quorum"))
    assert certain(world) == {}


def stopped(world: World, lines: Maybe[tuple[str, ...]], member: int = 3) -> World:
    """Let a member have ended with a log."""
    world[member].up = False
    world.seen = replace(world.observe(), crash_logs={f"master-{member}": lines})
    return world


def test_a_member_that_refuses_to_start_for_its_data_is_found() -> None:
    world = stopped(deployed(3), (CRC,))
    assert certain(world) == {"master-3": Mentions("WAL", "checksum", "discovery failed: walpb: crc mismatch")}
    assert said(world) == ""


def test_a_log_with_another_error_is_reported_and_is_no_evidence() -> None:
    world = stopped(deployed(3), (NO_SPACE,))
    assert certain(world) == {}
    assert said(world) == Mentions("master-3", "failed to create WAL: no space left on device", lines=1)


def test_a_log_that_could_not_be_read_is_reported() -> None:
    world = stopped(deployed(3), Unknown("no such container"))
    assert (certain(world), said(world)) == (
        {},
        Mentions("master-3", "log", "not known", "no such container", lines=1),
    )


@pytest.mark.parametrize("lines", [(), ("{}",)])
def test_a_log_without_a_crash_message_is_no_evidence(lines: tuple[str, ...]) -> None:
    assert (certain(stopped(deployed(3), lines)), said(stopped(deployed(3), lines))) == ({}, "")


def test_a_log_is_no_evidence_if_something_runs_or_answers() -> None:
    world = stopped(deployed(3), (CRC,))
    for client_port in (True, Unknown("no answer")):
        endpoint(world, "master-3", client_port=client_port)
        assert (certain(world), said(world)) == ({}, "")
    endpoint(world, "master-3", client_port=False)
    (container,) = world[3].containers()
    host(world, "master-3", containers=(replace(container, state="CONTAINER_RUNNING"), container))
    assert (certain(world), said(world)) == ({}, "")
    host(world, "master-3", containers=Unknown("crictl does not answer"))
    assert (certain(world), said(world)) == ({}, "")


def initial_check(world: World, hashes: dict[int, int]) -> tuple[str, ...]:
    """Return the log of a member that refuses to start beside peers: their hashes by number of the member."""
    differs = (
        {
            "level": "warn",
            "msg": "found different hash values from remote peer",
            "remote-peer-hash": each,
            "remote-peer-endpoints": [world[member].member.peer_url],
        }
        for member, each in hashes.items()
    )
    end = {"level": "fatal", "msg": "discovery failed", "error": "abc found data inconsistency with peers"}
    asked = {"level": "info", "recovered-remote-peer-urls": [node.member.peer_url for node in world.nodes.values()]}
    return tuple(map(json.dumps, (asked, *differs, end)))


def test_a_member_that_refuses_to_start_beside_a_majority_of_other_data_is_found() -> None:
    world = deployed(3)
    assert certain(stopped(world, initial_check(world, {1: 10, 2: 10}))) == {
        "master-3": Mentions("master-1, master-2", "majority", "refuses to start")
    }
    assert said(world) == ""


def verdicts(world: World, kept: str = "") -> list[str]:
    """Return a word for each member. A question mark shows that a divergence is not proven now."""
    judged = judge_data(cluster_state(replace(world.cluster, kept=kept), seen(world)))
    words = []
    for verdict in judged.values():
        word = "disputed" if verdict.is_disputed else "locked out" if verdict.is_locked_out else verdict.state
        words.append(word + "?" * (word == "divergent" and not verdict.is_proven))
    return words


def test_a_member_that_differs_from_one_of_a_majority_is_divergent() -> None:
    world = deployed(3)
    assert verdicts(stopped(world, initial_check(world, {1: 10}))) == ["whole", "whole", "divergent"]


def test_a_member_that_refuses_to_start_votes_with_the_peer_that_its_log_does_not_name() -> None:
    world = hashed(B, A, A)
    assert verdicts(stopped(world, initial_check(world, {1: 11}))) == ["divergent", "whole", "locked out"]
    assert certain(world).keys() == {"master-1", "master-3"}


def test_a_peer_that_was_not_compared_at_the_start_gives_no_vote() -> None:
    world = hashed(B, A, A)
    silent = {"level": "warn", "msg": "failed hash kv request", "remote-peer-endpoint": world[2].member.peer_url}
    assert verdicts(stopped(world, (json.dumps(silent), *initial_check(world, {1: 11})))) == ["disputed"] * 3
    assert certain(world) == {}


def test_a_peer_that_was_not_asked_at_the_start_gives_no_vote() -> None:
    world = hashed(B, A, A)
    assert verdicts(stopped(world, initial_check(world, {1: 11})[1:])) == ["disputed"] * 3


def record_of(world: World) -> str:
    return new_record(cluster_state(world.cluster, seen(world)), NOW).text


def with_record(world: World, text: str, *names: str) -> World:
    for name in names or world.names:
        texts = seen(world).hosts[name].texts
        host(world, name, texts=texts | {world.state.member(name).paths.divergence: text})
    return world


@pytest.mark.parametrize(
    ("before", "now", "expected"),
    [
        ((B, A, A), (NOT_READ,) * 3, ["divergent?", "whole", "whole"]),
        ((B, A, A), (B, A, NOT_READ), ["divergent?", "whole", "whole"]),
        ((B, A, A), (B, A, A), ["divergent", "whole", "whole"]),
        ((B, A, A), (A, A, A), ["whole"] * 3),
        ((B, A, A), (A, A, NOT_READ), ["whole"] * 3),
        ((B, A, A), (A._replace(is_kept=True),) * 3, ["divergent?", "whole", "whole"]),
        ((B, A, A), (B, A, C), ["disputed"] * 3),
        ((A, B, C), (NOT_READ,) * 3, ["disputed"] * 3),
        ((A, B, C), (A, A, NOT_READ), ["whole", "whole", "divergent?"]),
        ((A, B, NOT_READ), (A, B, B), ["divergent", "whole", "whole"]),
    ],
)
def test_a_recorded_verdict_lasts_until_a_comparison_ends_it(before, now, expected) -> None:
    world = with_record(hashed(*now), record_of(hashed(*before)), "master-2")
    assert verdicts(world) == expected
    assert set(certain(world)) == {
        name for name, word in zip(world.nodes, expected, strict=True) if word == "divergent"
    }


def test_a_record_does_not_apply_to_another_member_or_cluster() -> None:
    text = record_of(hashed(B, A, A))
    world = hashed(*[NOT_READ] * 3)
    for own_id in (number(world, 1), world.state.cluster_id):
        assert verdicts(with_record(hashed(*[NOT_READ] * 3), text.replace(f"{own_id:x}", "abc"))) == ["whole"] * 3


def test_a_new_member_with_a_copy_of_the_wrong_data_gives_it_no_majority() -> None:
    world = hashed(B, A, B)
    text = record_of(hashed(B, A, A)).replace(f"{number(world, 3):x}", "abc")
    assert verdicts(with_record(world, text)) == ["divergent?", "whole", "divergent?"]


def test_the_old_record_of_a_host_that_was_down_does_not_count() -> None:
    old = record_of(hashed(B, A, A))
    world = with_record(hashed(*[NOT_READ] * 3), record_of(with_record(hashed(A, A, A), old)))
    assert verdicts(with_record(world, old, "master-3")) == ["whole"] * 3


@pytest.mark.parametrize("text", ["", "{", "[]", '{"number": 0}', "\0" * 100])
def test_a_damaged_record_is_ignored(text: str) -> None:
    assert verdicts(with_record(deployed(3), text)) == ["whole"] * 3


def test_the_damaged_snapshot_of_the_only_member_is_remembered() -> None:
    text = record_of(hashed(DamagedDatabase("its snapshot is a damaged database")))
    world = with_record(hashed(NOT_READ), text)
    assert "restore" in repair_remedy(cluster_state(world.cluster, seen(world)))
    assert verdicts(with_record(hashed(A), text)) == ["whole"]


def test_a_healthy_cluster_needs_no_record() -> None:
    assert new_record(deployed(3).state, NOW) is None


def test_the_operators_choice_decides_a_dispute_but_does_not_overrule_a_majority() -> None:
    assert verdicts(hashed(A, B, C), kept="master-2") == ["divergent?", "whole", "divergent?"]
    assert verdicts(hashed(A, B, A), kept="master-2") == ["whole", "divergent", "whole"]


def test_two_pieces_of_evidence_are_reported_together() -> None:
    world = corrupt(at("3.6.12"), 3)
    world[3].hash = HashKv(0xB, 7, 3)
    assert certain(world)["master-3"].count("; ") == 1

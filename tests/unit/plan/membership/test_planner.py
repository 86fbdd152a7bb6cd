"""What a controller sees of hosts and members, as a sequence of changes of membership."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.answers import Alarm, HashKv, MemberInfo, MemberStatus
from nornir_etcd.model.ids import bootstrap_ids
from nornir_etcd.model.observation import ClusterObservation, DataDirectory, EndpointObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.members.planner import member_lines, plan_members
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import EMPTY, NOW, World, deployed
from tests.unit.commands import MEMBERS, command_of, desired_by, plan_of
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_etcd.plan.desired import DesiredState
    from nornir_etcd.plan.step import Plan

OLD = MemberInfo(0x77, "old", ("https://192.0.2.99:2380",), ("https://192.0.2.99:2379",), is_learner=False)
REFUSES = EndpointObservation(client_port=False)
SILENT = EndpointObservation(client_port=Unknown("timed out"), blind=Unknown("timed out"))


def answering(world: World, member_id: int, leader: int = 1) -> EndpointObservation:
    """Return what a unlisted member says that is healthy."""
    cluster_id, _ = bootstrap_ids(world.cluster)
    status = MemberStatus(cluster_id, member_id, "3.5.16", 1, 1, leader, 9, 9, 9, False, ())
    return EndpointObservation(client_port=True, status=status, read_seconds=0.01)


def grown(*new: int, size: int = 3) -> World:
    """Return a cluster whose inventory has these hosts besides, with nothing on them."""
    world = deployed(size)
    for number in new:
        node = world[number]
        node.data = EMPTY
        node.manifest = None
        node.up = False
        node.published = False
    world.unlisted = frozenset(f"master-{number}" for number in new)
    return world


def expected(world: World, *names: str) -> DesiredState:
    """Return what is expected of the hosts of these names, or of all."""
    return desired_by(MEMBERS, world.cluster, world.expected, frozenset(names) or world.names, NOW)


def plan(world: World, **unlisted: EndpointObservation) -> Plan:
    planned = plan_members(expected(world), cluster_state(world.cluster, seen(world, **unlisted)), world.store)
    assert not (planned.refusals and planned.steps)
    assert len({step.id for step in planned.steps}) == len(planned.steps)
    assert all(len(wave) == 1 for wave in planned.waves)
    return planned


def seen(world: World, **unlisted: EndpointObservation) -> ClusterObservation:
    asked = {info.id: unlisted[info.name] for info in world.more if info.name in unlisted}
    return replace(world.observe(), unlisted=asked)


def told(planned: Plan) -> Sequence[tuple[str, str]]:
    assert not planned.refusals
    return [(step.host, step.action) for step in planned.steps]


def join(host: str) -> list[tuple[str, str]]:
    return [(host, action) for action in ("add-learner", "start-learner", "promote-member", "await-member")]


def test_a_cluster_that_matches_the_inventory_needs_nothing() -> None:
    planned = plan(deployed())
    assert not planned.steps
    assert not planned.notes


def test_hosts_that_are_new_join_one_after_the_other() -> None:
    planned = plan(grown(4, 5, size=5))
    assert told(planned) == [*join("master-4"), *join("master-5")]
    assert [step.margin for step in planned.steps if step.action == "promote-member"] == [
        str(Margin(4, 4)),
        str(Margin(5, 5)),
    ]
    assert not planned.notes
    assert not any(step.disruptive for step in planned.steps)


def test_growth_needs_a_confirmation_only_if_it_ends_with_two_members() -> None:
    assert (plan(grown(2, 3)).consents, plan(grown(3)).consents) == ((), ())
    planned = plan(grown(2, size=2))
    assert planned.notes == (Mentions("example", "confirmation", "promote-member on master-2", without=["master-1"]),)
    assert [(consent.kind, consent.subject) for consent in planned.consents] == [("no-margin", "example")]


@pytest.mark.parametrize("answer", [None, REFUSES, SILENT, EndpointObservation(client_port=True)])
def test_nobody_joins_beside_an_unlisted_member_that_is_not_known_to_be_healthy(
    answer: EndpointObservation | None,
) -> None:
    world = grown(3)
    world.more = (OLD,)
    (refusal,) = plan(world, **{"old": answer} if answer else {}).refusals
    assert refusal == Refused("member.unlisted", "", "old", "https://192.0.2.99:2380", "not known")


def test_an_unlisted_member_stays_also_if_it_leads() -> None:
    world = grown(3)
    world.more = (OLD,)
    planned = plan(world, old=answering(world, 0x77, leader=0x77))
    assert told(planned) == join("master-3")
    assert "run `nornir-etcd adopt`, which adds it" in planned.notes[0]


@pytest.mark.parametrize("answers", [True, False])
def test_only_a_leader_that_answers_is_asked_to_hand_over(answers: bool) -> None:
    world = deployed()
    world.leads = "master-3"
    world.entries["master-3"] = replace(world.entry(world[3]), peer_urls=("https://192.0.2.130:2380",))
    world[3].manifest = (world[3].manifest or "").replace(world[3].member.address, "192.0.2.130")
    observation = world.observe()
    if not answers:
        observation = replace(observation, endpoints={**observation.endpoints, "master-3": SILENT})
    planned = plan_members(expected(world), cluster_state(world.cluster, observation), world.store)
    hand_over = ["move-leader"] if answers else []
    assert [action for _, action in told(planned)] == [*hand_over, "update-peer-url", "readdress-member"]


def test_another_cluster_at_an_unlisted_members_address_is_not_that_member() -> None:
    world = grown(3)
    world.more = (OLD,)
    assert plan(world, old=answering(world, 0x78)).refusals


def test_a_member_that_lost_its_data_is_repaired() -> None:
    world = deployed()
    world[3].data = EMPTY
    world[3].up = False
    planned = plan(world)
    assert told(planned) == [("master-3", "set-data-aside"), ("master-3", "remove-member"), *join("master-3")]
    assert planned.steps[0].reason.startswith("repair (member ")
    assert [consent.kind for consent in planned.consents] == ["repair"]


def test_a_host_of_the_inventory_that_cannot_be_read_blocks_no_other() -> None:
    world = grown(5, size=5)
    world[4].error = Unknown("no route to host")
    world[4].up = False
    planned = plan(world)
    assert told(planned) == join("master-5")
    assert "counts as down" in planned.notes[0]


def test_a_new_host_that_cannot_be_read_is_refused() -> None:
    world = grown(4, 5, size=5)
    world[4].error = Unknown("no route to host")
    (refusal,) = plan(world).refusals
    assert refusal == Refused("data.unreadable", "master-4", "data directory")


def test_a_member_that_has_moved_is_re_addressed_and_its_health_known_from_the_address_that_answers() -> None:
    world = deployed()
    world.entries["master-3"] = replace(world.entry(world[3]), peer_urls=("https://192.0.2.130:2380",))
    planned = plan(world)
    assert told(planned) == [("master-3", "update-peer-url"), ("master-3", "readdress-member")]
    assert planned.steps[0].margin == str(Margin(3, 3))


def test_members_that_exchange_addresses_are_refused() -> None:
    world = deployed()
    one = world.entry(world[1])
    two = world.entry(world[2])
    world.entries |= {
        "master-1": replace(one, peer_urls=two.peer_urls),
        "master-2": replace(two, peer_urls=one.peer_urls),
    }
    assert plan(world).refusals[0] == Refused("member.taken", "master-1, master-2", "each", "peer URL")


@pytest.mark.parametrize("kind", ["CORRUPT", "NOSPACE"])
def test_the_alarm_of_a_member_that_is_gone_is_disarmed_first(kind: str) -> None:
    world = grown(4, size=4)
    world.alarms = (Alarm(0x78, "CORRUPT"), Alarm(0x77, kind), Alarm(world.entry(world[1]).id, "NOSPACE"))
    planned = plan(world)
    assert told(planned) == [("master-1", "disarm-alarm"), *join("master-4")]
    assert planned.steps[0].member_id == 0x77
    assert planned.horizon == 1
    assert planned.again, "the next one is disarmed when this one is"
    world.alarms = ()
    assert told(plan(world)) == join("master-4")


def test_the_alarm_of_a_member_that_is_there_is_left_to_it() -> None:
    world = deployed()
    world.alarms = (Alarm(world.entry(world[2]).id, "CORRUPT"),)
    assert told(plan(world)) == []


def test_a_plan_is_carried_out_up_to_the_next_change_of_membership() -> None:
    planned = plan(grown(4, 5, size=5))
    assert planned.horizon == 1
    assert planned.again
    world = deployed()
    world[3].hash = HashKv(0xBAD, 7, 3)
    world.leads = "master-3"
    assert plan(world).horizon == 1, "the new leader is seen before anybody can get its data"
    assert plan(deployed()).horizon is None
    assert not plan(deployed()).again


def test_what_does_not_touch_membership_comes_first_for_all_hosts_that_join() -> None:
    world = grown(4, 5, size=5)
    for number in (4, 5):
        world[number].placed = None
        world[number].images = frozenset()
    planned = plan_members(expected(world), cluster_state(world.cluster, seen(world)), world.store)
    assert [[step.id for step in wave] for wave in planned.waves][:2] == [
        ["master-4/pull-image", "master-5/pull-image"],
        ["master-4/place-files", "master-5/place-files"],
    ]
    assert planned.horizon == 2


def test_a_voter_whose_manifest_is_new_is_waited_for_and_counts_by_then() -> None:
    """Else a run that was ended when it had written that would be refused, or stop another one beside it."""
    world = grown(4, size=4)
    world[3].up = False
    world[3].manifest_age = 5.0
    planned = plan(world)
    assert told(planned) == [("master-3", "await-member"), *join("master-4")]
    assert planned.horizon == 1
    assert planned.steps[1].margin == str(Margin(3, 3))
    world[3].up = True
    world[3].late = -1.0
    assert told(plan(world))[0] == ("master-3", "await-restart")


def test_a_member_that_answers_without_a_manifest_is_not_known_to_be_healthy() -> None:
    world = deployed()
    world[3].manifest = None
    planned = plan(world)
    assert not planned.steps
    _, ids = bootstrap_ids(world.cluster)
    (note,) = planned.notes
    assert note == Mentions("example", "master-3", f"{ids['master-3']:x}", "health", "not known")


def test_a_name_that_an_unlisted_member_has_is_not_taken() -> None:
    world = grown(3)
    world.more = (replace(OLD, name="master-3"),)
    assert "member 77 already has master-3" in str(
        as_lines(plan(world, **{"master-3": answering(world, 0x77)}).refusals)
    )


def test_a_host_of_another_user_is_refused_if_it_is_to_be_changed() -> None:
    world = grown(4, size=4)
    observation = seen(world)
    observation.hosts["master-4"] = replace(observation.hosts["master-4"], uid=1000)
    observation.hosts["master-1"] = replace(observation.hosts["master-1"], uid=1000)
    refused = plan_members(expected(world), cluster_state(world.cluster, observation), world.store).refusals
    assert refused == (Refused("host.not_root", "master-4", "1000", "sudo"),)


def test_without_a_quorum_nothing_is_planned() -> None:
    world = deployed()
    world[1].up = world[2].up = False
    assert plan(world).refusals[0] == Refused("quorum.none", "example", "quorum")


def test_live_members_expected_members_and_differences_are_listed() -> None:
    world = grown(3)
    world.more = (OLD,)
    *lines, refusal, differs = member_lines(cluster_state(world.cluster, seen(world, old=SILENT)))
    _, ids = bootstrap_ids(world.cluster)
    assert lines == [
        Mentions(
            "live: master-1", f"{ids['master-1']:x}", "voter, healthy", "https://192.0.2.11:2380", "host master-1"
        ),
        Mentions(
            "live: master-2", f"{ids['master-2']:x}", "voter, healthy", "https://192.0.2.12:2380", "host master-2"
        ),
        Mentions("live: old", "77", "voter, not healthy", "https://192.0.2.99:2380", "no host"),
        Mentions("expected: master-3", "https://192.0.2.13:2380", "not in"),
        Mentions("margin", Margin(2, 3)),
    ]
    assert refusal == Mentions("example", "old", "https://192.0.2.99:2380", "not in the inventory")
    assert differs == "differs: add master-3"
    assert list(member_lines(deployed().state))[-1] == "differs: nothing"


def test_a_member_with_other_data_than_a_majority_is_repaired_when_that_is_agreed_to() -> None:
    world = deployed()
    world[3].hash = HashKv(0xBAD, 7, 3)
    world.leads = "master-3"
    planned = plan(world)
    assert told(planned) == [
        ("master-3", "move-leader"),
        ("master-3", "set-data-aside"),
        ("master-3", "remove-member"),
        *join("master-3"),
    ]
    assert planned.steps[1].disruptive
    assert planned.steps[1].margin == str(Margin(2, 3))
    (repair,) = planned.consents
    assert (repair.kind, repair.subject) == ("repair", "master-3")
    assert "it has other data than master-1, master-2" in repair.text
    assert planned.steps[1].reason == Mentions("other data", "majority")


def test_the_reason_for_a_repair_is_given_once() -> None:
    world = deployed()
    world[3].hash = HashKv(0xBAD, 7, 3)
    reasons = [step.reason for step in plan(world).steps]
    assert len([reason for reason in reasons if "other data" in reason]) == 1
    assert len(set(reasons)) == len(reasons)


def test_who_owns_data_that_are_moved_away_does_not_matter() -> None:
    world = deployed()
    world[3].hash = HashKv(0xBAD, 7, 3)
    observation = world.observe()
    hosts = {name: replace(host, data_owners=frozenset({995})) for name, host in observation.hosts.items()}
    strict = {name: text.replace("add:\n", "drop:\n") for name, text in world.expected.items()}
    wanted = expected(world)._replace(definitions=strict)
    assert not plan_of(MEMBERS, wanted, replace(observation, hosts=hosts), world.store).refusals


def test_a_corrupt_alarm_alone_is_reported_and_repairs_nobody() -> None:
    world = deployed()
    _, ids = bootstrap_ids(world.cluster)
    world.alarms = (Alarm(ids["master-3"], "CORRUPT"),)
    planned = plan(world)
    assert not planned.steps
    assert "a CORRUPT alarm names member" in planned.notes[0]


@pytest.mark.parametrize(("number", "whose"), [(0x77, "is for member 77, which was removed"), (0, "names no member")])
def test_an_alarm_of_nobody_in_the_list_is_disarmed(number: int, whose: str) -> None:
    world = deployed()
    world.alarms = (Alarm(number, "CORRUPT"),)
    planned = plan(world)
    assert told(planned) == [("master-1", "disarm-alarm")]
    assert planned.steps[0].member_id == number
    assert whose in planned.steps[0].reason
    assert planned.again


def test_an_alarm_that_names_nobody_stays_while_data_differ_or_are_not_known() -> None:
    for other in (HashKv(0xBAD, 7, 3), Unknown("not asked")):
        world = deployed()
        world.alarms = (Alarm(0, "CORRUPT"),)
        world[3].hash = other
        assert ("master-1", "disarm-alarm") not in told(plan(world))


def readdressed(world: World, *numbers: int, up: bool = False) -> ClusterObservation:
    """Let hosts have come up with the addresses that the inventory has, and their manifests have others."""
    for number in numbers:
        node = world[number]
        node.manifest = (node.manifest or "").replace(node.member.address, f"198.51.100.{number}")
    found = world.observe()
    for number in numbers:
        name = f"master-{number}"
        addresses = frozenset({world[number].member.address, "127.0.0.1"})
        found.hosts[name] = replace(found.hosts[name], addresses=addresses)
        if not up:
            found.hosts[name] = replace(found.hosts[name], listeners=(), containers=())
            found.endpoints[name] = REFUSES
    silent = {"status": SILENT.blind, "read_seconds": SILENT.blind, "members": SILENT.blind}
    return replace(found, endpoints={name: one._replace(**silent) for name, one in found.endpoints.items()})


def planned_for(world: World, seen: ClusterObservation, *, accept_downtime: bool = False) -> Plan:
    desired = expected(world)._replace(accept_downtime=accept_downtime)
    return plan_members(desired, cluster_state(world.cluster, seen), world.store)


@pytest.mark.parametrize(("size", "moved"), [(1, [1]), (3, [2, 3]), (5, [1, 2, 4]), (5, [1, 2, 4, 5])])
def test_without_a_quorum_members_start_at_the_new_addresses_of_their_hosts(size: int, moved: list[int]) -> None:
    world = deployed(size)
    planned = planned_for(world, readdressed(world, *moved))
    missing = size // 2 + 1 - (size - len(moved))  # more would not find each other, and might elect one of them
    assert told(planned) == [(f"master-{number}", "readdress-member") for number in moved[:missing]]
    assert planned.again, "the member list follows when they answer"


def test_members_that_have_all_moved_do_not_find_each_other() -> None:
    world = deployed()
    (refusal,) = planned_for(world, readdressed(world, 1, 2, 3)).refusals
    assert refusal == Refused("member.moved", "example", "give master-1", "`ip address add 198.51.100.1 dev INTERFACE`")


def test_a_member_that_runs_is_restarted_at_its_new_address_only_with_consent() -> None:
    world = deployed(1)
    seen = readdressed(world, 1, up=True)
    assert "accept_downtime" in as_lines(planned_for(world, seen).refusals)[0]
    assert told(planned_for(world, seen, accept_downtime=True)) == [("master-1", "readdress-member")]


def test_a_single_member_is_listed_at_its_new_address_without_further_consent() -> None:
    world = deployed(1)
    world.entries["master-1"] = replace(world.entry(world[1]), peer_urls=("https://198.51.100.1:2380",))
    planned = plan(world)
    assert told(planned) == [("master-1", "update-peer-url"), ("master-1", "readdress-member")]
    assert not planned.consents


@pytest.mark.parametrize("learner", [True, False])
def test_a_member_that_failed_to_join_is_removed_with_the_command_that_deploy_names(learner: bool) -> None:
    world = deployed()
    world.more = (MemberInfo(0x77, "", OLD.peer_urls, (), is_learner=learner),)
    (refusal,) = as_lines(world.plan().refusals)
    given_up = refusal.partition("`nornir-etcd members apply --remove-joining ")[2].partition("`")[0]
    observation = seen(world)
    state = cluster_state(world.cluster, observation)
    assert not plan_members(expected(world), state, world.store).steps
    planned = plan_members(
        expected(world).with_inputs(*command_of("members_apply", remove_joining=[given_up]).inputs), state, world.store
    )
    assert [(step.action, step.member_id) for step in planned.steps] == [("remove-member", 0x77)]
    assert not planned.consents


def test_a_member_that_votes_is_not_removed_as_one_that_failed_to_join() -> None:
    world = deployed()
    world.more = (OLD,)
    given_up = expected(world).with_inputs(*command_of("members_apply", remove_joining=["77"]).inputs)
    planned = plan_members(given_up, cluster_state(world.cluster, seen(world)), world.store)
    assert not planned.steps
    assert planned.notes[0] == Mentions("`etcd_member: absent`")


@pytest.mark.parametrize("manifest", [True, False])
def test_a_member_that_never_started_and_lost_its_directory_is_repaired_as_deploy_advises(manifest: bool) -> None:
    """Deploy sent to members, and members to deploy."""
    world = deployed()
    world[3].data = EMPTY
    world[3].up = False
    world[3].published = False
    if not manifest:
        world[3].manifest = None
    assert "run `nornir-etcd members apply --hosts master-3 --yes`" in world.refusals()
    assert "promote-member" in [action for _, action in told(plan(world))]


def test_a_member_whose_data_was_deleted_while_it_ran_is_repaired_as_deploy_advises() -> None:
    """A kubelet starts it again on the empty directory, where it creates a database and exits, for ever."""
    world = deployed()
    world[3].data = DataDirectory("other", content=("member", "member/snap"))
    world[3].up = False
    assert "run `nornir-etcd members apply --hosts master-3 --yes`" in world.refusals()
    assert told(plan(world))[:2] == [("master-3", "set-data-aside"), ("master-3", "remove-member")]
    world[3].data = DataDirectory("other", content=("member", "member/snap", "notes"))
    assert plan(world).refusals

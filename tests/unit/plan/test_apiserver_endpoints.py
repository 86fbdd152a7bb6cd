"""Which API servers ask members that are gone or miss others, and what their lists become."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.etcd.answers import MemberInfo, MemberList
from nornir_etcd.model.observation import ApiServerState, FileState
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state, quorum_member_list
from nornir_etcd.plan.apiserver.endpoints import (
    StaleClient,
    apiserver_lines,
    plan_endpoint_updates,
    stale_client,
    stale_clients,
)
from nornir_etcd.plan.apiserver.owners import endpoint_owners, parse_endpoint
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import EMPTY, World, deployed, make_cluster
from tests.unit.deployment.files.pod_samples import KUBEADM
from tests.unit.plan.apiservers import BALANCER, M1, M2, M3, M4, OWN, with_manifest

if TYPE_CHECKING:
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.unknown import Maybe

OLD = MemberInfo(0x77, "old", ("https://198.51.100.9:2380",), ("https://198.51.100.9:2379",), is_learner=False)
GONE = "https://198.51.100.1:2379"


def seen(world: World, *servers: str, number: int = 1, more: str = "") -> ClusterObservation:
    """Return an observation with an API server on one host that has these endpoints."""
    flags = f"--etcd-servers={','.join(servers)}{more}"
    return with_manifest(world, KUBEADM.replace("--etcd-servers=https://127.0.0.1:2379", flags), number)


def stale(world: World, *servers: str) -> StaleClient | None:
    found = stale_clients(cluster_state(world.cluster, seen(world, *servers)))
    assert len(found) <= 1
    return found[0] if found else None


def lines(world: World, observation: ClusterObservation) -> str:
    told = list(apiserver_lines(cluster_state(world.cluster, observation)))
    assert all(len(line.splitlines()) == 1 for line in told)
    return "\n".join(told)


@pytest.mark.parametrize(
    "servers",
    [
        (OWN,),
        ("https://localhost:2379/",),
        ("https://[::1]:2379",),
        (M1,),
        (OWN, M1),
        (M2,),
        (M1, M2, M3),
        (M3, OWN, M2),
        ("HTTPS://192.0.2.11:02379/", "192.0.2.12:2379", "https://[::ffff:192.0.2.13]:2379"),
        (M1, M2, M3, BALANCER),
        ("https://127.0.0.1:12379", M2),
        (BALANCER,),
        ("https://198.51.100.1:2379", "https://198.51.100.2:2379"),
        ("https://192.0.2.11:12379", "http://192.0.2.12:2379", "unix:///run/etcd.sock", "https://[oops:2379", ""),
    ],
)
def test_an_api_server_is_left_alone(servers: tuple[str, ...]) -> None:
    assert stale(deployed(), *servers) is None


@pytest.mark.parametrize(
    ("servers", "gone", "missing", "kept"),
    [
        ((M1, M2), (), (M3,), ()),
        ((OWN, M2), (), (M3,), ()),
        ((M1, M2, M3, GONE), (GONE,), (), ()),
        ((GONE, M2), (GONE,), (M1, M3), ()),
        ((OWN, GONE), (GONE,), (M2, M3), ()),
        ((BALANCER, M1, M2), (), (M3,), (BALANCER,)),
        ((M1, M2, "http://192.0.2.13:2379"), (), (M3,), ("http://192.0.2.13:2379",)),
        ((M1, M2, M3, GONE, "https://198.51.100.1:12379"), (GONE,), (), ("https://198.51.100.1:12379",)),
    ],
)
def test_several_endpoints_become_the_members_in_inventory_order(
    servers: tuple[str, ...], gone: tuple[str, ...], missing: tuple[str, ...], kept: tuple[str, ...]
) -> None:
    assert stale(deployed(), *servers) == StaleClient(
        "master-1", gone=gone, leaving=(), missing=missing, expected=(OWN if OWN in servers else M1, M2, M3, *kept)
    )


def test_a_member_that_others_have_added_is_taken_from_the_list_only_after_it_has_left() -> None:
    world = deployed()
    world.more = (OLD,)
    assert stale(world, M1, M2, M3, *OLD.client_urls) is None
    assert stale(world, *OLD.client_urls) is None
    before = stale(world, M1, M2, *OLD.client_urls)
    assert before is not None
    assert before.expected == (M1, M2, M3, *OLD.client_urls)
    world.more = ()
    after = stale(world, M1, M2, M3, *OLD.client_urls)
    assert after is not None
    assert (after.leaving, after.gone, after.expected) == ((), OLD.client_urls, (M1, M2, M3))


def test_a_member_that_the_inventory_names_as_leaving_is_taken_from_the_list() -> None:
    world = deployed()
    *stay, leaves = world.cluster.members
    live = MemberList(1, 1, world.live_list())
    found = stale_client(
        stay[0],
        (M1, M2, M3),
        endpoint_owners(replace(world.cluster, members=tuple(stay), leaving=(leaves,)), (live,), {}),
    )
    assert found is not None
    assert (found.leaving, found.expected) == ((M3,), (M1, M2))
    assert found.reason == Mentions(M3, "leaves", without=[M1, M2])


def test_members_of_a_list_that_are_all_gone_are_known_from_the_first_start() -> None:
    world = deployed()
    manifest = world[1].manifest
    assert manifest is not None
    world[1].manifest = manifest.replace("master-3=https://192.0.2.13:2380", "old=https://198.51.100.1:2380")
    assert "old=https://198.51.100.1:2380" in world[1].manifest
    found = stale(world, GONE)
    assert found is not None
    assert (found.gone, found.expected) == ((GONE,), (M1, M2, M3))
    assert stale(world, "https://198.51.100.2:2379") is None, "nobody knows that one"
    world[1].manifest = manifest.replace("master-3=https://192.0.2.13:2380", "old=https://old.example.org:2380")
    named = stale(world, M1, M2, M3, "https://old.example.org:2379", "https://other.example.org:2379")
    assert named is not None
    assert (named.gone, named.expected[3:]) == (("https://old.example.org:2379",), ("https://other.example.org:2379",))


def test_a_url_that_a_member_advertises_besides_is_its_own_and_one_of_several_is_nobodys() -> None:
    world = deployed()
    for number, urls in ((1, (M1, BALANCER)), (2, (M2, "https://two.example.org:2379", BALANCER))):
        world.entries[f"master-{number}"] = replace(world.entry(world[number]), client_urls=urls)
    assert stale(world, M1, "https://two.example.org:2379", M3) is None
    found = stale(world, M1, "https://two.example.org:2379", BALANCER)
    assert found is not None
    assert (found.missing, found.expected) == ((M3,), (M1, M2, M3, BALANCER))


def test_an_unlisted_member_that_advertises_loopback_takes_it_from_nobody() -> None:
    world = deployed()
    world.more = (replace(OLD, client_urls=(OWN,)),)
    assert stale(world, OWN) is None


def test_a_member_at_a_new_address_leaves_its_old_one() -> None:
    world = deployed()
    moved = replace(world.entry(world[3]), peer_urls=("https://198.51.100.3:2380",), client_urls=(BALANCER,))
    world.entries["master-3"] = moved
    observation = seen(world, M1, M2, BALANCER)
    (found,) = stale_clients(cluster_state(world.cluster, observation))
    assert (found.leaving, found.expected) == ((BALANCER,), (M1, M2, M3))
    # After the change, with what was known before it.
    before = quorum_member_list(observation)
    after = quorum_member_list(deployed().observe())
    assert before is not None
    assert after is not None
    known = endpoint_owners(world.cluster, (after, before), observation.hosts)
    assert stale_client(world[1].member, (M1, M2, BALANCER), known) == found


def test_a_member_at_a_new_address_keeps_a_url_that_it_still_advertises() -> None:
    world = deployed()
    entry = replace(world.entry(world[3]), client_urls=(M3, BALANCER))
    after = MemberList(1, 1, (*world.live_list()[:2], entry))
    before = MemberList(1, 1, (*world.live_list()[:2], replace(entry, peer_urls=("https://198.51.100.3:2380",))))
    for lists in ((after, before), (before, after)):
        assert stale_client(world[1].member, (M1, M2, BALANCER), endpoint_owners(world.cluster, lists, {})) is None


def test_a_member_that_is_to_come_is_missing() -> None:
    world = deployed(3)
    node = world[3]
    node.data = EMPTY
    node.manifest = None
    node.up = False
    node.published = False
    world.unlisted = frozenset({"master-3"})
    found = stale(world, M1, M2)
    assert found is not None
    assert found.missing == (M3,)
    told = lines(world, seen(world, OWN, number=3))
    assert Mentions("https://127.0.0.1:2379", "own host", "not a member yet", "unchanged") in told.splitlines()


def test_without_a_quorum_nothing_is_judged() -> None:
    world = deployed()
    for number in (2, 3):
        world[number].up = False
    observation = seen(world, M1, GONE)
    assert stale_clients(cluster_state(world.cluster, observation)) == ()
    assert plan_endpoint_updates(cluster_state(world.cluster, observation), world.names) == ()
    assert Mentions("without a quorum", "compared") in lines(world, observation).splitlines()


def test_one_api_server_a_wave_in_inventory_order_and_within_the_scope() -> None:
    world = deployed()
    observation = seen(world, M1, M2, GONE, number=1)
    for number in (2, 3):
        text = KUBEADM.replace("https://127.0.0.1:2379", f"{M1},{M2}")
        observation = with_manifest(world, text, number, observation)
    waves = plan_endpoint_updates(cluster_state(world.cluster, observation), world.names)
    assert [[step.id for step in wave] for wave in waves] == [
        [f"master-{number}/replace-etcd-servers"] for number in (1, 2, 3)
    ]
    ((first,), *_) = waves
    assert first.reason == Mentions("--etcd-servers", f"{GONE} belongs to no", f"{M3} is missing", without=[M1, M2])
    assert not first.disruptive
    assert [line for line in first.diff.splitlines()[2:] if line[0] in "+-"] == [
        f"-    - --etcd-servers={M1},{M2},{GONE}",
        f"+    - --etcd-servers={M1},{M2},{M3}",
    ]
    assert [
        wave[0].host for wave in plan_endpoint_updates(cluster_state(world.cluster, observation), {"master-2"})
    ] == ["master-2"]


def test_a_manifest_that_cannot_be_edited_is_named_and_has_no_step() -> None:
    world = deployed()
    observation = seen(world, M1, M2, more=f"\n    - --etcd-servers={GONE}")
    assert not plan_endpoint_updates(cluster_state(world.cluster, observation), world.names)
    assert "set it by hand, since" in lines(world, observation)
    assert Mentions("cannot edit", "--etcd-servers", "2 times") in lines(world, observation).splitlines()
    path = layout(world[1].member.settings).apiserver_manifest
    observation = seen(world, M1, M2)
    observation.hosts["master-1"].files[path] = FileState("link")
    assert not plan_endpoint_updates(cluster_state(world.cluster, observation), world.names)
    assert Mentions("by hand", path, "found link") in lines(world, observation).splitlines()


def test_the_api_server_of_a_cluster_that_others_built_gets_its_members_too() -> None:
    world = deployed()
    cluster = make_cluster(3, etcd_preset="kubeadm")
    observation = seen(world, M1, GONE)
    observation = replace(
        observation, hosts={name: replace(host, texts=dict(host.texts)) for name, host in observation.hosts.items()}
    )
    ((step,),) = plan_endpoint_updates(cluster_state(cluster, observation), world.names)
    assert (step.host, step.action) == ("master-1", "replace-etcd-servers")


def test_every_api_server_is_named_with_what_it_asks() -> None:
    world = deployed()
    assert lines(world, world.observe()) == ""
    first, *more = lines(world, seen(world, M1, M2, GONE, BALANCER)).splitlines()
    assert first == Mentions(
        "master-1",
        f"{M1}, {M2}, {GONE}, {BALANCER}",
        f"{GONE} belongs to no",
        f"{M3} is missing",
        f"--etcd-servers={M1},{M2},{M3},{BALANCER};",
        "`nornir-etcd members apply --update-",
    )
    assert more == [Mentions("master-1", BALANCER, "known member", "unchanged")]
    for servers, verdict in (
        ((OWN,), ("own host", "unchanged")),
        ((M2,), ("only master-2", "unchanged")),
        ((M3, M2, M1), ("all members",)),
        ((BALANCER,), ("load balancer", "unchanged")),
    ):
        asked = ", ".join(servers)
        assert lines(world, seen(world, *servers)) == Mentions("master-1", f"uses {asked}:", *verdict, lines=1)


def test_servers_of_a_single_resource_are_named_if_they_are_gone_and_never_changed() -> None:
    world = deployed()
    flag = f"\n    - --etcd-servers-overrides=/events#{M1};{GONE},/leases#{M1},apps/x#{BALANCER}"
    observation = seen(world, M1, M2, M3, more=flag)
    assert not stale_clients(cluster_state(world.cluster, observation))
    (_, told) = lines(world, observation).splitlines()
    assert told == Mentions("master-1", "--etcd-servers-overrides", "/events", GONE, "by hand", lines=1)


@pytest.mark.parametrize(
    ("state", "words"),
    [
        (Unknown("crictl: not found"), ("not known", "crictl: not found")),
        (ApiServerState(None, ()), ("runs", "manifest", "not at /")),
        (ApiServerState(Unknown("not valid YAML:"), ()), ("not valid YAML:",)),
    ],
)
def test_one_that_could_not_be_read_is_named(state: Maybe[ApiServerState | None], words: tuple[str, ...]) -> None:
    world = deployed()
    world[2].apiserver = state
    assert Mentions("master-2", "kube-apiserver", *words) in lines(world, world.observe()).splitlines()
    assert not plan_endpoint_updates(world.state, world.names)


texts = (
    st.text(max_size=30) | st.sampled_from([OWN, M1, M2, M3, M4, GONE, BALANCER]) | st.from_regex(r"https?://\S{1,20}")
)


@given(st.lists(texts, max_size=6))
@example([GONE, OWN])
def test_what_a_list_becomes_is_left_alone_and_loses_nothing_but_members(servers: list[str]) -> None:
    world = deployed()
    known = endpoint_owners(world.cluster, (), {})
    found = stale_client(world[1].member, servers, known)
    if found is None:
        return
    local = [url for url in servers if (place := parse_endpoint(url)) and is_loopback(place.host)]
    assert found.expected[0] in {M1, *local}, "a loopback address of its own member stays"
    assert found.expected[1:3] == (M2, M3)
    assert stale_client(world[1].member, found.expected, known) is None
    dropped = [parse_endpoint(url) for url in servers if url not in found.expected]
    assert all(place is not None and (place.scheme, place.port) == ("https", 2379) for place in dropped)

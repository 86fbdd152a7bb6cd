"""A member may have several URLs: IPv4 and IPv6, two networks, or a name. They stay, and no other member gets them."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv6Address
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.adoption.members import ClusterMember
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.etcd.answers import MemberInfo, MemberList
from nornir_etcd.etcd.urls import host_in, normal_host, normal_url
from nornir_etcd.model.cluster import Member, load_clusters
from nornir_etcd.model.definition import advertised_address, command_flags
from nornir_etcd.model.ids import cluster_id, member_id
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import DataDirectory, FileState, HostObservation
from nornir_etcd.model.own_urls import is_cut_off, peer_urls_in, url_flags
from nornir_etcd.model.sibling import replace_words, sibling_addresses
from nornir_etcd.model.state import initial_cluster, joining_start, restored_cluster_id
from nornir_etcd.plan.apiserver.owners import endpoint_owners, group_by_owner
from nornir_etcd.plan.live import LiveMember
from nornir_etcd.plan.members.differences import member_differences
from nornir_etcd.plan.ports import is_blocked
from nornir_etcd.settings import HostVariables
from tests.unit.builders import deployed
from tests.unit.refused import Refused
from tests.unit.rendered import expected_text

if TYPE_CHECKING:
    from nornir_etcd.plan.members.differences import Differences

CLUSTER_ID = 0xC1
SHAPES = {
    "IPv4 first": ("192.0.2.{}", "[2001:db8::{}]"),
    "IPv6 first, and spelled out": ("[2001:0DB8:0:0:0:0:0:00{}]", "192.0.2.{}"),
    "a name": ("Etcd-{}.example.com", "192.0.2.{}"),
    "two networks": ("10.0.0.{}", "192.0.2.{}"),
}
every_shape = pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
DATA = {"etcd_preset": "kubeadm", "etcd_version": "3.5.24-0", "etcd_image": "registry.k8s.io/etcd:3.5.24-0"}
SINGLE = ("192.0.2.{}",)
DUAL = SHAPES["IPv4 first"]
POD = """\
apiVersion: v1
kind: Pod
metadata:
  name: etcd
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls={clients}
    - --initial-advertise-peer-urls={peers}
    - --listen-client-urls=https://127.0.0.1:2379,{listen_clients}
    - --listen-peer-urls={listen_peers}
    - --name=node{number}
    image: registry.k8s.io/etcd:3.5.24-0
    name: etcd
"""
Shape = tuple[str, ...]


def urls(shape: Shape, number: int, port: int = 2380) -> tuple[str, ...]:
    return tuple(f"https://{host.format(number)}:{port}" for host in shape)


def bound(shape: Shape) -> Shape:
    return tuple(host for host in shape if "example" not in host)


def pod(shape: Shape, number: int) -> str:
    return POD.format(
        number=number,
        clients=",".join(urls(shape, number, 2379)),
        peers=",".join(urls(shape, number)),
        listen_clients=",".join(urls(bound(shape), number, 2379)),
        listen_peers=",".join(urls(bound(shape), number)),
    )


def entry(shape: Shape, number: int, *, healthy: bool = True) -> LiveMember:
    return LiveMember(number, f"node{number}", urls(shape, number), urls(shape, number, 2379), False, healthy=healthy)


def host(shape: Shape, number: int, *, has: str = "manifest data", address: str = "", **values: Any) -> MemberState:
    """Return a member of kubeadm's whose host has some of: manifest, former, data."""
    variables = HostVariables(f"node{number}", address or f"192.0.2.{number}", (("data", DATA),))
    (cluster,), _ = load_clusters([variables])
    observed = {
        "addresses": frozenset(normal_host(own.format(number)) for own in bound(shape)),
        "data": DataDirectory("member", number, CLUSTER_ID) if "data" in has else DataDirectory("absent"),
    }
    member = MemberState.of(cluster.members[0], HostObservation(f"node{number}", **(observed | values)))
    for name, path in (("manifest", member.paths.definition), ("former", member.paths.former)):
        member.host.files[path] = FileState("file" if name in has else "absent")
        if name in has:
            member.host.texts[path] = pod(shape, number)
    return member


def text_of(member: MemberState, *others: MemberState) -> str:
    cluster = replace(deployed().cluster, members=(member, *others))
    return expected_text(member, cluster, templates={}, trusted=None, members=others)


def differences(member: MemberState, *entries: LiveMember) -> Differences:
    return member_differences([member], entries, CLUSTER_ID, {})


@given(st.ip_addresses(v=6).filter(lambda address: not address.ipv4_mapped))
def test_all_spellings_of_an_address_are_one_url(address: IPv6Address) -> None:
    assert normal_url(f"https://[{address.exploded.upper()}]:2380") == f"https://[{address}]:2380"


@every_shape
def test_a_healthy_member_needs_no_change_by_whichever_address_it_is_known(shape: Shape) -> None:
    for address in map(host_in, urls(shape, 11)):
        member = host(shape, 11, address=address)
        found = differences(member, entry(shape, 11))
        assert (found.changes, found.refusals, found.notes) == ([], [], [])
        assert text_of(member) == member.definition
        assert advertised_address(member.definition or "", address) == address


@every_shape
def test_a_repaired_member_joins_with_all_its_urls_as_they_are_spelled(shape: Shape) -> None:
    member = host(shape, 12, has="former")
    assert peer_urls_in(text_of(member, host(SINGLE, 11)), member) == urls(shape, 12)
    learner = MemberInfo(7, "", urls(shape, 12), (), is_learner=True)
    start = joining_start(member, MemberList(CLUSTER_ID, 11, (entry(shape, 11), learner)))
    assert start is not None
    assert start.initial_cluster.split(",") == [f"node{at}={url}" for at in (11, 12) for url in urls(shape, at)]


def test_its_urls_stay_if_the_others_have_been_upgraded_since() -> None:
    member = host(DUAL, 12, has="former")
    member.host.texts[member.paths.former] = pod(DUAL, 12).replace("3.5.24", "3.5.21")
    text = text_of(member, host(SINGLE, 11))
    assert "3.5.24" in text
    assert url_flags(text) == url_flags(pod(DUAL, 12))


@every_shape
def test_a_wiped_host_gets_the_urls_of_its_entry_before_that_is_removed(shape: Shape) -> None:
    lost = entry(shape, 12, healthy=False)
    member = replace(host(shape, 12, has=""), entry=lost)
    assert differences(member, lost).changes[0].clears
    text = text_of(member, host(shape, 11))
    assert {name: set(map(normal_url, value.split(","))) for name, value in url_flags(text).items()} == {
        name: set(map(normal_url, value.split(","))) for name, value in url_flags(pod(shape, 12)).items()
    }
    member.host.texts[member.paths.former] = text
    assert not differences(member, lost).changes[0].clears


@every_shape
@pytest.mark.parametrize("own", ["192.0.2.{}", "[2001:db8:1::{}]"])
def test_a_new_host_gets_no_address_of_its_sibling(shape: Shape, own: str) -> None:
    member = host((own,), 14, has="", address=normal_host(own.format(14)))
    sibling = host(shape, 11)
    assert url_flags(text_of(member, sibling)) == url_flags(pod((own,), 14))
    assert set(sibling_addresses(sibling, [sibling, member])) == set(map(host_in, urls(shape, 11)))


def test_a_new_host_with_a_name_listens_on_all_addresses() -> None:
    flags = command_flags(text_of(host(SINGLE, 14, has="", address="new.example.com"), host(DUAL, 11)))
    assert flags["initial-advertise-peer-urls"] == "https://new.example.com:2380"
    assert (flags["listen-peer-urls"], flags["listen-client-urls"]) == ("https://0.0.0.0:2380", "https://0.0.0.0:2379")


def test_an_ipv6_address_is_not_found_in_a_longer_one() -> None:
    assert replace_words("fd00::1 fd00::1:2 a:fd00::1", {"fd00::1": "new"}) == "new fd00::1:2 a:fd00::1"


def test_a_repair_is_refused_if_the_host_lacks_the_second_address() -> None:
    member = host(DUAL, 12, has="manifest", addresses=frozenset({"192.0.2.12"}))
    (refusal,) = differences(member, entry(DUAL, 12, healthy=False)).refusals
    assert refusal == Refused("member.unbindable", "node12", "2001:db8::12")


def test_a_learner_that_was_added_with_one_of_its_urls_is_added_again() -> None:
    learner = LiveMember(7, "", urls(SINGLE, 12), (), True, healthy=False)
    changes = differences(host(DUAL, 12, has="former"), learner).changes
    assert [(change.kind, change.peer_url) for change in changes] == [
        ("remove", urls(SINGLE, 12)[0]),
        ("add", ",".join(urls(DUAL, 12))),
    ]


@pytest.mark.parametrize("keeps_ipv6", [True, False])
def test_a_member_with_another_address_keeps_those_that_its_host_still_has(keeps_ipv6: bool) -> None:
    held = {"192.0.2.99", "2001:db8::12"} if keeps_ipv6 else {"192.0.2.99"}
    member = host(DUAL, 12, address="192.0.2.99", addresses=frozenset(held))
    expected = ("https://192.0.2.99:2380", "https://[2001:db8::12]:2380")[: len(held)]
    found = differences(member, entry(DUAL, 12))
    assert [(change.kind, change.peer_url) for change in found.changes] == [("update", ",".join(expected))]
    flags = url_flags(text_of(member))
    assert flags["listen-peer-urls"] == flags["initial-advertise-peer-urls"] == ",".join(expected)
    assert is_cut_off(member) == bool(found.notes) == (not keeps_ipv6)


@every_shape
def test_restored_members_have_their_urls_also_while_they_are_stopped(shape: Shape) -> None:
    expected = cluster_id([member_id(urls(shape, 11), "token"), member_id(urls(SINGLE, 12), "token")])
    for has in ("manifest", "former"):
        members = [host(shape, 11, has=has), host(SINGLE, 12, has=has)]
        assert initial_cluster(members) == ",".join(
            [*(f"node11={url}" for url in urls(shape, 11)), "node12=https://192.0.2.12:2380"]
        )
        assert restored_cluster_id(members, "token") == expected


def test_an_api_server_may_use_the_second_address_of_a_member_that_is_being_repaired() -> None:
    member = host(DUAL, 12, has="former")
    cluster = replace(deployed().cluster, members=(Member(member.name, member.address, member.settings),))
    owners = endpoint_owners(cluster, (), {member.name: member.host})
    assert group_by_owner(member, urls(DUAL, 12, 2379), owners).hosts_by_url == dict.fromkeys(
        urls(DUAL, 12, 2379), "node12"
    )


@pytest.mark.parametrize(("second", "blocked"), [("open", False), ("silent", True)])
def test_a_link_is_only_blocked_at_all_addresses(second: Any, blocked: bool) -> None:
    state = deployed().state
    source = state.members[0]
    target = replace(state.members[1], entry=entry(DUAL, 12))
    details = source.host_details._replace(peers={"192.0.2.12": "silent", "2001:db8::12": second})
    assert is_blocked(replace(source, host=replace(source.host, host_details=details)), target, state) == blocked


@pytest.mark.parametrize(
    ("shape", "hostname", "near", "address"),
    [
        (DUAL, "2001:db8::12", "", "2001:db8::12"),
        (DUAL, "2001:db8::12", "192.0.2.13", "192.0.2.12"),
        (SHAPES["two networks"], "192.0.2.12", "", "192.0.2.12"),
        (SHAPES["a name"], "192.0.2.12", "", "192.0.2.12"),
        (SHAPES["a name"], "etcd-12.example.com", "", "etcd-12.example.com"),
    ],
)
def test_adopt_takes_the_address_that_all_reach(shape: Shape, hostname: str, near: str, address: str) -> None:
    connection = Connection(hostname, None, "root", None, {}, "")
    assert ClusterMember("", entry(shape, 12), connection, near=near).address == address

"""Client URLs, the margin of a cluster, and membership if only endpoints are known."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import Check
from nornir_etcd.checks.members import membership
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.model.observation import EndpointObservation, HostObservation
from nornir_etcd.unknown import NOT_ASKED, Unknown
from tests.mentions import Mentions
from tests.unit.builders import NOW, World, authority, deployed
from tests.unit.checks.seen import CRITICAL, OK, UNKNOWN, WARNING, endpoint, findings, status

if TYPE_CHECKING:
    from nornir_etcd.report.model import Finding, Severity

REFUSED = Unknown("the client certificate refused")
SILENT = Unknown("no answer within 3 s")


def undeclared(size: int = 3) -> World:
    """Return a healthy cluster of which endpoints alone are known."""
    world = deployed(size)
    members = tuple(replace(member, peer_port=None) for member in world.cluster.members)
    world.cluster = replace(world.cluster, members=members, declared=False, ca=authority().pem)
    for node in world.nodes.values():
        node.error = Unknown("not asked (--no-ssh)")
    return world


def blind(world: World, *names: str) -> None:
    """Leave members whose port is open and who cannot be asked."""
    for name in names:
        endpoint(world, name, status=REFUSED, read_seconds=REFUSED, members=REFUSED, alarms=REFUSED, blind=REFUSED)


def margin(world: World) -> Finding:
    return findings(world)["cluster.quorum", "example"]


@pytest.mark.parametrize(
    ("urls", "severity", "told"),
    [
        (("https://192.0.2.11:2379",), OK, "advertises its client URL"),
        (("https://192.0.2.11:2379/",), OK, "advertises its client URL"),
        (("HTTPS://192.0.2.11:2379",), OK, "advertises its client URL"),
        (("http://192.0.2.11:2379",), WARNING, "http://192.0.2.11:2379 is without TLS"),
        (("https://127.0.0.1:2379",), WARNING, "https://127.0.0.1:2379 works only"),
        (("https://localhost:2379",), WARNING, "works only on the host itself"),
        (("https://192.0.2.11:2379", "https://[::1]:2379"), WARNING, "[::1]:2379 works only"),
        (("https://192.0.2.99:2379",), WARNING, "expected https://192.0.2.11:2379, found https://192.0.2.99:2379"),
        (("https://192.0.2.11:12379",), WARNING, "expected https://192.0.2.11:2379, found https://192.0.2.11:12379"),
        (("nonsense",), WARNING, "nonsense is without TLS"),
        ((), UNKNOWN, "it has never started"),
    ],
)
def test_the_client_urls_that_a_member_advertises_are_checked(
    urls: tuple[str, ...], severity: Severity, told: str
) -> None:
    world = deployed()
    world.entries["master-1"] = replace(world.entry(world[1]), client_urls=urls)
    one = findings(world)["member.client_urls", "master-1"]
    assert (one.severity, told in one.message) == (severity, True)


def test_two_spellings_of_one_address_are_the_same_client_url() -> None:
    world = deployed(etcd_version="3.5.16-0")
    member = replace(world[1].member, address="2001:db8::1")
    world.cluster = replace(world.cluster, members=(member, *world.cluster.members[1:]))
    urls = ("https://[2001:0db8:0::1]:2379",)
    peers = (member.peer_url,)
    world.entries["master-1"] = replace(world.entry(world[1]), client_urls=urls, peer_urls=peers)
    assert findings(world)["member.client_urls", "master-1"].severity is OK


@pytest.mark.parametrize(("size", "message"), [(1, "one more"), (2, "one more"), (3, "1 more may"), (5, "2 more may")])
def test_a_healthy_cluster_tolerates_the_failures_that_its_size_allows(size: int, message: str) -> None:
    one = margin(deployed(size))
    assert one.severity is OK
    assert message in one.message


@pytest.mark.parametrize(
    ("size", "down", "severity", "message"),
    [
        (3, 1, WARNING, Mentions("2 of 3", "one more failure")),
        (5, 1, OK, Mentions("4 of 5", "1 more")),
        (5, 2, WARNING, Mentions("3 of 5", "one more failure")),
        (3, 2, CRITICAL, Mentions("no quorum", "none of 3", "2")),
        (3, 3, CRITICAL, Mentions("no quorum")),
        (1, 1, CRITICAL, Mentions("no quorum", "the only member")),
    ],
)
def test_the_margin_of_a_cluster_with_members_down(size: int, down: int, severity: Severity, message: Mentions) -> None:
    world = deployed(size)
    for number in range(1, down + 1):
        world[number].up = False
    one = margin(world)
    assert (one.severity, one.message) == (severity, message)


def test_a_learner_neither_votes_nor_counts() -> None:
    world = deployed(5)
    world.entries["master-5"] = replace(world.entry(world[5]), is_learner=True)
    assert margin(world).evidence["voters"] == "4"
    assert margin(world).message == Mentions("4 of 4", "1 more")


def test_members_that_could_not_be_asked_leave_the_margin_unknown_unless_it_is_enough() -> None:
    world = deployed(3)
    blind(world, "master-3")
    assert margin(world).severity is UNKNOWN
    assert margin(world).message == Mentions("1 could not", "between 0 and 1")


def test_a_member_that_could_not_be_asked_does_not_hide_a_margin_that_is_gone() -> None:
    world = deployed(3)
    world[3].up = False
    blind(world, "master-2")
    one = margin(world)
    assert (one.severity, one.message) == (
        WARNING,
        Mentions("1 of 3", "one more failure"),
    ), "a quorum has answered, so the one that could not be asked is part of it"


@pytest.mark.parametrize("has_status", [False, True])
def test_one_answered_read_shows_a_quorum_whatever_the_status(has_status: bool) -> None:
    world = deployed(3)
    for name in ("master-2", "master-3"):
        endpoint(world, name, status=SILENT, read_seconds=SILENT, members=SILENT, alarms=SILENT)
    if has_status:
        status(world, "master-1", leader=0)
    else:
        endpoint(world, "master-1", status=SILENT)
    one = margin(world)
    assert (one.severity, one.message) == (UNKNOWN, Mentions("a quorum answers", "not known"))


def test_a_lost_quorum_is_unknown_if_no_member_answers() -> None:
    world = deployed(3)
    blind(world, "master-1", "master-2", "master-3")
    assert margin(world).severity is UNKNOWN
    for name in world.names:
        endpoint(world, name, client_port=SILENT, blind=SILENT)
    assert margin(world).severity is UNKNOWN


def test_a_member_that_knows_no_leader_speaks_for_a_lost_quorum() -> None:
    world = deployed(3)
    for name in world.names:
        endpoint(world, name, read_seconds=SILENT, members=SILENT, alarms=SILENT)
        status(world, name, leader=0)
    for name in ("master-2", "master-3"):
        endpoint(world, name, client_port=SILENT, status=SILENT, blind=SILENT)
    assert margin(world).severity is CRITICAL


def test_endpoints_are_found_as_the_members_as_which_they_answer() -> None:
    world = undeclared()
    for number, node in enumerate(world.nodes.values()):
        # Behind an address of its own, such as a tunnel's, and under a name that no endpoint has.
        world.entries[node.name] = replace(
            world.entry(node), name=f"etcd-{number}", client_urls=(f"https://10.9.9.{number}:2379",), peer_urls=("x",)
        )
    found = findings(world)
    for name in world.names:
        for code in ("member.missing", "member.unstarted", "member.learner", "member.client_urls", "member.unhealthy"):
            assert found[code, name].severity is OK, code
    assert margin(world).severity is OK
    assert not {code for code, _ in found} & {"member.unexpected", "member.unlisted", "cert.placed", "ca.shared"}


def test_an_endpoint_that_does_not_answer_is_found_by_its_client_url() -> None:
    world = undeclared()
    endpoint(world, "master-3", client_port=False, status=SILENT, read_seconds=SILENT, members=SILENT)
    found = findings(world)
    assert found["member.missing", "master-3"].severity is OK
    assert ("member.unlisted", "example") not in found
    assert margin(world).severity is WARNING


def test_who_is_live_and_no_endpoint_is_unlisted_and_its_health_unknown() -> None:
    world = undeclared()
    extra = MemberInfo(0x77, "etcd-9", ("https://10.9.9.9:2380",), ("https://10.9.9.9:2379",), is_learner=False)
    world.more = (extra,)
    found = findings(world)
    one = found["member.unlisted", "example"]
    assert (one.severity, one.remedy) == (WARNING, "pass its endpoint as well: https://10.9.9.9:2379")
    assert found["cluster.size", "example"].severity is WARNING, "the live list counts"
    assert margin(world).severity is UNKNOWN


def test_two_endpoints_of_one_member_count_once() -> None:
    world = undeclared()
    told = world.observe().endpoints["master-1"].status
    assert not isinstance(told, Unknown)
    endpoint(world, "master-2", status=told)
    assert margin(world).evidence["healthy"] == "2"
    assert ("member.unlisted", "example") in findings(world)


def test_an_endpoint_of_another_cluster_is_critical_and_named() -> None:
    world = undeclared()
    status(world, "master-3", cluster_id=0xBBB, member_id=0xAAA)
    one = findings(world)["member.missing", "master-3"]
    assert one.severity is CRITICAL
    assert one.message == Mentions("member aaa", "cluster bbb", "member list")


def test_the_same_member_id_in_another_cluster_is_another_member() -> None:
    world = undeclared()
    status(world, "master-3", cluster_id=0xBBB)
    assert findings(world)["member.missing", "master-3"].severity is CRITICAL


def test_loopback_is_no_fault_of_a_member_that_is_asked_there() -> None:
    world = undeclared(1)
    (member,) = world.cluster.members
    for address, severity in (("127.0.0.1", OK), ("192.0.2.11", WARNING)):
        world.cluster = replace(world.cluster, members=(replace(member, address=address),))
        world.entries["master-1"] = replace(world.entry(world[1]), client_urls=("https://127.0.0.1:2379",))
        assert findings(world)["member.client_urls", "master-1"].severity is severity


@pytest.mark.parametrize(
    ("served", "why", "is_other_server", "severity"),
    [
        (Unknown("expected a TLS server"), SILENT, False, CRITICAL),
        (b"a certificate", Unknown("found a TLS server without HTTP/2"), True, CRITICAL),
        (b"a certificate", Unknown("a certificate for localhost, not etcd-3"), False, UNKNOWN),
        (b"a certificate", REFUSED, False, UNKNOWN),
    ],
)
def test_a_server_that_is_not_etcd_is_distinguished_from_an_etcd_that_cannot_be_asked(
    served: object, why: Unknown, is_other_server: bool, severity: Severity
) -> None:
    world = undeclared()
    world.entries["master-3"] = replace(world.entry(world[3]), client_urls=("https://10.9.9.9:2379",))
    endpoint(world, "master-3", served_client=served, status=why, read_seconds=why, members=why, alarms=why, blind=why)
    endpoint(world, "master-3", is_other_server=is_other_server)
    one = findings(world)["member.missing", "master-3"]
    assert (one.severity, why.reason in one.message) == (severity, True)


def test_of_endpoints_of_which_none_answers_nothing_is_ok() -> None:
    world = undeclared()
    blind(world, *world.names)
    codes = {kind.code for kind in membership.check.kinds}
    assert {one.severity for (code, _), one in findings(world).items() if code in codes} == {UNKNOWN}


def test_a_member_that_others_have_added_is_to_be_adopted_when_it_has_joined() -> None:
    world = deployed()
    stranger = MemberInfo(99, "", ("https://192.0.2.99:2380",), (), is_learner=True)
    world.more = (stranger,)
    assert findings(world)["member.unexpected", "example"].remedy == Mentions("wait", "`nornir-etcd adopt`")
    world.more = (MemberInfo(99, "new", stranger.peer_urls, ("https://192.0.2.99:2379",), is_learner=False),)
    assert findings(world)["member.unexpected", "example"].remedy.startswith("to keep it, run `nornir-etcd adopt`")


def test_a_host_that_has_lost_the_address_of_its_member_is_named_also_without_a_quorum(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = deployed(1)
    world[1].up = False
    monkeypatch.setattr(membership, "lost_addresses", lambda _: {"192.0.2.99": "192.0.2.11"})
    one = findings(world)["member.missing", "master-1"]
    assert one.message == Mentions("192.0.2.99", "no longer")
    assert "run `nornir-etcd members apply`" in one.remedy


def test_a_member_with_another_address_in_the_inventory_is_moved_and_not_unexpected() -> None:
    world = deployed()
    world.entries["master-3"] = replace(world.entry(world[3]), peer_urls=("https://192.0.2.130:2380",))
    told = findings(world)
    assert "run `nornir-etcd members apply`" in told["member.missing", "master-3"].remedy
    assert ("member.unexpected", "example") not in told or told["member.unexpected", "example"].severity == OK


def test_a_member_that_two_endpoints_lead_to_is_healthy_if_one_of_them_answers() -> None:
    state = undeclared().state
    unasked = EndpointObservation(client_port=True, blind=SILENT)
    twin = replace(state.members[2], name="another address", endpoint=unasked)
    for members in ((*state.members, twin), (twin, *state.members)):
        seen = ClusterFacts(replace(state, members=members), {}, NOW)
        assert membership._check_quorum(Check("cluster.quorum", "example", seen)).severity is OK


@pytest.mark.parametrize(("outdated", "severity"), [(["master-1"], OK), (["master-1", "master-2"], CRITICAL)])
def test_a_member_that_starts_after_the_list_was_read_has_started(outdated: list[str], severity: Severity) -> None:
    world = deployed()
    listed = world.observe().endpoints["master-1"].members
    starting = world.entry(world[2])
    entries = tuple(replace(info, client_urls=()) if info == starting else info for info in listed.members)
    for name in outdated:
        endpoint(world, name, members=listed._replace(members=entries))
    assert findings(world)["member.unstarted", "master-2"].severity is severity


@pytest.mark.parametrize("stopped", [2, 3])
def test_hosts_that_were_not_asked_are_not_called_down_or_lost(stopped: int) -> None:
    world = deployed(3)
    for number in (1, 2, 3):
        world[number].up = number > stopped
    hosts = {name: HostObservation(name, Unknown(f"{NOT_ASKED} (--no-ssh)")) for name in world.names}
    finding = findings(world, replace(world.observe(), hosts=hosts))["cluster.quorum", "example"]
    assert finding.severity is CRITICAL
    assert finding.remedy == Mentions("nornir-etcd verify", "SSH", without=["--lost", "start the hosts"])

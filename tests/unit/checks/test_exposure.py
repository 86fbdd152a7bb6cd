"""Which sockets are read without a certificate, what the answers mean, and that an open member stops no work."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.checks.nightly import reason_not_to_change
from nornir_etcd.engine.fleet import _add_to_tally
from nornir_etcd.engine.outcome import with_harm
from nornir_etcd.etcd.versions import advised_release, parse_version
from nornir_etcd.model.exposure import SCHEMES, TLS_FIRST, Access, Exposure, ExposureTarget
from nornir_etcd.model.observation import Listener
from nornir_etcd.model.targets import known_targets, listening_targets, with_answers
from nornir_etcd.plan.rollout import RolloutProgress
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.unknown import Unknown
from tests.unit.builders import deployed
from tests.unit.checks.seen import CRITICAL, DEAD, OK, UNKNOWN, WARNING, bad, explained, findings, found, status

if TYPE_CHECKING:
    from nornir_etcd.etcd.transport import Port
    from nornir_etcd.model.exposure import Answer
    from nornir_etcd.report.model import Severity
    from nornir_etcd.unknown import Maybe
    from tests.unit.builders import World

MUTUAL = {"cert-file": "a", "trusted-ca-file": "b"}
NO_FORWARDING = Unknown("sshd forwards no connections")


def plain(address: str, answer: Maybe[Answer] = "open", port: Port = "client") -> Access:
    return Access(ExposureTarget(address, 4001, port, ("http",), "none"), port, "http", answer, "3.5.28")


def exposed(*accesses: Access, is_complete: Maybe[bool] = True) -> World:
    world = deployed()
    world.seen = world.observe()
    world.seen.exposures["master-1"] = Exposure(accesses, is_complete)
    return world


@pytest.mark.parametrize(
    ("flags", "address", "schemes"),
    [
        ({"listen-client-urls": "https://10.0.0.1:2379", **MUTUAL}, "10.0.0.1", TLS_FIRST),
        ({"listen-client-urls": "https://0.0.0.0:2379", **MUTUAL}, "::", TLS_FIRST),
        ({"listen-client-urls": "https://localhost:2379", **MUTUAL}, "::ffff:127.0.0.1", TLS_FIRST),
        ({"listen-client-urls": "https://[FD00:0::1]:2379/", **MUTUAL}, "fd00::1", TLS_FIRST),
        ({"listen-client-urls": "https://10.0.0.1:2379,http://127.0.0.1:2379", **MUTUAL}, "10.0.0.1", TLS_FIRST),
        ({"listen-client-urls": "https://10.0.0.1:2379,http://127.0.0.1:2379", **MUTUAL}, "127.0.0.1", ("http",)),
        ({"listen-client-urls": "https://0.0.0.0:2379,http://0.0.0.0:2379", **MUTUAL}, "::", ("http",)),
        ({"listen-client-urls": "https://10.0.0.1:2379", "cert-file": "a"}, "10.0.0.1", ("https",)),
        ({"listen-client-urls": "https://10.0.0.1:2379", "trusted-ca-file": "b"}, "10.0.0.1", ("https",)),
        ({"listen-client-urls": "https://10.0.0.1:2379", "config-file": "c", **MUTUAL}, "10.0.0.1", SCHEMES),
        ({"listen-client-urls": "https://10.0.0.1:2379", **MUTUAL}, "10.0.0.2", SCHEMES),
        ({"listen-client-urls": "https://10.0.0.1:1", "listen-metrics-urls": "http://0.0.0.0:2379"}, "::", ()),
        ({}, "127.0.0.1", ("http",)),
        (None, "10.0.0.1", SCHEMES),
    ],
)
def test_a_socket_is_read_unless_it_only_serves_metrics(
    flags: dict[str, str] | None, address: str, schemes: tuple[str, ...]
) -> None:
    assert [target.schemes for target in listening_targets([Listener(2379, address)], flags)] == [schemes]


@given(st.text("htps:/[]0123.,lunix ", max_size=40), st.ip_addresses())
def test_no_url_hides_a_socket_of_an_etcd_without_a_ca(urls: str, address: object) -> None:
    (target,) = listening_targets([Listener(2379, str(address))], {"listen-client-urls": urls, "cert-file": "a"})
    assert target.schemes


@pytest.mark.parametrize(
    ("flags", "address", "answer", "expected"),
    [
        (MUTUAL, "10.0.0.1", "closed", ["closed", "closed", None, None]),
        (MUTUAL, "10.0.0.1", None, [None] * 4),
        (MUTUAL, "10.0.0.2", "closed", [None] * 4),
        ({"cert-file": "a"}, "10.0.0.1", "closed", [None] * 4),
        ({"config-file": "c", **MUTUAL}, "10.0.0.1", "closed", [None] * 4),
    ],
)
def test_a_refusal_only_counts_for_the_sockets_with_the_same_tls(
    flags: dict[str, str], address: str, answer: Answer | None, expected: list[str | None]
) -> None:
    clients = {"listen-client-urls": "https://10.0.0.1:2379,https://[::1]:2379,http://127.0.0.1:2379"}
    peers = {"listen-peer-urls": "https://10.0.0.1:2380", "peer-cert-file": "a", "peer-trusted-ca-file": "b"}
    sockets = [Listener(2379, host) for host in ("10.0.0.1", "::1", "127.0.0.1")]
    targets = listening_targets([*sockets, Listener(2380, "10.0.0.1")], flags | clients | peers)
    assert [target.answer for target in with_answers(targets, address, {2379: answer})] == expected


@pytest.mark.parametrize(
    ("answer", "severity", "start"),
    [("open", CRITICAL, "anyone"), ("closed", OK, "clients need"), (NO_FORWARDING, OK, "the port could not be tried")],
)
def test_flags_only_count_if_the_port_gives_no_answer(answer: Maybe[Answer], severity: Severity, start: str) -> None:
    access = Access(ExposureTarget("10.0.0.1", 2379, "client", TLS_FIRST, "mutual"), "client", "https", answer)
    finding = found(exposed(access), "tls.open.client")
    assert finding.severity is severity
    assert finding.message.startswith(start)


def test_without_the_host_no_other_address_than_the_members_is_read() -> None:
    member = deployed().state.members[0]
    assert member.entry is not None
    urls = (f"http://{member.address}:4001", "http://127.0.0.1:2379", "http://192.0.2.1:2379", "http://[:x")
    targets = known_targets(replace(member, entry=replace(member.entry, client_urls=urls)))
    assert [(target.address, target.number) for target in targets] == [(member.address, n) for n in (2379, 4001, 2380)]


@pytest.mark.parametrize("port", ["client", "peer"])
@pytest.mark.parametrize(
    ("address", "severity"), [("10.0.0.1", CRITICAL), ("::", CRITICAL), ("127.0.0.1", WARNING), ("::1", WARNING)]
)
def test_the_address_decides_the_severity(port: Port, address: str, severity: Severity) -> None:
    assert bad(exposed(plain(address, port=port))) == {(f"tls.open.{port}", "master-1"): severity}


@pytest.mark.parametrize(
    ("accesses", "severity"),
    [
        ([plain("10.0.0.1", "authenticates")], OK),
        ([plain("10.0.0.1", NO_FORWARDING)], UNKNOWN),
        ([plain("10.0.0.1", NO_FORWARDING), plain("127.0.0.1")], UNKNOWN),
        ([plain("10.0.0.1"), plain("127.0.0.1", NO_FORWARDING)], CRITICAL),
        ([Access(ExposureTarget("127.0.0.1", 2379, "client", SCHEMES, "mutual"), "client", "http", NO_FORWARDING)], OK),
    ],
)
def test_only_a_read_that_was_served_is_open(accesses: list[Access], severity: Severity) -> None:
    assert found(exposed(*accesses), "tls.open.client").severity is severity


@pytest.mark.parametrize(("before", "fixed"), [("3.4.41", "3.4.42"), ("3.5.27", "3.5.28"), ("3.6.8", "3.6.9")])
def test_a_password_alone_is_a_warning_before_the_fix(before: str, fixed: str) -> None:
    access = plain("10.0.0.1", "authenticates")
    finding = found(exposed(access._replace(release=before)), "tls.open.client")
    assert finding.severity is WARNING
    assert finding.remedy.startswith(f"upgrade etcd to {advised_release(parse_version(before))} or later")
    assert bad(exposed(access._replace(release=fixed))) == {}
    assert bad(exposed(access._replace(release="3.7.0"))) == {}
    assert bad(exposed(access._replace(release=before, answer="closed"))) == {}


def test_a_port_that_reports_no_release_is_judged_by_the_members_status() -> None:
    world = exposed(plain("10.0.0.1", "authenticates")._replace(release=""))
    status(world, "master-1", version="3.5.27")
    assert found(world, "tls.open.client").severity is WARNING
    status(world, "master-1", version="")
    assert found(world, "tls.open.client").severity is UNKNOWN


def test_sockets_that_could_not_be_listed_follow_from_the_host() -> None:
    world = deployed()
    world[1].error = DEAD
    world.seen = world.observe()
    world.seen.exposures["master-1"] = Exposure((), DEAD)
    causes = [(one.severity, one.cause and one.cause.code) for one in explained(world) if "tls.open" in one.code]
    assert causes == [(UNKNOWN, "host.unreachable")] * 2


@pytest.mark.parametrize(("answer", "code"), [("open", "tls.open.client"), ("authenticates", "tls.missing")])
def test_a_plain_url_has_one_finding(answer: Answer, code: str) -> None:
    world = exposed(plain("::", answer))
    assert world.seen is not None
    path = world.state.members[0].paths.definition
    texts = world.seen.hosts["master-1"].texts
    texts[path] = texts[path].replace("--listen-client-urls=", "--listen-client-urls=http://0.0.0.0:4001,")
    assert [name for name, _ in bad(world) if name.startswith("tls.")] == [code]


def test_an_open_member_fails_verify_but_stops_no_work_and_hides_no_harm() -> None:
    every = list(findings(exposed(plain("::"), plain("::", port="peer"))).values())
    report = ClusterReport(name="example", outcome=Outcome.CHECKED, members=[], findings=every)
    assert report.exit_code == 1
    assert reason_not_to_change(report, []) == ""
    assert _add_to_tally(RolloutProgress(), report).bad == ()
    assert with_harm(report, "no quorum answers").outcome is Outcome.FAILED
    other = found(exposed(plain("::")), "tls.open.client").model_copy(update={"code": "cluster.hash"})
    unwell = report.model_copy(update={"findings": [*every, other]})
    assert reason_not_to_change(unwell, []) == "the cluster is not well (cluster.hash)"
    assert _add_to_tally(RolloutProgress(), unwell).bad == ("example",)

"""What is wrong, and what only follows from it: every fault alone, and with every other one."""

from __future__ import annotations

import io
import json
from dataclasses import replace
from itertools import combinations
from typing import TYPE_CHECKING

import pytest
from rich.console import Console

from nornir_etcd.checks import KINDS, causes
from nornir_etcd.checks.kinds import EXCEPTION, HOST, Kind
from nornir_etcd.checks.waivers import waive
from nornir_etcd.report.console import report_view
from nornir_etcd.report.members import member_reports
from nornir_etcd.report.model import ClusterReport, Finding, Outcome, Report, Severity
from nornir_etcd.report.problems import headline, problems
from nornir_etcd.unknown import Unknown
from tests.effort import EVERY
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.checks.faults import FAULTS, Fault, faulty
from tests.unit.checks.seen import check, endpoint, evidence, explained
from tests.unit.report import samples

if TYPE_CHECKING:
    from tests.unit.builders import World


def reported(world: World) -> ClusterReport:
    """Return the cluster as verify reports it."""
    members = member_reports(world.cluster, world.seen or world.observe(), changed=(), now=NOW)
    return ClusterReport(name="example", outcome=Outcome.CHECKED, members=members, findings=explained(world))


def exit_code(findings: list[Finding]) -> int:
    return report(ClusterReport(name="x", outcome=Outcome.CHECKED, members=[], findings=findings)).exit_code


def report(cluster: ClusterReport) -> Report:
    return samples.report("verify", cluster)


def test_a_healthy_cluster_has_no_problem() -> None:
    assert [one for one in problems(reported(deployed())) if one.counts] == []


@pytest.mark.parametrize("number", [1, 2])  # the second one leads
@pytest.mark.parametrize("fault", list(FAULTS.values()), ids=list(FAULTS))
def test_a_fault_is_one_problem_that_names_it(fault: Fault, number: int) -> None:
    cluster = reported(faulty((fault, number)))
    (problem,) = (one for one in problems(cluster) if one.counts)
    assert [(one.code, one.subject) for one in problem.findings] == [(fault.code, fault.subject(number))]
    screen = Console(width=80, file=io.StringIO(), color_system=None)
    screen.print(report_view(report(cluster)))
    lines = screen.file.getvalue().splitlines()  # type: ignore[attr-defined]  # of a StringIO
    assert lines[0].startswith(f"example {problem.severity.value.upper()}: ")
    assert fault.of_cluster or f"master-{number}" in lines[0]
    assert len(lines) <= 16


@pytest.mark.costly
@pytest.mark.parametrize("size", [3, pytest.param(5, marks=pytest.mark.long)])
@pytest.mark.parametrize("names", list(combinations(FAULTS, 2))[::EVERY], ids=" and ".join)
def test_of_two_faults_neither_hides_the_other(names: tuple[str, str], size: int) -> None:
    one, other = (FAULTS[name] for name in names)
    findings = explained(faulty((one, 1), (other, 3), size=size))
    found = {
        (finding.code, finding.subject)
        for finding in findings
        if finding.counts and finding.severity is not Severity.OK
    }
    assert {(one.code, one.subject(1)), (other.code, other.subject(3))} <= found
    assert exit_code(findings) == exit_code([finding.model_copy(update={"cause": None}) for finding in findings])


def problem_codes(world: World) -> list[tuple[str, ...]]:
    """Return the codes of what the operator should look at, the most urgent first."""
    return [one.codes for one in problems(reported(world)) if one.counts]


def test_a_certificate_that_is_still_valid_explains_no_member_that_does_not_answer() -> None:
    found = problem_codes(faulty((FAULTS["a certificate is due"], 1), (FAULTS["a member does not answer reads"], 1)))
    assert found == [("member.unhealthy",), ("cert.expiring",)]


@pytest.mark.parametrize("fault", ["a member was stopped", "a manifest was edited"])
def test_an_unfinished_upgrade_does_not_explain_a_manifest_that_it_has_not_written(fault: str) -> None:
    found = problem_codes(faulty((FAULTS[fault], 1), (FAULTS["a member runs another release"], 3)))
    assert set(found) == {("cluster.unfinished",), ("manifest.drift",)}


def test_a_removed_member_is_one_problem_also_while_its_container_is_there() -> None:
    world = deployed()
    world.unlisted = frozenset({"master-1"})
    world[1].up = False
    refused = world.observe().endpoints["master-1"]
    world[1].up = True  # for a moment: the kubelet starts it again and again
    endpoint(world, "master-1", **refused._asdict())
    assert problem_codes(world) == [("member.missing",)]


def test_a_member_whose_host_has_another_address_is_one_problem() -> None:
    world = deployed()
    own = "192.0.2.13"
    node = world[3]
    former = "198.51.100.3"
    assert node.member.address == own
    world.entries["master-3"] = replace(world.entry(node), peer_urls=(f"https://{former}:2380",))
    node.manifest = (node.manifest or "").replace(own, former)
    node.up = False
    seen = world.observe()
    rejected = {world[number].member.address: "not accepted from this address" for number in (1, 2)}
    addresses = frozenset({own, "127.0.0.1"})
    seen.hosts["master-3"] = replace(seen.hosts["master-3"], addresses=addresses, handshakes=rejected)
    world.seen = seen
    silent = Unknown(f"port {former}:2379 could not be checked through SSH")
    endpoint(world, "master-3", client_port=silent, status=silent, read_seconds=silent, members=silent, blind=silent)
    endpoint(world, "master-3", probes=silent, metrics=silent, hash=silent)
    assert problem_codes(world) == [("member.missing",)]


def test_a_host_without_its_member_still_shows_whom_it_does_not_reach() -> None:
    found = problem_codes(faulty((FAULTS["a member crashes"], 1), (FAULTS["a member does not reach another"], 1)))
    assert set(found) == {("container.down",), ("peer.mesh",)}


def test_if_nothing_answers_the_controllers_own_network_is_the_first_suspect() -> None:
    down = FAULTS["a host is down"]
    (one,) = (one for one in problems(reported(faulty((down, 1), (down, 2), (down, 3)))) if one.counts)
    assert one.text == Mentions("all members", "SSH", "2379")
    assert "this machine's own network" in one.remedies[0]


def waiving(world: World, *names: str, until: str | None = "2026-11-29") -> World:
    """Return the world with a waiver for each of these hosts, which cannot be reached."""
    waivers = [{"code": "host.unreachable", "subject": name, "reason": "in repair", "until": until} for name in names]
    world.want(etcd_waivers=json.dumps(waivers))
    return world


def waived(world: World) -> ClusterReport:
    """Return the cluster as verify reports it with its waivers."""
    findings = waive(explained(world), world.cluster, NOW.date())
    return reported(world).model_copy(update={"findings": findings})


@pytest.mark.costly
def test_a_waiver_of_a_host_without_ssh_does_not_hide_that_it_is_down() -> None:
    for name, code in (("a host has no SSH", 0), ("a host is down", 1)):
        cluster = waived(waiving(faulty((FAULTS[name], 3)), "master-3", until=None))
        assert exit_code(cluster.findings) == code, name
        remedies = [remedy for one in problems(cluster) if one.counts for remedy in one.remedies]
        assert all(one == Mentions("`until`", "host.unreachable", "master-3") for one in remedies)


@pytest.mark.costly
@pytest.mark.parametrize("size", [3, 5])
def test_one_waiver_is_enough_for_a_host_that_is_down_until_a_day(size: int) -> None:
    cluster = waived(waiving(faulty((FAULTS["a host is down"], 3), size=size), "master-3"))
    assert [one for one in problems(cluster) if one.counts] == []
    assert (exit_code(cluster.findings), cluster.waived) == (0, 1)
    assert headline(cluster) == ("ok", f"{size - 1} of {size} members healthy")


@pytest.mark.costly
@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("fault", ["a host is down", "a member was stopped", "a member does not answer reads"])
def test_another_member_that_fails_beside_a_waived_host_counts(fault: str, size: int) -> None:
    world = faulty((FAULTS["a host is down"], 3), (FAULTS[fault], 1), size=size)
    cluster = waived(waiving(world, "master-3"))
    assert cluster.count(Severity.CRITICAL)
    assert "master-1" in headline(cluster)[1] or "no quorum" in headline(cluster)[1]


def test_a_warning_that_nothing_can_explain_does_not_run_the_checks_again() -> None:
    warning = Finding(code="member.slow", subject="master-1", severity=Severity.WARNING, message="slow")
    asked: list[object] = []
    assert causes.with_causes([warning], evidence(deployed()), KINDS, lambda facts: asked.append(facts) or []) == [
        warning
    ]
    assert asked == []


def test_a_check_with_a_bug_is_explained_by_nothing() -> None:
    seen = evidence(faulty((FAULTS["a host is down"], 3)))
    broken = samples.finding("acme.own", Severity.UNKNOWN, "master-3", "the check failed: ValueError: no")
    broken = broken.model_copy(update={"evidence": {EXCEPTION: "ValueError"}})
    kinds = (*KINDS, Kind("acme.own", "?", HOST, "warning"))
    (found,) = causes.with_causes([broken], seen, kinds, check)
    assert found == broken

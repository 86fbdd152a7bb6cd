"""An audit has a result for each number of the CIS benchmark, and a selection is never ok for lack of data."""

from dataclasses import replace

import pytest

from nornir_etcd.checks import VERIFY_KINDS, cis
from nornir_etcd.checks.selection import select
from nornir_etcd.checks.unchecked import unchecked_findings
from nornir_etcd.model.observation import EndpointObservation, HostObservation
from nornir_etcd.report.model import Finding
from tests.unit.builders import deployed
from tests.unit.checks.seen import CRITICAL, DEAD, OK, UNKNOWN, check, evidence


def results(*findings, left_out=()):
    numbers = select(VERIFY_KINDS, check=["cis.2"], skip=["cis.2.7"]).controls
    return [row.result for row in cis.controls(numbers, findings, left_out)]


def finding(code, severity, **evidence):
    return Finding(code=code, severity=severity, subject="a", message="m", evidence=evidence)


def test_a_finding_only_fails_the_numbers_that_it_names():
    no_certificate = finding("tls.open.client", CRITICAL, **cis.failing(["2.2"]))
    assert results(no_certificate, finding("tls.open.peer", OK)) == ["pass", "fail", *["pass"] * 4]


def test_what_was_not_checked_does_not_pass():
    assert results(finding("tls.open.client", OK), finding("tls.open.client", UNKNOWN)) == [
        *["unknown"] * 3,
        *["not checked"] * 3,
    ]
    assert set(results(finding("tls.missing", OK), left_out=["tls.open.client", "tls.open.peer"])) == {"unknown"}


@pytest.mark.parametrize("source", ["host", "endpoint"])
def test_every_check_that_lacks_its_source_has_a_finding_that_is_not_ok(source):
    world = deployed()
    seen = world.observe()
    for name in seen.hosts:
        if source == "host":
            seen.hosts[name] = HostObservation(name, error=DEAD)
        else:
            seen.endpoints[name] = EndpointObservation(blind=DEAD)
    facts = replace(evidence(world, seen), has_selection=True)
    findings = check(facts)
    findings += unchecked_findings(findings, VERIFY_KINDS, facts)
    codes = {kind.code for kind in VERIFY_KINDS if source in kind.reads}
    codes -= {"version.program", "member.unlisted"}  # They do not apply to the static Pods of an inventory.
    codes -= {"cert.shared", "member.data"}  # The hosts alone can answer them.
    assert codes - {finding.code for finding in findings if finding.severity is not OK} == set()

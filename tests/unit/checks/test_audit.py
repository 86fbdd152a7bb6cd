"""An audit has a result for each number of the CIS benchmark, and a selection is never ok for lack of data."""

import json
from dataclasses import replace

import pytest

from nornir_etcd.checks import VERIFY_KINDS, cis
from nornir_etcd.checks.selection import select
from nornir_etcd.checks.unchecked import left_out_findings, unchecked_findings
from nornir_etcd.model.encryption import EncryptionState, ServerKeys
from nornir_etcd.model.exposure import Exposure
from nornir_etcd.model.observation import EndpointObservation, HostObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.report.model import Finding
from tests.unit.builders import deployed
from tests.unit.checks.seen import CRITICAL, DEAD, OK, UNKNOWN, check, evidence
from tests.unit.simulation.harness import Harness


def results(*findings):
    numbers = select(VERIFY_KINDS, check=["cis.2"], skip=["cis.2.7"]).controls
    return [row.result for row in cis.controls(numbers, findings)]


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
    codes -= {"member.stuck"} if source == "host" else set()  # A member that answers is not stuck.
    assert codes - {finding.code for finding in findings if finding.severity is not OK} == set()


def unknown_codes(facts):
    facts = replace(facts, has_selection=True)
    findings = check(facts)
    findings += unchecked_findings(findings, VERIFY_KINDS, facts)
    return {finding.code for finding in findings if finding.severity is UNKNOWN}


def test_nothing_of_a_healthy_cluster_is_unknown():
    assert unknown_codes(evidence(deployed())) == set()


def test_every_check_of_backups_is_unknown_if_their_store_cannot_be_read():
    codes = {kind.code for kind in VERIFY_KINDS if kind.code.startswith("backup.")}
    assert unknown_codes(replace(evidence(deployed()), backups=DEAD)) == codes


def test_a_port_that_was_not_tried_is_unknown():
    world = deployed()
    seen = world.observe()
    seen = replace(seen, exposures=dict.fromkeys(seen.hosts, Exposure((), is_complete=False)))
    assert unknown_codes(evidence(world, seen)) == {"tls.open.client", "tls.open.peer"}


@pytest.mark.parametrize(
    ("server", "codes"),
    [
        (ServerKeys("master-1"), {"unreadable", "plain"}),
        (ServerKeys("master-1", path="/keys.yaml", config=DEAD), {"unreadable", "plain", "unloaded", "keys"}),
    ],
)
def test_secrets_and_keys_that_could_not_be_read_are_unknown(server, codes):
    facts = replace(evidence(deployed()), encryption=EncryptionState((server,), DEAD))
    assert unknown_codes(facts) == {f"encryption.{code}" for code in codes}


def left_out(*patterns, skip=(), has_inventory=True, **settings):
    """Return the checks that are unknown without SSH. The settings are those of the inventory."""
    facts = evidence(deployed())
    members = tuple(
        replace(member, settings=member.settings.model_copy(update=settings)) for member in facts.state.cluster.members
    )
    cluster = replace(facts.state.cluster, members=members, declared=has_inventory)
    facts = replace(facts, state=cluster_state(cluster, facts.state.observation))
    selection = select(VERIFY_KINDS, check=patterns, skip=skip, ssh=False)
    facts = replace(facts, left_out=selection.left_out)
    findings = [finding for finding in check(facts) if selection.selects(finding.code)]
    return {finding.code for finding in left_out_findings(findings, VERIFY_KINDS, selection, facts)}


def test_without_ssh_only_what_was_named_and_can_apply_is_unknown():
    assert left_out() == left_out("member.db") == left_out("version", skip=["version.program"]) == set()
    assert left_out("version") == set(), "a static Pod has no binary on its host"
    assert left_out("version", etcd_deploy_mode="systemd") == {"version.program"}
    assert "cert.files" in left_out("cert")
    assert left_out("cert", etcd_client_tls="none", etcd_peer_tls="none") == set()
    assert "file.manifest" in left_out("cis") - left_out("cis", etcd_deploy_mode="systemd")


def test_with_endpoints_a_pattern_without_any_result_is_unknown():
    assert left_out("cluster", "member", "cert", has_inventory=False) == set()
    assert left_out("cis", has_inventory=False) >= {"file.data", "ca.shared", "tls.open.peer"}
    assert left_out("cluster", "member.version", has_inventory=False) == {"member.version"}
    assert "backup.age" in left_out("backup", has_inventory=False)


@pytest.mark.costly
def test_an_audit_without_ssh_is_unknown_until_those_checks_are_skipped(tmp_path):
    with Harness(tmp_path) as harness:
        assert harness.cli("verify", "--no-ssh").code == 0
        done = harness.cli("verify", "--no-ssh", "--check", "cis", "--check", "member.lag", "--output", "audit.json")
        assert done.code == 4, done.output
        (cluster,) = json.loads((harness.workspace / "audit.json").read_text())["clusters"]
        codes = [finding["code"] for finding in cluster["findings"] if finding["severity"] == "unknown"]
        rows = {row["number"]: row["result"] for row in cluster["controls"]}
        assert rows["1.1.7"] == rows["2.7"] == "unknown"
        skip = f"--skip={','.join(codes)}"
        assert harness.cli("verify", "--no-ssh", "--check", "cis", "--check", "member.lag", skip).code == 0

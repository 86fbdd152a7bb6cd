"""The numbers of the CIS benchmark select checks, and its modes and owners are only advice, on request."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from nornir_etcd.checks import VERIFY_KINDS, cis
from nornir_etcd.checks.deployment import apiserver, benchmark
from nornir_etcd.checks.selection import select
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.observation import ApiServerState
from tests.unit.builders import deployed
from tests.unit.checks.seen import ADVICE, DEAD, OK, UNKNOWN, evidence
from tests.unit.deployment.files.pod_samples import manifest

PATHS = deployed().state.members[0].paths


def test_every_number_has_checks_that_exist() -> None:
    assert set(cis.codes_for("cis")) <= {kind.code for kind in VERIFY_KINDS}
    assert {f"2.{number}" for number in range(1, 8)} <= cis.RECOMMENDATIONS.keys()


def test_a_number_or_a_section_selects_its_checks() -> None:
    assert select(VERIFY_KINDS, check=["cis.1.1.11", "host"]).check == ("file.data", "host")
    assert select(VERIFY_KINDS, check=["cis.1.2"]).check == ("apiserver.tls", "encryption.plain")
    assert set(select(VERIFY_KINDS, skip=["cis.2"]).skip) == {
        *("tls.open.client", "tls.open.peer", "tls.missing", "ca.shared")
    }
    with pytest.raises(InventoryError, match=r"no check has the code 'cis\.1\.1\.1'"):
        select(VERIFY_KINDS, check=["cis.1.1.1"])


def test_a_users_own_codes_keep_their_meaning() -> None:
    assert select([*VERIFY_KINDS, VERIFY_KINDS[0]._replace(code="cis.audit")], check=["cis"]).check == ("cis",)


def test_nothing_is_reported_unless_it_is_selected() -> None:
    assert list(benchmark.check(evidence(deployed()))) == []


@pytest.mark.parametrize(
    ("path", "change", "numbers"),
    [
        (PATHS.definition, {}, []),
        (PATHS.definition, {"mode": 0o644}, ["1.1.7"]),
        (PATHS.definition, {"owner": "0:4"}, ["1.1.8"]),
        (PATHS.data, {"mode": 0o750}, ["1.1.11"]),
        (PATHS.data, {"owner": "0:0"}, ["1.1.12"]),
        (PATHS.key, {"owner": "999:999"}, ["1.1.19"]),
        (PATHS.certificate, {"mode": 0o644}, []),
        (PATHS.certificate, {"mode": 0o664}, ["1.1.20"]),
        (PATHS.key, {"mode": 0o640}, ["1.1.21"]),
    ],
)
def test_each_difference_is_advice_with_its_number(path: str, change: dict[str, object], numbers: list[str]) -> None:
    world = deployed()
    observation = world.observe()
    files = observation.hosts["master-1"].files
    files |= {name: state._replace(mode=0o600, owner="0:0") for name, state in files.items()}
    files[PATHS.data] = files[PATHS.data]._replace(mode=0o700, owner="999:999")
    files[path] = files[path]._replace(**change)  # type: ignore[arg-type]  # by name
    facts = replace(evidence(world, observation), has_selection=True)
    findings = [finding for finding in benchmark.check(facts) if finding.subject == "master-1"]
    assert sorted(finding.severity for finding in findings) == [ADVICE] * len(numbers) + [OK] * (3 - len(numbers))
    assert [number for one in findings for number in re.findall(r"CIS ([\d.]+)", one.message)] == numbers


def test_a_host_that_was_not_read_passes_nothing() -> None:
    world = deployed()
    world[1].error = DEAD
    findings = benchmark.check(replace(evidence(world), has_selection=True))
    assert [finding.severity for finding in findings if finding.subject == "master-1"] == [UNKNOWN] * 3


@pytest.mark.parametrize(
    ("flag", "fault"),
    [
        ("--etcd-servers=10.0.0.2:2379", ""),
        ("--etcd-certfile=", "CIS 1.2.23 expects --etcd-certfile"),
        ("--etcd-keyfile=", "CIS 1.2.23 expects --etcd-keyfile"),
        ("--etcd-cafile=", "CIS 1.2.26 expects --etcd-cafile"),
        ("--etcd-servers-overrides=/events#http://127.0.0.1:4001", "http://127.0.0.1:4001 has no TLS"),
    ],
)
def test_an_api_server_without_mutual_tls_gets_advice_on_request(flag: str, fault: str) -> None:
    files = ("--etcd-cafile=/ca", "--etcd-certfile=/cert", "--etcd-keyfile=/key")
    world = deployed(etcd_apiserver_endpoints="keep")
    world[1].apiserver = ApiServerState(parse_apiserver(manifest("--etcd-servers=https://a:2379", *files, flag)), ())
    assert list(apiserver.check(evidence(world))) == []
    (finding,) = apiserver.check(replace(evidence(world), has_selection=True))
    assert (finding.severity, finding.message.partition(": ")[2]) == (ADVICE if fault else OK, fault)

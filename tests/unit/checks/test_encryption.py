"""The findings about the API servers' keys, and what a restore says about them."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.checks.data import encryption
from nornir_etcd.checks.nightly import reason_not_to_change
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.etcd.groups import qualified_resource
from nornir_etcd.etcd.resources import CLUSTER_WIDE, NAMESPACED, RENAMED
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.backup_manifest import RestoreTestResult
from nornir_etcd.model.encryption import EncryptionState, ServerKeys, StoredValue
from nornir_etcd.model.encryption_config import EncryptionKey
from nornir_etcd.model.key_files import SavedKeys
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.observe.encryption import _is_outdated
from nornir_etcd.plan.apiserver.storage import storing_servers
from nornir_etcd.plan.data.key_additions import KeyAdditions
from nornir_etcd.plan.data.restore_keys import unchecked_values, unreadable_values
from nornir_etcd.report.model import ClusterReport, Finding, Outcome
from nornir_etcd.unknown import Unknown
from tests.effort import examples
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.checks.seen import ADVICE, CRITICAL, OK, UNKNOWN, WARNING, evidence
from tests.unit.deployment.files.pod_samples import manifest

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_etcd.report.model import Severity

HOSTS = ("master-1", "master-2", "master-3")
PLAIN = EncryptionKey()
OLD = EncryptionKey("aescbc", "key:1", "a")
NEW = EncryptionKey("aescbc", "key:2", "b")
OTHER = EncryptionKey("secretbox", "other", "c")
KMS = EncryptionKey("kms", "vault")
FACTS = evidence(deployed())


def server(*keys: EncryptionKey, host: str = HOSTS[0], **fields: Any) -> ServerKeys:
    return ServerKeys(host, path="/etc/keys.yaml" if keys else "", config={"secrets": keys} if keys else {}, **fields)


def value(key: EncryptionKey, resource: str = "secrets") -> StoredValue:
    head = b"" if key == PLAIN else key.header + b"\xff:ciphertext"
    return StoredValue("/registry", resource, f"/registry/{resource}/shop/db", key.encryption, head)


def row(key: EncryptionKey, resource: str = "secrets") -> EncryptionCount:
    provider, name = key.encryption
    return EncryptionCount(resource=resource, provider=provider, key=name, count=12, example=value(key, resource).name)


def key_warnings(counts: Sequence[EncryptionCount], servers: Sequence[ServerKeys]) -> list[str]:
    """Return what a restore reports if it adds no key."""
    losses = unreadable_values(counts, servers, SavedKeys(), dict.fromkeys(HOSTS, KeyAdditions()))
    return [*(loss.problem for loss in losses), *unchecked_values(counts, servers)]


def findings(
    servers: Sequence[ServerKeys], sample: Sequence[StoredValue] | Unknown, *counts: EncryptionCount
) -> list[Finding]:
    seen = EncryptionState(tuple(servers), sample if isinstance(sample, Unknown) else tuple(sample))
    backups = NewestBackups(NOW, RestoreTestResult(at=NOW, seconds=1, encryption=counts))
    return list(encryption.check(replace(FACTS, encryption=seen, backups=backups)))


def amiss(found: Sequence[Finding]) -> dict[str, Severity]:
    return {one.code.partition(".")[2]: one.severity for one in found if one.severity is not OK}


@pytest.mark.costly
@examples(500)
@given(st.permutations([PLAIN, OLD, NEW, OTHER, KMS]), st.lists(st.permutations(HOSTS), min_size=3, max_size=3))
def test_a_correct_rotation_only_warns_until_each_restart(keys: list[EncryptionKey], orders: list[list[str]]) -> None:
    old, new = keys[:2]
    servers = {host: server(old, host=host) for host in HOSTS}
    stages = (((old, new), [old]), ((new, old), [old, new]), ((new,), [new]))
    for (listed, stored), order in zip(stages, orders, strict=True):
        for host in order:
            for is_outdated in (True, False):
                servers[host] = server(*listed, host=host, is_outdated=is_outdated)
                found = findings(list(servers.values()), [value(key) for key in stored], row(stored[0]))
                waiting = {"unloaded": WARNING} if is_outdated else {}
                assert amiss(found) == waiting | ({"plain": ADVICE} if PLAIN in stored else {})


@given(st.permutations([PLAIN, OLD, NEW, OTHER]), st.permutations(HOSTS))
def test_a_key_that_writes_before_all_have_it_is_critical(keys: list[EncryptionKey], hosts: list[str]) -> None:
    old, new = keys[:2]
    servers = [server(new, old, host=hosts[0]), server(old, new, host=hosts[1]), server(old, host=hosts[2])]
    (finding,) = (one for one in findings(servers, [value(old)]) if one.severity is CRITICAL)
    assert finding.message == Mentions(
        f"{hosts[0]} writes secrets", new.label, f"missing on {hosts[2]}", without=[hosts[1]]
    )


def test_one_name_for_two_keys_is_critical_unless_both_have_both() -> None:
    namesake = OLD._replace(fingerprint="z")
    found = findings([server(OLD), server(namesake, host=HOSTS[1])], [value(OLD)])
    assert amiss(found) == {"keys": CRITICAL}
    assert any(one.message == Mentions("name", "on master-2", "another") for one in found)
    assert amiss(findings([server(OLD, namesake), server(namesake, OLD, host=HOSTS[1])], [value(OLD)])) == {}


@pytest.mark.parametrize(
    ("reader", "stored", "severity", "remedy"),
    [
        (server(NEW), OLD, CRITICAL, "add the aescbc key key"),
        (server(NEW), PLAIN, CRITICAL, "add the provider identity to /etc/keys.yaml"),
        (server(), OTHER, CRITICAL, "give it --encryption-provider-config"),
        (server(NEW, is_outdated=True), OTHER, WARNING, "add the secretbox key other"),
        (server(NEW, answers={value(OLD).name: True}), OTHER, WARNING, "add the secretbox key other"),
        (server(OLD, answers={value(OLD).name: False}), OLD, CRITICAL, "another key under that name"),
        (server(OLD, is_outdated=True, answers={value(OLD).name: False}), OLD, CRITICAL, "restart the API server"),
        (server(OLD)._replace(config=Unknown("no such file")), OLD, UNKNOWN, "correct the file"),
        (server(NEW), KMS, OK, ""),
    ],
)
def test_a_stored_value_is_judged(reader: ServerKeys, stored: EncryptionKey, severity: Severity, remedy: str) -> None:
    finding = findings([reader], [value(stored)])[0]
    assert (finding.code, finding.subject, finding.severity) == ("encryption.unreadable", HOSTS[0], severity)
    assert remedy in finding.remedy


def test_a_key_that_only_the_backup_needs_is_a_warning() -> None:
    assert amiss(findings([server(NEW)], [value(NEW)], row(OTHER), row(KMS), row(PLAIN))) == {"backup": WARNING}
    assert amiss(findings([server(NEW), server(NEW, OTHER, host=HOSTS[1])], [value(NEW)], row(OTHER))) == {}
    assert "(12 in the last test restore)" in findings([server(NEW)], [value(OTHER)], row(OTHER))[0].message


def test_without_secrets_or_api_servers_there_is_no_finding() -> None:
    assert list(encryption.check(FACTS)) == []
    assert findings([server(OLD)._replace(config=Unknown("no such file"))], []) == []
    assert findings([server()], Unknown("no member is healthy")) == []


@pytest.mark.parametrize("fields", [{"prefix": "/other"}, {"stored_here": {"": True, "secrets": False}}])
def test_an_api_server_is_not_judged_by_the_secrets_of_others(fields: dict[str, Any]) -> None:
    servers = [server(OLD), server(OTHER, host=HOSTS[1], **fields)]
    assert amiss(findings(servers, [value(OLD)], row(OLD))) == {}
    assert list(key_warnings([row(OLD)], servers)) == []


def servers_with(*flags: str) -> tuple[ServerKeys, ...]:
    world = deployed()
    world[1].apiserver = ApiServerState(parse_apiserver(manifest(*flags)), ())
    return storing_servers(evidence(world).state)


def test_the_flags_show_what_an_api_server_stores_here() -> None:
    here = FACTS.state.members[0].client_url
    assert servers_with("--etcd-servers=https://etcd.example:2379") == ()
    (main,) = servers_with(f"--etcd-servers={here}", "--etcd-servers-overrides=apps/deployments#https://a.example:1")
    assert (main.prefix, main.stores("secrets"), main.stores("deployments.apps")) == ("/registry", True, False)
    (events,) = servers_with(
        "--etcd-servers=a.example:1", f"--etcd-servers-overrides=/events#{here}", "--etcd-prefix=a/"
    )
    assert (events.prefix, events.stores("secrets"), events.stores("events")) == ("/a", False, True)


@pytest.mark.parametrize(("end", "reloads"), [("", True), ("=true", True), ("=false", False)])
def test_the_flag_for_reloading_takes_no_further_word(end: str, reloads: bool) -> None:
    flags = (f"--encryption-provider-config-automatic-reload{end}", "--encryption-provider-config=/keys")
    apiserver = parse_apiserver(manifest(*flags))
    assert (apiserver.reloads_encryption, apiserver.encryption_config) == (reloads, "/keys")


@pytest.mark.parametrize(
    ("changed_at", "reloads", "state", "expected"),
    [
        (1001, "false", "CONTAINER_RUNNING", {"unloaded": WARNING}),
        (1000, "false", "CONTAINER_RUNNING", {}),
        (1001, "true", "CONTAINER_RUNNING", {}),
        (1001, "false", "CONTAINER_EXITED", {}),
    ],
)
def test_a_file_that_is_newer_than_its_api_server_is_a_warning(
    changed_at: int, reloads: str, state: str, expected: dict[str, Severity]
) -> None:
    world = deployed()
    apiserver = parse_apiserver(manifest(f"--encryption-provider-config-automatic-reload={reloads}"))
    container = Container("a", state, pod="", attempt=0, image_id="", created_ns=1000_500_000_000)
    world[1].apiserver = ApiServerState(apiserver, (container,))
    is_outdated = _is_outdated(evidence(world).state.members[0], changed_at)
    reader = server(OLD._replace(fingerprint="z"), is_outdated=is_outdated, answers={value(OLD).name: True})
    assert amiss(findings([reader], [value(OLD)])) == expected


def test_every_built_in_resource_has_its_group() -> None:
    resources = {RENAMED.get(folder, folder).decode() for folder in NAMESPACED | CLUSTER_WIDE}
    assert {resource for resource in resources if not qualified_resource(resource)} == {
        "podsecuritypolicies"
    }  # until 1.24


def test_the_nightly_job_still_maintains() -> None:
    found = findings([server(NEW)], [value(OTHER)])
    report = ClusterReport(name="example", outcome=Outcome.CHECKED, members=[], findings=found)
    assert report.exit_code
    assert reason_not_to_change(report, []) == ""


def test_a_restore_names_what_would_be_unreadable() -> None:
    counts = [row(OTHER), row(PLAIN), row(NEW)]
    assert list(key_warnings(counts, [server(NEW, PLAIN), server(NEW, host=HOSTS[1])])) == [
        Mentions("secrets (12)", "unreadable", "master-1, master-2", "secretbox key other"),
        Mentions("secrets (12)", "unreadable", "master-2", "provider identity", without=["master-1"]),
    ]
    assert list(key_warnings([*counts, row(KMS)], [server(NEW, OTHER, PLAIN, KMS)])) == []


@pytest.mark.parametrize("servers", [[], [server(OLD)._replace(config=Unknown("no such file"))]])
def test_without_their_files_a_restore_names_the_keys_that_are_needed(servers: list[ServerKeys]) -> None:
    assert list(key_warnings([row(OTHER), row(OTHER, "configmaps"), row(PLAIN), row(KMS)], servers)) == [
        Mentions("secretbox key other", "secrets (12), configmaps (12)", "not checked"),
        Mentions("KMS plugin vault", "secrets (12)", "not checked", without=["configmaps"]),
    ]

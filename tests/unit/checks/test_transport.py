"""A cluster without mutual TLS gets one finding, no alarm about certificates that it lacks, and no other change."""

from __future__ import annotations

from dataclasses import replace
from itertools import product
from typing import TYPE_CHECKING, get_args

import pytest

from nornir_etcd.checks.certificates import authorities, served, transport
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.etcd.transport import MODES_WITH_CERT_FILES, Tls
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.member import NO_CERTIFICATE
from nornir_etcd.plan.access import tls_refusal
from nornir_etcd.report.model import Finding
from tests.mentions import Mentions
from tests.refusal_lines import as_line
from tests.unit.builders import deployed, make_cluster
from tests.unit.checks.seen import ADVICE, CRITICAL, OK, WARNING, evidence
from tests.unit.commands import (
    APISERVERS,
    BACKUP,
    CERTS,
    DEPLOY,
    MAINTAIN,
    MEMBERS,
    MOVE_LEADER,
    RECOVER,
    RESTORE,
    ROTATE,
    UPGRADE,
)

if TYPE_CHECKING:
    from nornir_etcd.checks.facts import ClusterFacts
    from nornir_etcd.engine.command import Command
    from nornir_etcd.model.cluster import Cluster

LIMITED = [pair for pair in product(get_args(Tls), repeat=2) if pair != ("mutual", "mutual")]


def facts_of(*ports: tuple[str, str], listed_scheme: str = "") -> ClusterFacts:
    """Return a healthy cluster whose members have these kinds of TLS for clients and peers, and no needless files."""
    world = deployed()
    facts = evidence(world)
    observation = world.observe()
    members = []
    urls = {}
    for member, (client, peer) in zip(world.cluster.members, ports, strict=True):
        variables = {"etcd_preset": "found", "etcd_client_tls": client, "etcd_peer_tls": peer}
        members.append(replace(member, settings=member.settings.model_copy(update=variables)))
        urls[member.peer_url] = member.peer_url.replace("https", listed_scheme or members[-1].peer_url.split(":")[0])
    for member in members:
        endpoint = observation.endpoints[member.name]
        host = observation.hosts[member.name]
        listed = endpoint.members
        entries = tuple(replace(info, peer_urls=(urls[info.peer_urls[0]],)) for info in listed.members)  # type: ignore[union-attr]  # it answers
        observation.endpoints[member.name] = endpoint._replace(
            members=listed._replace(members=entries),  # type: ignore[union-attr]  # as above
            served_client=NO_CERTIFICATE if member.tls("client") == "none" else endpoint.served_client,
            served_peer=endpoint.served_peer if member.tls("peer") in MODES_WITH_CERT_FILES else NO_CERTIFICATE,
        )
        kinds = {member.tls("client"), member.tls("peer")}
        unused = () if "mutual" in kinds else ("ca.pem",) if "server" in kinds else (".pem",)
        texts = {path: text for path, text in host.texts.items() if not path.endswith(unused)}
        observation.hosts[member.name] = replace(host, texts=texts)
    clients = {member.tls("client") for member in members}
    ca = world.store.trusted if clients & set(MODES_WITH_CERT_FILES) else None
    state = cluster_state(replace(world.cluster, members=tuple(members), ca=ca), observation)
    return replace(facts, state=state, client=facts.client if "mutual" in clients else None)


def problems(facts: ClusterFacts) -> list[Finding]:
    findings = (finding for check in (transport.check, served.check, authorities.check) for finding in check(facts))
    return [finding for finding in findings if finding.severity not in {OK, ADVICE} and finding.code != "ca.shared"]


@pytest.mark.parametrize("ports", LIMITED)
def test_every_kind_has_one_warning(ports: tuple[str, str]) -> None:
    (finding,) = problems(facts_of(ports, ports, ports))
    assert (finding.code, finding.severity) == ("tls.missing", WARNING)
    assert ("clients" in finding.message, "peers" in finding.message) == (ports[0] != "mutual", ports[1] != "mutual")


def test_members_that_differ_are_named() -> None:
    (finding,) = problems(facts_of(("none", "none"), ("mutual", "mutual"), ("server", "none")))
    assert finding.message.split("; ")[:3] == [
        Mentions("clients", "without TLS", "(master-1)"),
        Mentions("peers", "without TLS", "(master-1, master-3)"),
        Mentions("clients", "no certificate", "(master-3)"),
    ]


def test_peers_that_got_tls_since_the_inventory_was_written_are_not_called_plain() -> None:
    found = problems(facts_of(*[("mutual", "none")] * 3, listed_scheme="https"))
    assert {(finding.code, finding.severity) for finding in found} == {("tls.peer_scheme", CRITICAL)}
    assert found[0].message == Mentions("http://", "etcd_peer_tls", "found https://")


@pytest.mark.parametrize(("url", "is_reported"), [("http://0.0.0.0:4001", True), ("http://127.0.0.1:4001", False)])
def test_a_second_url_without_tls_counts_if_other_hosts_reach_it(url: str, *, is_reported: bool) -> None:
    world = deployed()
    observation = world.observe()
    path = world.state.members[0].paths.definition
    texts = observation.hosts["master-1"].texts
    texts[path] = texts[path].replace("--listen-client-urls=", f"--listen-client-urls={url},")
    messages = [finding.message.partition(":")[0] for finding in transport.check(evidence(world, observation))]
    assert messages == [Mentions("clients", "also", "without TLS", "(master-1)")] * is_reported


def refusal_of(command: Command, cluster: Cluster) -> str:
    """Return why a command does not work on a cluster with its kind of TLS."""
    remedy = (command.preflight or Preflight()).without_tls
    return "" if remedy is None else as_line(tls_refusal(cluster, "it", remedy))


@pytest.mark.parametrize("command", [CERTS, DEPLOY, MEMBERS, RESTORE, RECOVER, UPGRADE, APISERVERS, ROTATE])
def test_only_backups_and_maintenance_are_allowed(command: Command) -> None:
    cluster = make_cluster(etcd_preset="found", etcd_peer_tls="auto")
    assert not any(refusal_of(working, cluster) for working in (BACKUP, MAINTAIN, MOVE_LEADER))
    line = refusal_of(command, cluster)
    assert line == Mentions("example", "mutual TLS", "etcd_peer_tls: auto")
    assert "verify, backup, usage, maintain" in line
    assert not refusal_of(command, make_cluster())


def test_no_cluster_is_deployed_without_tls() -> None:
    with pytest.raises(InventoryError, match="etcd_preset: 'cfssl' needs etcd_client_tls"):
        make_cluster(etcd_client_tls="none")

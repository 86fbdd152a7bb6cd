"""A real etcd without mutual TLS: it is asked as the user says, and never with the other scheme."""

from __future__ import annotations

import os
import subprocess
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd import verify
from nornir_etcd.adoption.host_facts import EtcdProcess, HostFacts
from nornir_etcd.adoption.tls import server_ca
from nornir_etcd.cli.endpoints import nornir_for
from nornir_etcd.etcd_client import https
from nornir_etcd.etcd_client.connection import Etcd
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.model import Severity
from tests.contract.etcd_cluster import EtcdCluster, etcd_binary
from tests.contract.releases import RELEASES, programs
from tests.contract.without_tls import PATIENT, running
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core import Nornir

    from nornir_etcd.report.model import Finding

pytestmark = pytest.mark.contract

OPEN = ["tls.open.client", "tls.open.peer"]
SUBJECTS = ("tls", "cert", "cluster", "member.unhealthy", "member.missing", "member.client_urls", "member.probes")


@pytest.fixture(scope="module")
def plain(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    with running(tmp_path_factory.mktemp("plain"), "none") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    with running(tmp_path_factory.mktemp("server"), "server") as cluster:
        yield cluster


def problems(nr: Nornir, **overrides: str) -> dict[str, Finding]:
    """Return the findings about access that are not ok and follow from no other, by code."""
    report = verify(nr, ssh=False, check=SUBJECTS, skip="cluster.size", overrides=PATIENT | overrides)
    findings = report.clusters[0].findings
    return {finding.code: finding for finding in findings if finding.severity is not Severity.OK and not finding.cause}


def test_an_http_endpoint_is_open_and_has_no_finding_about_certificates(plain: EtcdCluster) -> None:
    found = problems(nornir_for([plain.nodes[0].client_url]))
    assert list(found) == OPEN
    assert plain.nodes[0].client_url in found["tls.open.client"].message


def test_a_backup_needs_no_certificate_option(plain: EtcdCluster, tmp_path: Path) -> None:
    words = ("backup", "create", "--endpoints", plain.nodes[0].client_url, "--set", f"etcd_backup_store={tmp_path}")
    done = run(PROGRAM, *words, cwd=tmp_path)
    assert done.code == 0, done.out + done.err
    assert len(list(tmp_path.glob("endpoints/*.tar.zst"))) == 1


def test_the_plugin_follows_the_variable_of_its_host(plain: EtcdCluster) -> None:
    nr = nornir_for([plain.nodes[0].client_url])
    (host,) = nr.inventory.hosts.values()
    client = host.get_connection("etcd", nr.config)
    client.put("key", "value")
    assert client.get("key")[0] == b"value"
    host.close_connections()


def test_server_tls_needs_no_client_certificate(server: EtcdCluster) -> None:
    found = problems(nornir_for([server.nodes[0].address], cacert=server.ca.path))
    assert list(found) == OPEN
    assert "set --trusted-ca-file" in found["tls.open.client"].remedy


def test_a_certificate_without_its_ca_verifies_itself(server: EtcdCluster, tmp_path: Path) -> None:
    (node,) = server.nodes
    certificates = {"/pki/server.crt": (server.ca.directory / f"{node.name}.pem").read_bytes()}
    host = HostFacts(processes=(EtcdProcess({"cert-file": "/pki/server.crt"}),), certificates=certificates)
    with_ca = host._replace(certificates=certificates | {"/pki/ca.crt": server.ca.path.read_bytes(), "/pki/a.pem": b""})
    assert server_ca(node.name, with_ca) == server.ca.path.read_bytes()
    pinned = tmp_path / "ca.pem"
    pinned.write_bytes(server_ca(node.name, host))
    assert list(problems(nornir_for([node.address], cacert=pinned))) == OPEN


def test_auto_tls_is_only_accepted_on_request(tmp_path: Path) -> None:
    with running(tmp_path, "auto") as cluster:
        endpoints = [f"https://{cluster.nodes[0].address}"]
        with pytest.raises(InventoryError, match="requires cacert"):
            problems(nornir_for(endpoints))
        found = problems(nornir_for(endpoints), etcd_client_tls="auto")
    assert list(found) == OPEN
    assert "replace --auto-tls" in found["tls.open.client"].remedy


@pytest.mark.parametrize("release", RELEASES)
def test_auto_tls_carries_large_calls_in_both_directions(tmp_path: Path, release: str) -> None:
    """Newer releases use TLS 1.3, in which gRPC's own handshake fails on their certificate."""
    value = os.urandom(2**20)
    with running(tmp_path, "auto", programs(release, tmp_path) / "etcd") as cluster:
        plugin = Etcd()
        plugin.open(cluster.nodes[0].address, extras={"tls": "auto", "timeout": 30})
        assert plugin.relay is not None
        socket_path = plugin.relay.target.removeprefix("unix:")
        with closing(plugin):
            plugin.connection.put("key", value)
            assert plugin.connection.get("key")[0] == value
    assert not Path(socket_path).exists()


def test_http_against_a_tls_port_names_https(server: EtcdCluster) -> None:
    found = problems(nornir_for([f"http://{server.nodes[0].address}"]))
    assert list(found) == ["member.unhealthy"]
    assert found["member.unhealthy"].remedy.startswith("write https:// ")


@pytest.mark.parametrize("scheme", ["https://", ""])
def test_tls_against_a_plain_port_names_http_and_does_not_fall_back(plain: EtcdCluster, scheme: str) -> None:
    found = problems(nornir_for([f"{scheme}{plain.nodes[0].address}"], cacert=plain.ca.path))
    assert list(found) == ["member.unhealthy"]
    assert found["member.unhealthy"].severity is Severity.UNKNOWN
    assert found["member.unhealthy"].remedy.startswith("write http:// ")


def test_metrics_are_read_without_tls(plain: EtcdCluster) -> None:
    with https.plain_session(plain.nodes[0].address, 2379, timeout=30) as session:
        assert b"etcd_server_has_leader 1" in session.get("/metrics").body


def test_users_with_passwords_are_named_as_the_cause(tmp_path: Path) -> None:
    with running(tmp_path, "none") as cluster:
        url = cluster.nodes[0].client_url
        for command in ("user add root:secret", "user grant-role root root", "auth enable"):
            words = [str(etcd_binary().with_name("etcdctl")), f"--endpoints={url}", *command.split()]
            subprocess.run(words, check=True, capture_output=True, timeout=60)  # noqa: S603 - arguments of our own
        messages = [finding.message for finding in problems(nornir_for([url])).values()]
        backup = run(PROGRAM, "backup", "create", "--endpoints", url, "--set", "etcd_backup_store=store", cwd=tmp_path)
    assert sum("users with passwords are not supported" in message for message in messages) == 1
    assert backup.code == 3
    assert "users with passwords are not supported" in " ".join(backup.out.split())
    assert "quorum" not in " ".join((*messages, backup.out))

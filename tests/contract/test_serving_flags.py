"""A healthy member is read whichever of etcd's flags change where or how it answers."""

from __future__ import annotations

import json
import time
from contextlib import closing, contextmanager
from functools import partial
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.flags import knows_flag
from nornir_etcd.etcd.http_ports import NoHttp
from nornir_etcd.etcd_client import rpc, scheme, tls
from nornir_etcd.etcd_client.anonymous import AnonymousClient
from nornir_etcd.etcd_client.keys import read_key_leases
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.state import is_healthy
from nornir_etcd.observe.cluster import observe
from nornir_etcd.unknown import Unknown
from tests.contract.etcd_cluster import START_TIMEOUT, EtcdCluster, Node, loopback_addresses
from tests.contract.inventory import nornir
from tests.contract.readings import verify
from tests.contract.releases import RELEASES, newest_release, programs, version_of

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.model.observation import EndpointObservation

pytestmark = pytest.mark.contract

SEPARATE = "listen-client-http-urls=https://{address}:2382"
SEPARATE_PLAIN = "listen-client-http-urls=http://{address}:2382"
TRANSPARENT = (
    ("http", "host-whitelist={address}"),
    ("https", "host-whitelist=etcd.example"),
    ("http", "cors=https://a.example:443"),
    ("https", "enable-grpc-gateway=false"),
    ("https", "enable-pprof=true"),
    ("https", "listen-metrics-urls=https://{address}:2381"),
    ("https", "metrics=extensive"),
    ("https", "listen-client-urls=unix://etcd:0,https://{address}:2379"),
    ("https", "listen-client-urls=http://{address}:2379,https://{address}:2379"),
    ("https", "tls-min-version=TLS1.3"),
    ("https", "tls-max-version=TLS1.2"),
    ("https", "cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
    ("https", "tls-max-version=TLS1.2 cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
    ("https", "client-cert-allowed-hostname=controller.example"),
    ("https", "peer-cert-allowed-cn=m1"),
    ("https", "max-concurrent-streams=1"),
    ("http", "max-concurrent-streams=1"),
    ("https", "max-request-bytes=1024 max-txn-ops=1"),
    ("http", "grpc-keepalive-min-time=1h grpc-keepalive-interval=1s grpc-keepalive-timeout=1s"),
    ("https", "socket-reuse-port=true socket-reuse-address=true"),
    ("https", "logger=zap log-outputs=etcd.log log-level=debug"),
    ("https", "log-format=console"),
)
"""With these, the client port answers everything, so nobody has to know them."""
MOVING = (
    ("https", SEPARATE),
    ("https", SEPARATE_PLAIN),
    ("http", SEPARATE_PLAIN),
    ("http", "host-whitelist=etcd.example"),
    ("http", "host-whitelist=::1"),
    ("http", f"{SEPARATE_PLAIN} host-whitelist=localhost"),
)


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """etcd creates sockets and logs in its working directory."""
    monkeypatch.chdir(tmp_path)


def cases(rows: tuple[tuple[str, str], ...]) -> list[tuple[str, str, str]]:
    """Return each row with each release that has its flags."""
    return [
        (release, protocol, words)
        for release in RELEASES
        if isinstance(release, str)
        for protocol, words in rows
        if all(knows_flag(version_of(release), name) for name in flags_in(words, ""))
    ]


def flags_in(words: str, address: str) -> dict[str, str]:
    return dict(word.format(address=address).split("=", 1) for word in words.split())


def newest() -> str:
    return newest_release("etcd with an HTTP port", lambda version: bool(knows_flag(version, "tls-min-version")))


@contextmanager
def running(folder: Path, release: str, protocol: str, words: str) -> Iterator[EtcdCluster]:
    (address,) = loopback_addresses(1)
    node = Node("m1", address, folder, protocol, binary=programs(release, folder.parent) / "etcd")
    flags = [f"--{name}={value}" for name, value in flags_in(words, address).items()]
    with EtcdCluster(folder, nodes=[node], flags=flags) as cluster:
        cluster.client_files = cluster.ca.leaf("client", ["controller.example"])
        deadline = time.monotonic() + START_TIMEOUT
        while not is_healthy(observed(cluster)):
            assert time.monotonic() < deadline, node.log.read_text()[-3000:]
            time.sleep(0.1)
        yield cluster


def observed(etcd: EtcdCluster, **variables: object) -> EndpointObservation:
    mode = "none" if etcd.nodes[0].scheme == "http" else "mutual"
    nr, cluster = nornir(etcd, etcd_preset="found", etcd_client_tls=mode, etcd_peer_tls=mode, **variables)
    with nr:
        return observe(nr, cluster, Fact.DEEP, ssh=False).endpoints["m1"]


def assert_is_read(endpoint: EndpointObservation) -> None:
    for value in (endpoint.hash, endpoint.members, endpoint.alarms, endpoint.metrics, endpoint.cluster_version):
        assert not isinstance(value, Unknown)
    assert not isinstance(endpoint.probes, Unknown)
    assert set(endpoint.probes.answers.values()) == {200}


@pytest.mark.parametrize(("release", "protocol", "words"), cases(TRANSPARENT))
def test_everything_is_read_from_the_client_port(tmp_path: Path, release: str, protocol: str, words: str) -> None:
    with running(tmp_path, release, protocol, words) as cluster:
        assert_is_read(observed(cluster))


@pytest.mark.parametrize(("release", "protocol", "words"), cases(MOVING))
def test_http_is_read_once_the_flags_are_known(tmp_path: Path, release: str, protocol: str, words: str) -> None:
    with running(tmp_path, release, protocol, words) as cluster:
        address = cluster.nodes[0].address
        without_flags = observed(cluster)
        assert isinstance(without_flags.probes, NoHttp)
        assert not isinstance(without_flags.hash, Unknown)
        assert_is_read(observed(cluster, etcd_extra_args=flags_in(words, address)))
        assert scheme.is_plain_etcd(address, 2379, timeout=5, dial=tls.dial) == (protocol == "http")


def test_the_port_for_metrics_replaces_a_unix_socket(tmp_path: Path) -> None:
    socket = "listen-client-http-urls=unix://http:0"
    with running(tmp_path, newest(), "https", socket + " listen-metrics-urls=http://{address}:2381") as cluster:
        assert_is_read(observed(cluster, etcd_extra_args=flags_in(socket, ""), etcd_metrics_address="all"))


def test_a_flag_with_which_etcd_was_not_started_yet_hides_nothing(tmp_path: Path) -> None:
    with running(tmp_path, newest(), "https", "") as cluster:
        assert_is_read(observed(cluster, etcd_extra_args=flags_in(SEPARATE, cluster.nodes[0].address)))


def test_endpoints_with_only_grpc_get_one_advice_and_nothing_unknown(tmp_path: Path) -> None:
    with running(tmp_path, newest(), "https", SEPARATE) as cluster:
        verify(cluster, "--output", "report.json")
    findings = json.loads((tmp_path / "report.json").read_text())["clusters"][0]["findings"]
    assert [finding for finding in findings if finding["severity"] == "unknown"] == []
    (probes,) = (finding for finding in findings if finding["code"] == "member.probes")
    assert (probes["severity"], "serves only gRPC" in probes["message"]) == ("advice", True)


def test_a_whitelist_does_not_hide_that_a_port_is_open(tmp_path: Path) -> None:
    with running(tmp_path, newest(), "http", f"{SEPARATE_PLAIN} host-whitelist=etcd.example") as cluster:
        assert (
            AnonymousClient("http", cluster.nodes[0].address, 2382, 5, host="etcd.example").probe_as_client() == "open"
        )


def test_a_certificate_without_the_allowed_name_gets_the_flag_as_a_cause(tmp_path: Path) -> None:
    """With TLS 1.3, the alert can get lost."""
    words = "client-cert-allowed-hostname=controller.example tls-max-version=TLS1.2"
    with running(tmp_path, newest(), "https", words) as cluster:
        cluster.client_files = cluster.ca.leaf("other")
        assert "--client-cert-allowed-hostname" in str(observed(cluster).blind)


def test_leases_are_read_again_if_an_answer_has_none(tmp_path: Path) -> None:
    with running(tmp_path, newest(), "https", "") as cluster, closing(cluster.open(cluster.nodes[0])) as plugin:
        client = plugin.connection
        lease = client.lease(60)
        client.put("a", "z", lease=lease)
        client.put("b", "y")
        read_range = partial(rpc.call_etcd, client, "KV/Range", 5)
        answer = read_range(key=b"a", range_end=b"c", keys_only=True)
        answer.kvs[0].lease = 0  # as from 3.7 on
        client.delete("a")
        pairs = [(pair.key, pair.value, pair.lease) for pair in read_key_leases(read_range, answer)]
        assert pairs == [(b"a", b"", lease.id), (b"b", b"", 0)]

"""A real etcd: its sockets are listed by the script for hosts, and read without a certificate."""

from __future__ import annotations

import subprocess
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest
import yaml

from nornir_etcd import MemberLog, verify
from nornir_etcd.cli.endpoints import nornir_for
from nornir_etcd.etcd_client import tls
from nornir_etcd.etcd_client.anonymous import AnonymousClient
from nornir_etcd.model.exposure import SCHEMES, TLS_FIRST
from nornir_etcd.observe.exposure import probe_port
from nornir_etcd.observe.scripts import listeners, processes, targets
from nornir_etcd.report.model import Severity
from nornir_etcd.util.shell_scripts import load_scripts
from tests.contract.etcd_cluster import EtcdCluster, Node, etcd_binary
from tests.contract.releases import DEBIAN, RELEASES, need_debian, programs, version_of
from tests.contract.without_tls import PATIENT, running

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.model.exposure import ExposureTarget

pytestmark = pytest.mark.contract


def targets_of(node: Node) -> dict[int, ExposureTarget]:
    assert node.process is not None
    functions = f"{listeners.shell_functions()}\n{load_scripts(processes.FUNCTIONS, targets.FUNCTIONS)}"
    pid = node.process.pid
    script = f'{functions}\nsockets_of {pid} "$(listening_sockets)"\nshow_members {pid}'
    done = subprocess.run(["/bin/sh"], input=script, capture_output=True, text=True, check=True, timeout=60)
    (process,) = processes.parse_processes(done.stdout)
    return {target.number: target for target in targets.parse_targets(done.stdout, process)}


def answers(node: Node) -> dict[int, tuple[str | None, str, str | None]]:
    """Return by port whom it serves, its scheme and its answer. All are read, and as if nothing was known of them."""
    results: dict[int, tuple[str | None, str, str | None]] = {}
    for number, target in targets_of(node).items():
        for scheme in SCHEMES:
            port, answer = probe_port(AnonymousClient(scheme, target.address, number, 10), None)
            if answer is not None:
                results[number] = (port, scheme, answer)
                break
    return results


def opened(node: Node) -> dict[int, tuple[str | None, str]]:
    return {number: (port, scheme) for number, (port, scheme, answer) in answers(node).items() if answer == "open"}


@contextmanager
def member(directory: Path, release: str, *flags: str, without: tuple[str, ...] = ()) -> Iterator[EtcdCluster]:
    """Yield a member with mutual TLS but for these flags, in which {} is its address. The last of a flag counts."""
    cluster = EtcdCluster(directory)
    (node,) = cluster.nodes
    node.binary = programs(release, directory) / "etcd"
    node.arguments = [word for word in node.arguments if not word.startswith(without)]
    node.arguments += [flag.replace("{}", node.address) for flag in flags]
    with cluster:
        cluster.wait_healthy()
        yield cluster


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("gateway", ["true", "false"])
def test_only_the_plain_urls_of_a_member_with_mutual_tls_are_open(tmp_path: Path, release: str, gateway: str) -> None:
    flags = (
        "--listen-client-urls=https://{}:2379,http://{}:4001",
        "--listen-peer-urls=https://{}:2380,http://{}:7001",
        "--listen-metrics-urls=http://{}:2381",
        f"--enable-grpc-gateway={gateway}",
    )
    with member(tmp_path, release, *flags) as cluster:
        (node,) = cluster.nodes
        schemes = {number: target.schemes for number, target in targets_of(node).items()}
        assert schemes == {2379: TLS_FIRST, 2380: TLS_FIRST, 2381: (), 4001: ("http",), 7001: ("http",)}
        assert opened(node) == {4001: ("client", "http"), 7001: ("peer", "http")}


@pytest.mark.parametrize("release", RELEASES)
def test_a_trusted_ca_requires_certificates_by_itself(tmp_path: Path, release: str) -> None:
    flags = ("--auto-tls", "--peer-auto-tls")  # ignored beside certificate files
    with member(tmp_path, release, *flags, without=("--client-cert-auth", "--peer-client-cert-auth")) as cluster:
        (node,) = cluster.nodes
        assert [target.schemes for target in targets_of(node).values()] == [TLS_FIRST, TLS_FIRST]
        assert opened(node) == {}
        files = cluster.client_files
        nr = nornir_for([node.address], cacert=cluster.ca.path, cert=files.cert, key=files.key)
        findings = verify(nr, ssh=False, check="cis.2", overrides=PATIENT).findings
    assert [(finding.code, finding.severity) for finding in findings] == [
        ("tls.open.client", Severity.OK),
        ("tls.open.peer", Severity.UNKNOWN),
        ("ca.shared", Severity.UNKNOWN),
    ]


@pytest.mark.parametrize("release", RELEASES)
def test_tls_that_requires_no_certificate_is_open(tmp_path: Path, release: str) -> None:
    without = ("--client-cert-auth", "--trusted-ca-file", "--peer-cert-file", "--peer-key-file")
    with member(tmp_path, release, "--peer-auto-tls", "--enable-grpc-gateway=false", without=without) as cluster:
        (node,) = cluster.nodes
        assert [target.expected for target in targets_of(node).values()] == ["server", "auto"]
        assert opened(node) == {2379: ("client", "https"), 2380: ("peer", "https")}


@pytest.mark.parametrize("release", RELEASES)
def test_an_empty_variable_requires_no_certificate(tmp_path: Path, release: str) -> None:
    with member(tmp_path, release, without=("--client-cert-auth", "--trusted-ca-file")) as cluster:
        (node,) = cluster.nodes
        node.stop()
        node.variables = {"ETCD_CLIENT_CERT_AUTH": "", "ETCD_OF_ANOTHER_RELEASE": ""}
        node.start()
        cluster.wait_healthy()
        assert targets_of(node)[2379].expected == "server"
        assert opened(node) == {2379: ("client", "https")}


@pytest.mark.parametrize("release", RELEASES)
def test_the_log_shows_other_rejections_but_not_our_attempts(tmp_path: Path, release: str) -> None:
    error = "provide a certificate"
    with member(tmp_path, release) as cluster:
        (node,) = cluster.nodes
        for number in (2379, 2380):
            assert AnonymousClient("https", node.address, number, 10).probe_as_peer() != "open"
        tls.fetch_certificate(node.address, 2379, timeout=10)
        deadline = time.monotonic() + 30
        while node.log.read_text().count(error) < 3:
            assert time.monotonic() < deadline, node.log.read_text()
            time.sleep(0.1)
    log = MemberLog(node.name, node.log.read_text().splitlines(), last=1000)
    assert [row["count"] for row in log if error in row["message"] + row["error"]] == [1]


def test_a_url_only_for_http_and_one_only_for_grpc_are_both_open(tmp_path: Path) -> None:
    need_debian()
    flags = ("--listen-client-urls=https://{}:2379,http://{}:4001", "--listen-client-http-urls=http://{}:4002")
    with member(tmp_path, DEBIAN[-1], *flags) as cluster:
        assert opened(cluster.nodes[0]) == {4001: ("client", "http"), 4002: ("client", "http")}


def test_a_configuration_file_that_was_corrected_without_a_restart_hides_nothing(tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path)
    (node,) = cluster.nodes
    flags = dict(word[2:].split("=", 1) for word in node.arguments if "=" in word)
    security = {name: flags[name] for name in ("cert-file", "key-file", "trusted-ca-file")}
    kept = {name: value for name, value in flags.items() if name.endswith(("urls", "name", "dir", "cluster"))}
    correct = {**kept, "client-transport-security": security, "peer-transport-security": security}
    path = tmp_path / "etcd.yaml"
    path.write_text(yaml.safe_dump(correct | {"listen-client-urls": f"{node.client_url},http://{node.address}:4001"}))
    node.arguments = [f"--config-file={path}"]
    with cluster:
        cluster.wait_healthy()
        path.write_text(yaml.safe_dump(correct))
        targets = targets_of(node)
        assert [(target.port, target.schemes) for target in targets.values()] == [
            ("client", SCHEMES),
            ("peer", SCHEMES),
            (None, SCHEMES),
        ]
        assert opened(node) == {4001: ("client", "http")}


@pytest.mark.parametrize("gateway", ["true", "false"])
@pytest.mark.parametrize("release", RELEASES)
def test_a_password_is_enough_only_if_it_guards_more_than_keys(tmp_path: Path, release: str, gateway: str) -> None:
    with running(tmp_path, "none", programs(release, tmp_path) / "etcd") as cluster:
        (node,) = cluster.nodes
        node.stop()
        node.arguments.append(f"--enable-grpc-gateway={gateway}")
        node.start()
        for command in ("user add root:secret", "user grant-role root root", "auth enable"):
            patient = ("--dial-timeout=30s", "--command-timeout=30s", f"--endpoints={node.client_url}")
            words = [str(etcd_binary().with_name("etcdctl")), *patient, *command.split()]
            subprocess.run(words, check=True, capture_output=True, timeout=60)  # noqa: S603 - arguments of our own
        assert answers(node)[2379] == ("client", "http", "authenticates")
        assert AnonymousClient("http", node.address, 2379, 10).read_release() == str(version_of(release))
        words = [words[0], *patient, "lease", "grant", "60"]
        lease = subprocess.run(words, check=False, capture_output=True, timeout=60)  # noqa: S603 - as above
        expected = Severity.OK if lease.returncode else Severity.WARNING
        findings = verify(nornir_for([node.client_url]), ssh=False, check="tls", overrides=PATIENT).findings
    severities = {finding.code: finding.severity for finding in findings}
    assert (severities["tls.open.client"], severities["tls.missing"]) == (expected, Severity.WARNING)

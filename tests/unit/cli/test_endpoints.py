"""Verify without an inventory: what endpoints and files must be, and the cluster that comes of them."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from cryptography.hazmat.primitives.serialization import NoEncryption
from cryptography.hazmat.primitives.serialization.pkcs12 import serialize_key_and_certificates
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.cli.endpoints import nornir_for
from nornir_etcd.engine.inventory import check_selection, clusters_in, whole_inventory
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.certificate import load_certificate
from nornir_etcd.pki.leaf import client_request, issue, member_request
from nornir_etcd.settings.addresses import parse_endpoint
from nornir_etcd.settings.problems import InvalidValue
from tests.mentions import Mentions

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster

NOW = datetime.now(tz=UTC)
AUTHORITY = make_authority("example CA", now=NOW - timedelta(days=400))


@pytest.fixture
def files(tmp_path: Path) -> dict[str, Path]:
    """A CA, a client certificate and its key."""
    leaf = issue(AUTHORITY, client_request("reader"), now=NOW)
    found = {name: tmp_path / f"{name}.pem" for name in ("cacert", "cert", "key")}
    for name, pem in (("cacert", AUTHORITY.pem), ("cert", leaf.certificate_pem), ("key", leaf.key_pem)):
        found[name].write_bytes(pem)
    return found


def problems(endpoints: list[str], **files: Path | None) -> tuple[str, ...]:
    with pytest.raises(InventoryError) as caught:
        nornir_for(endpoints, cacert=files["cacert"] or Path(), cert=files["cert"], key=files["key"])
    assert all(line.isprintable() and len(line) < 400 for line in caught.value.problems)
    return caught.value.problems


def made(files: dict[str, Path], *endpoints: str) -> Cluster:
    nr = nornir_for(endpoints, **files)
    (cluster,), warnings = clusters_in(nr.inventory)
    assert warnings == ()
    return cluster


@pytest.mark.parametrize(
    ("text", "address", "port", "name"),
    [
        ("https://10.0.0.1:2379", "10.0.0.1", 2379, "10.0.0.1:2379"),
        ("https://10.0.0.1:2379/", "10.0.0.1", 2379, "10.0.0.1:2379"),
        ("10.0.0.1:12379", "10.0.0.1", 12379, "10.0.0.1:12379"),
        (" 10.0.0.1 ", "10.0.0.1", 2379, "10.0.0.1:2379"),
        ("[2001:DB8::1]:1", "2001:db8::1", 1, "[2001:db8::1]:1"),
        ("https://[::1]", "::1", 2379, "[::1]:2379"),
        ("ETCD-1.example.com", "etcd-1.example.com", 2379, "etcd-1.example.com:2379"),
        ("localhost:65535", "localhost", 65535, "localhost:65535"),
    ],
)
def test_an_endpoint_is_a_member_at_its_address_and_port(
    files: dict[str, Path], text: str, address: str, port: int, name: str
) -> None:
    (member,) = made(files, text).members
    assert (member.address, member.client_port, member.peer_port, member.name) == (address, port, None, name)
    assert member.client_url == f"https://{name}"
    assert member.settings.etcd_via == "direct"


def test_the_cluster_of_endpoints_is_not_declared_and_brings_its_ca(files: dict[str, Path]) -> None:
    cluster = made(files, "127.0.0.1:2379", "127.0.0.1:22379", "127.0.0.1:32379", "10.0.0.4")
    assert (cluster.name, cluster.declared, cluster.managed, cluster.ca) == ("endpoints", False, False, AUTHORITY.pem)
    assert len({member.name for member in cluster.members}) == 4


def test_the_inventory_is_whole_and_asks_with_the_files_given(files: dict[str, Path]) -> None:
    nr = nornir_for(["10.0.0.1:9"], **files)
    assert whole_inventory(nr) is nr.inventory
    check_selection(nr.inventory, ["10.0.0.1:9"])
    options = nr.inventory.hosts["10.0.0.1:9"].get_connection_parameters("etcd")
    assert options.extras == {**{name: str(path) for name, path in files.items()}, "port": 9}
    (cluster,), _ = clusters_in(nr.inventory, {"etcd_renew_days": "90"})
    assert (cluster.name, cluster.members[0].settings.etcd_renew_days) == ("endpoints", 90)


def test_a_threshold_that_is_wrong_is_one_line(files: dict[str, Path]) -> None:
    nr = nornir_for(["10.0.0.1", "10.0.0.2"], **files)
    with pytest.raises(InventoryError) as caught:
        clusters_in(nr.inventory, {"etcd_renew_days": "soon"})
    (line,) = caught.value.problems
    assert line == Mentions("overrides (2 hosts): etcd_renew_days:", "whole number")


def test_if_no_client_certificate_is_demanded_none_is_needed(files: dict[str, Path]) -> None:
    nr = nornir_for(["10.0.0.1"], cacert=files["cacert"], cert=None, key=None)
    options = nr.inventory.hosts["10.0.0.1:2379"].get_connection_parameters("etcd")
    assert options.extras == {"cacert": str(files["cacert"]), "port": 2379}


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("http://10.0.0.1:2379", "expected https:// together with certificates"),
        ("ftp://10.0.0.1", "expected an endpoint such as"),
        ("https://", "expected an endpoint such as"),
        ("", "expected an endpoint such as"),
        ("10.0.0.1:", "expected an endpoint such as"),
        ("10.0.0.1:0", "expected an endpoint such as"),
        ("10.0.0.1:65536", "expected an endpoint such as"),
        ("10.0.0.1:2379/health", "expected an endpoint such as"),
        ("2001:db8::1", "expected an endpoint such as"),
        ("[10.0.0.1]:2379", "expected an endpoint such as"),
        ("0.0.0.0:2379", "expected an endpoint such as"),
        ("[fe80::1%eth0]", "expected an endpoint such as"),
        ("user@10.0.0.1", "expected an endpoint such as"),
        ("10.0.0.1 10.0.0.2", "expected an endpoint such as"),
        ("10.0.0.1\n", ""),
    ],
)
def test_an_endpoint_that_is_none_is_one_line(files: dict[str, Path], text: str, line: str) -> None:
    if not line:
        assert made(files, text).members
        return
    (found,) = problems([text], **files)
    assert found.startswith("endpoint: expected ")
    assert line in found


def test_an_endpoint_given_twice_is_one_line_however_it_is_spelt(files: dict[str, Path]) -> None:
    assert problems(["https://10.0.0.1:2379", "10.0.0.1"], **files) == (
        Mentions("endpoint:", "once", "'10.0.0.1'", "'https://10.0.0.1:2379'"),
    )


def test_a_missing_endpoint_is_reported(files: dict[str, Path]) -> None:
    assert problems([], **files) == ("endpoint: pass at least one address",)


@pytest.mark.parametrize("name", ["cacert", "cert", "key"])
def test_a_file_that_is_missing_is_one_line_and_named(files: dict[str, Path], name: str) -> None:
    files[name].unlink()
    path = files[name]
    assert problems(["10.0.0.1"], **files) == (Mentions(path, "No such file or directory"),)


@pytest.mark.parametrize("name", ["cacert", "cert", "key"])
def test_a_folder_instead_of_a_file_is_a_one_line_error(files: dict[str, Path], name: str) -> None:
    files[name] = files[name].parent
    (line,) = problems(["10.0.0.1"], **files)
    assert line == Mentions(files[name], "Is a directory")


@pytest.mark.parametrize("name", ["cacert", "cert", "key"])
@pytest.mark.parametrize("content", [b"", b"no PEM", b"-----BEGIN CERTIFICATE-----\nxx\n-----END CERTIFICATE-----\n"])
def test_a_file_that_is_no_pem_is_one_line_and_named(files: dict[str, Path], name: str, content: bytes) -> None:
    files[name].write_bytes(content)
    (line,) = problems(["10.0.0.1"], **files)
    assert line.startswith(f"file {files[name]}: ")
    assert "PEM" in line or "certificate" in line


def test_pkcs12_is_refused_with_the_command_that_converts_it(files: dict[str, Path]) -> None:
    certificate = load_certificate(files["cert"].read_bytes())
    files["cert"].write_bytes(serialize_key_and_certificates(b"client", None, certificate, None, NoEncryption()))
    (line,) = problems(["10.0.0.1"], **files)
    assert line == Mentions(files["cert"], "PEM", "PKCS#12", "convert")
    assert line.endswith(f"openssl pkcs12 -nodes -in {files['cert']} -out NEWFILE")


def test_the_key_of_another_certificate_is_one_line(files: dict[str, Path]) -> None:
    files["key"].write_bytes(issue(AUTHORITY, client_request("other"), now=NOW).key_pem)
    assert problems(["10.0.0.1"], **files) == (Mentions(files["key"], "not the key", files["cert"]),)


@pytest.mark.parametrize("missing", ["key", "cert"])
def test_certificate_and_key_go_together(files: dict[str, Path], missing: str) -> None:
    given: dict[str, Path | None] = {**files, missing: None}
    assert problems(["10.0.0.1"], **given) == (Mentions("cert", "key", "both"),)


@pytest.mark.parametrize(
    ("shift", "told"), [(timedelta(days=-366), "certificate expired on "), (timedelta(days=2), "check this machine")]
)
def test_a_client_certificate_outside_its_validity_is_one_line_with_the_date(
    files: dict[str, Path], shift: timedelta, told: str
) -> None:
    leaf = issue(AUTHORITY, client_request("reader"), now=NOW + shift)
    files["cert"].write_bytes(leaf.certificate_pem)
    files["key"].write_bytes(leaf.key_pem)
    (line,) = problems(["10.0.0.1"], **files)
    assert line.startswith(f"file {files['cert']}: the client certificate ")
    assert told in line


def test_a_certificate_that_may_not_be_a_clients_is_one_line(files: dict[str, Path]) -> None:
    from cryptography import x509  # noqa: PLC0415 - for this test alone
    from cryptography.hazmat.primitives import hashes, serialization  # noqa: PLC0415
    from cryptography.x509.oid import ExtendedKeyUsageOID  # noqa: PLC0415

    leaf = issue(AUTHORITY, member_request("m", "10.0.0.1"), now=NOW)
    template = x509.load_pem_x509_certificate(leaf.certificate_pem)
    server = (
        x509.CertificateBuilder(template.issuer, template.subject, template.public_key(), 7)
        .not_valid_before(template.not_valid_before_utc)
        .not_valid_after(template.not_valid_after_utc)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .sign(AUTHORITY.key, hashes.SHA256())
    )
    files["cert"].write_bytes(server.public_bytes(serialization.Encoding.PEM))
    files["key"].write_bytes(leaf.key_pem)
    assert problems(["10.0.0.1"], **files) == (Mentions(files["cert"], "clientAuth", "found serverAuth"),)


def test_all_faults_are_reported_at_once(files: dict[str, Path]) -> None:
    files["cacert"].unlink()
    files["key"].write_text("no key")
    assert len(problems(["ftp://a", "b:0", "10.0.0.1"], **files)) == 4


@given(st.text(max_size=40))
def test_whatever_is_given_is_an_endpoint_or_is_refused(text: str) -> None:
    try:
        address, port = parse_endpoint(text, 2379)
    except InvalidValue:
        return
    assert address.isprintable()
    assert address.strip()
    assert 0 < port < 65536

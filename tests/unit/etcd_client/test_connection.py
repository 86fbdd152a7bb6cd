"""The connection plugin `etcd` before it connects: options, files, channel."""

from __future__ import annotations

import base64
import logging
import os
import subprocess
import sys
from typing import TYPE_CHECKING, Any

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, NoEncryption, PrivateFormat
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Defaults, Host
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_etcd.etcd_client.connection import CONNECTION_NAME, EXTRAS, Etcd
from nornir_etcd.exceptions import InventoryError, PkiError
from tests.contract.etcd_cluster import TestCa
from tests.mentions import Mentions
from tests.unit.program import run
from tests.unit.tools import need

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path


@pytest.fixture
def extras(tmp_path: Path) -> dict[str, Any]:
    """Extras that open."""
    ca = TestCa(tmp_path)
    files = ca.leaf("client")
    return {"cacert": str(ca.path), "cert": str(files.cert), "key": str(files.key)}


def netloc(hostname: str | None, extras: dict[str, Any]) -> str:
    """Return what the plugin dials."""
    plugin = Etcd()
    plugin.open(hostname, "user", "secret", 22, "linux", extras=extras)
    target = str(plugin.connection.endpoint_in_use.netloc)
    plugin.close()
    return target


@pytest.mark.costly
def test_nornir_opens_it_by_name(extras: dict[str, Any]) -> None:
    ConnectionPluginRegister.auto_register()
    options = {CONNECTION_NAME: ConnectionOptions(extras=extras)}
    direct = {"etcd_via": "direct"}
    host = Host("m1", hostname="192.0.2.1", port=22, data=direct, connection_options=options, defaults=Defaults())
    client = host.get_connection("etcd", Config())
    assert client.endpoint_in_use.netloc == "192.0.2.1:2379"
    assert host.get_connection("etcd", Config()) is client
    host.close_connections()
    with pytest.raises(ValueError, match="closed channel"):
        client.status()


@pytest.mark.parametrize(
    ("hostname", "changes", "expected"),
    [
        ("192.0.2.1", {}, "192.0.2.1:2379"),
        ("2001:db8::1", {}, "[2001:db8::1]:2379"),
        ("node-1.example", {"port": 12379}, "node-1.example:12379"),
        ("192.0.2.1", {"target": "unix:/run/t.sock", "server_name": "192.0.2.1"}, "unix:/run/t.sock"),
        (None, {"target": "[::1]:2379"}, "[::1]:2379"),
    ],
)
def test_the_target_comes_from_hostname_port_and_extras(
    extras: dict[str, Any], hostname: str | None, changes: dict[str, Any], expected: str
) -> None:
    assert netloc(hostname, {**extras, **changes}) == expected


@pytest.mark.parametrize("timeout", ["1.5s", "1500ms", "1.5", 1.5])
def test_a_timeout_may_have_a_unit(extras: dict[str, Any], timeout: object) -> None:
    plugin = Etcd()
    plugin.open("m1", extras={**extras, "timeout": timeout, "connect_timeout": "1s"})
    plugin.close()
    assert plugin.connection.timeout == 1.5


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (lambda _: b"\r\n", "an empty file"),
        (lambda pem: pem[:-10], "a truncated one"),
        (base64.b64encode, "PEM in base64"),
        (lambda pem: b"- cluster:\n    certificate-authority-data: " + base64.b64encode(pem), "a kubeconfig"),
    ],
)
@pytest.mark.parametrize("name", ["cacert", "cert", "key"])
def test_a_file_without_pem_is_named_for_what_it_is(
    extras: dict[str, Any], tmp_path: Path, name: str, change: Callable[[bytes], bytes], cause: str
) -> None:
    path = tmp_path / extras[name]
    path.write_bytes(change(path.read_bytes()))
    with pytest.raises(PkiError, match=f"file {path}: expected .*, found {cause}"):
        netloc("m1", extras)


def test_everything_wrong_in_the_extras_is_reported_at_once() -> None:
    with pytest.raises(InventoryError) as caught:
        netloc("m1", {"cert": "x", "ca_cert": "y", "port": "2379", "timeout": 0})
    assert str(caught.value).splitlines() == [
        Mentions("m1: connection_options.etcd.extras.ca_cert", *EXTRAS),
        Mentions("m1: connection_options.etcd.extras.port:", "positive", "'2379'"),
        Mentions("m1: connection_options.etcd.extras.timeout:", "positive", "0"),
        Mentions("m1: connection_options.etcd.extras.cacert", "missing"),
        Mentions("m1: connection_options.etcd.extras:", "cert", "key", "both"),
    ]


def test_a_missing_hostname_and_target_are_reported(extras: dict[str, Any]) -> None:
    with pytest.raises(InventoryError, match="neither a hostname nor a target"):
        netloc(None, extras)


@pytest.mark.parametrize("which", ["cacert", "cert", "key"])
def test_a_missing_file_is_named(extras: dict[str, Any], which: str) -> None:
    with pytest.raises(PkiError) as caught:
        netloc("m1", {**extras, which: "/nonexistent/file.pem"})
    assert str(caught.value) == (
        Mentions(
            "m1:",
            "/nonexistent/file.pem",
            "No such file",
            "`nornir-etcd certs`",
            "connection_options.etcd.extras",
            lines=1,
        )
    )


@pytest.mark.parametrize("which", ["cacert", "cert", "key"])
@pytest.mark.parametrize(
    "content", [b"", b"\x00garbage", b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"]
)
def test_a_garbage_file_is_named(extras: dict[str, Any], tmp_path: Path, which: str, content: bytes) -> None:
    path = tmp_path / "garbage.pem"
    path.write_bytes(content)
    with pytest.raises(PkiError, match=rf"^m1: file {path}: expected .*PEM"):
        netloc("m1", {**extras, which: str(path)})


def test_a_directory_is_no_file(extras: dict[str, Any], tmp_path: Path) -> None:
    with pytest.raises(PkiError, match="cannot be read: Is a directory"):
        netloc("m1", {**extras, "cacert": str(tmp_path)})


def test_a_key_of_another_certificate_is_reported(extras: dict[str, Any], tmp_path: Path) -> None:
    other = TestCa(tmp_path, "other").leaf("other")
    with pytest.raises(PkiError, match=r"other-key\.pem.*not the key.*client\.pem"):
        netloc("m1", {**extras, "key": str(other.key)})


def test_an_encrypted_key_is_reported(extras: dict[str, Any], tmp_path: Path) -> None:
    path = tmp_path / "encrypted.pem"
    key = ec.generate_private_key(ec.SECP256R1())
    path.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"x")))
    with pytest.raises(PkiError, match="expected its passphrase, found none"):
        netloc("m1", {**extras, "key": str(path)})


def test_a_key_that_only_cfssl_reads_is_reported(extras: dict[str, Any], tmp_path: Path) -> None:
    path = tmp_path / "cfssl.pem"
    key = ed25519.Ed25519PrivateKey.generate()
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    path.write_bytes(pem.replace(b" PRIVATE", b" Ed25519 PRIVATE"))
    with pytest.raises(PkiError, match=r"cfssl.*Ed25519"):
        netloc("m1", {**extras, "key": str(path)})


@pytest.mark.parametrize("which", ["cacert", "cert"])
def test_a_certificate_with_an_unknown_key_is_reported(extras: dict[str, Any], tmp_path: Path, which: str) -> None:
    openssl = need("openssl", "openssl")
    path = tmp_path / "odd.pem"
    key = tmp_path / "odd-key.pem"
    words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime239v1 -nodes -subj /CN=odd"
    run(openssl, *words.split(), "-keyout", str(key), "-out", str(path), cwd=tmp_path)
    with pytest.raises(PkiError, match=f"^m1: .*{path}.*type of key"):
        netloc("m1", {**extras, which: str(path)})


def test_no_key_is_logged(extras: dict[str, Any], tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    secret = (tmp_path / "client-key.pem").read_text().splitlines()[1]
    with caplog.at_level(logging.DEBUG):
        plugin = Etcd()
        plugin.open("m1", None, None, 22, None, extras=extras)
        plugin.close()
    assert secret not in caplog.text
    assert secret not in repr(vars(plugin)) + repr(vars(plugin.connection.endpoint_in_use))


def output(code: str, env: dict[str, str]) -> str:
    """Return what a fresh interpreter prints."""
    command = [sys.executable, "-c", code]
    done = subprocess.run(command, check=True, capture_output=True, text=True, timeout=60, env=env)  # noqa: S603 - ours
    return done.stdout.strip()


@pytest.mark.costly
def test_grpc_is_not_imported_before_a_connection_is_opened() -> None:
    code = (
        "import sys, nornir_etcd.etcd_client.connection, nornir_etcd.etcd_client.rpc, nornir_etcd.etcd_client.tls\n"
        "print(*{'grpc', 'etcd3'} & set(sys.modules))"
    )
    assert output(code, dict(os.environ)) == ""


@pytest.mark.costly
def test_grpc_is_quiet_unless_the_user_enables_its_log() -> None:
    code = "import os, nornir_etcd.etcd_client.connection; print(os.environ['GRPC_VERBOSITY'])"
    for given, expected in (({}, "NONE"), ({"GRPC_VERBOSITY": "debug"}, "debug")):
        env = {name: value for name, value in os.environ.items() if name != "GRPC_VERBOSITY"} | given
        assert output(code, env) == expected

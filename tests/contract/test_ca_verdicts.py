"""The verdict on a certificate below a CA of any kind matches that of a real etcd and its client."""

from __future__ import annotations

import subprocess
import threading
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import keys
from nornir_etcd.pki.acceptance import certificate_faults
from nornir_etcd.pki.authority import Authority, load_authority, make_authority
from nornir_etcd.pki.leaf import issue, member_request
from tests.contract.etcd_cluster import EtcdCluster, etcd_binary
from tests.contract.signed import SignedCa, now, run, settings
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.contract

LOOPBACK = "permitted;IP:127.0.0.0/255.0.0.0,permitted;IP:::1/ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"
OURS = f"{LOOPBACK},permitted;DNS:localhost,permitted;DNS:m1"
TAKEN = {
    "no extensions": [],
    "both usages": ["-addext", "extendedKeyUsage=serverAuth,clientAuth"],
    "any usage": ["-addext", "extendedKeyUsage=anyExtendedKeyUsage"],
    "all our names": ["-addext", f"nameConstraints=critical,{OURS}"],
    "names of others shut out": ["-addext", "nameConstraints=excluded;DNS:example.com"],
    "policies": ["-addext", "certificatePolicies=critical,1.2.3.4"],
    "a signature by RSA-PSS": ["-sigopt", "rsa_padding_mode:pss"],
}
REFUSED = {
    "some names alone": ["-addext", "nameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0"],
    "some names alone, not critical": ["-addext", "nameConstraints=permitted;DNS:example.com"],
    "a name of ours shut out": ["-addext", "nameConstraints=excluded;DNS:localhost"],
    "servers alone": ["-addext", "extendedKeyUsage=serverAuth"],
    "clients alone": ["-addext", "extendedKeyUsage=clientAuth"],
    "an extension that nobody knows": ["-addext", "1.2.3.4=critical,DER:0500"],
    "names of a kind that Go does not read": ["-addext", "nameConstraints=critical,excluded;RID:1.2.3.4"],
    "a name of its own that Go does not read": ["-addext", "subjectAltName=critical,RID:1.2.3.4"],
    "a key for RSA-PSS": ["-newkey", "rsa-pss", "-pkeyopt", "rsa_keygen_bits:2048"],
}


FIRST_VERSION = "a root of version 1"


@dataclass(frozen=True)
class World:
    """A member that trusts every CA of the tables, and those CAs."""

    cluster: EtcdCluster
    authorities: dict[str, Authority]


def made(folder: Path, name: str, options: list[str]) -> Authority:
    """Return a CA as people make one, with some options of `openssl req`."""
    new = [] if "-newkey" in options else ["-newkey", "rsa:2048"]
    subject = ("-subj", f"/CN={name}", "-days", "3650", "-nodes", "-keyout", "key.pem", "-out", "ca.pem")
    run("openssl", "req", "-x509", *new, *subject, *options, cwd=folder)
    pem = (folder / "ca.pem").read_bytes()
    key = keys.load_key((folder / "key.pem").read_bytes())
    return Authority(certificates.load_certificate(pem), key, pem)


def made_of_old(folder: Path) -> Authority:
    """Return a CA as `openssl x509 -signkey` makes one, which has no extensions."""
    run(
        "openssl",
        "req",
        "-new",
        "-newkey",
        "rsa:2048",
        "-nodes",
        *["-subj", "/CN=old", "-keyout", "key.pem", "-out", "csr.pem"],
        cwd=folder,
    )
    run(
        "openssl",
        *["x509", "-req", "-signkey", "key.pem", "-in", "csr.pem", "-out", "ca.pem"],
        cwd=folder,
    )
    pem = (folder / "ca.pem").read_bytes()
    key = keys.load_key((folder / "key.pem").read_bytes())
    return load_authority(pem, keys.dump_key(key), now=now())


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    folder = tmp_path_factory.mktemp("verdicts")
    authorities = {name: made(folder, name, options) for name, options in {**TAKEN, **REFUSED}.items()}
    authorities[FIRST_VERSION] = made_of_old(folder)
    ca = SignedCa(folder / "pki", make_authority("first", now=now()), settings("local"))
    ca.path.write_bytes(b"".join(one.pem for one in (ca.authority, *authorities.values())))
    with EtcdCluster(folder, ca=ca) as cluster:
        cluster.wait_healthy()
        yield World(cluster, authorities)


def etcd_takes(world: World, authority: Authority, folder: Path) -> bool:
    """Whether etcd and its client take a member's certificate of this CA from each other."""
    (node,) = world.cluster.nodes
    leaf = issue(authority, member_request(node.name, node.address), now=now())
    for place in (world.cluster.directory / "pki" / node.name, folder / "client"):  # etcd reads it at each handshake
        place.with_name(f"{place.name}.pem").write_bytes(leaf.certificate_pem)
        place.with_name(f"{place.name}-key.pem").write_bytes(leaf.key_pem)
    (folder / "ca.pem").write_bytes(authority.pem)
    asked = subprocess.run(  # noqa: S603 - etcdctl, with arguments of our own
        [
            str(etcd_binary().with_name("etcdctl")),
            *("--cacert=ca.pem", "--cert=client.pem", "--key=client-key.pem", "--command-timeout=2s"),
            *(f"--endpoints={node.client_url}", "endpoint", "health"),
        ],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )
    return asked.returncode == 0


@pytest.mark.parametrize("name", [*TAKEN, FIRST_VERSION, *REFUSED])
def test_what_etcd_refuses_is_a_fault_and_nothing_else(world: World, name: str, tmp_path: Path) -> None:
    authority = world.authorities[name]
    (node,) = world.cluster.nodes
    request = member_request(node.name, node.address)
    leaf = issue(authority, request, now=now())
    found = certificate_faults(
        leaf.certificate_pem, leaf.key_pem, trusted_pem=authority.pem, request=request, now=now()
    )
    assert (found == []) is (name not in REFUSED), found
    assert etcd_takes(world, authority, tmp_path) is (name not in REFUSED)


@pytest.mark.parametrize("name", ["servers alone", "an extension that nobody knows", "a key for RSA-PSS"])
def test_a_ca_none_of_whose_certificates_etcd_takes_signs_nothing(world: World, name: str) -> None:
    authority = world.authorities[name]
    with pytest.raises(PkiError, match=r"not accept.*CA"):
        load_authority(authority.pem, keys.dump_key(authority.key), now=now())


@pytest.mark.parametrize(
    ("options", "odd"),
    [
        (["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:secp256k1"], "a key on the curve secp256k1"),
        (["-addext", "subjectAltName=DNS:bücher.example"], "the name 'bücher.example'"),
        (["-addext", "subjectAltName=URI:http://[bad"], "the name 'http://[bad'"),
        (["-addext", "subjectAltName=URI:http://a b/"], "the name 'http://a b/'"),
        (["-addext", "nameConstraints=excluded;email:@bad@x"], "the name '@bad@x'"),
        (["-addext", "nameConstraints=excluded;DNS:a..b"], "the name 'a..b'"),
        (["-addext", "nameConstraints=excluded;URI:192.0.2.1"], "the name '192.0.2.1'"),
        (["-addext", "issuerAltName=issuer:copy", "-addext", "subjectAltName=email:copy"], ""),  # both come out empty
        (["-addext", "subjectAltName=URI:spiffe://a.b/c,email:a@b,DNS:a b,DNS:x..y"], ""),
        (["-addext", "nameConstraints=excluded;DNS:.a.b,excluded;email:a@b,excluded;email:.b,excluded;URI:.b"], ""),
    ],
)
def test_a_bundle_is_refused_if_etcd_does_not_start_with_it(options: list[str], odd: str, tmp_path: Path) -> None:
    sound = make_authority("sound", now=now())
    bundle = sound.pem + made(tmp_path, "odd", options).pem
    request = member_request("m1", "127.0.0.1")
    leaf = issue(sound, request, now=now())
    found = certificate_faults(leaf.certificate_pem, leaf.key_pem, trusted_pem=bundle, request=request, now=now())
    assert found == ([Mentions("'odd'", odd)] if odd else [])
    if odd:
        with pytest.raises(PkiError, match="which etcd cannot read"):
            load_authority(bundle, keys.dump_key(sound.key), now=now())
    for name, content in (("ca.pem", bundle), ("m1.pem", leaf.certificate_pem), ("m1-key.pem", leaf.key_pem)):
        (tmp_path / name).write_bytes(content)
    assert etcd_starts(tmp_path) is not bool(odd)


def test_a_policy_that_is_named_twice_is_refused_since_newer_releases_do_not_start_with_it(tmp_path: Path) -> None:
    """Measured: 3.5.16 and 3.5.30 end with "invalid certificate policies"; 3.5.1, which is at hand here, does not."""
    odd = made(tmp_path, "odd", ["-addext", "certificatePolicies=1.2.3.4,1.2.3.4"])
    with pytest.raises(PkiError, match=r"'odd'.*policy twice"):
        load_authority(odd.pem, keys.dump_key(odd.key), now=now())


def etcd_starts(folder: Path) -> bool:
    """Whether etcd serves clients with the files of a folder."""
    etcd = subprocess.Popen(  # noqa: S603 - etcd, with arguments of our own
        [
            *(str(etcd_binary()), "--data-dir=data", "--client-cert-auth", "--trusted-ca-file=ca.pem"),
            *("--listen-client-urls=https://127.0.0.1:0", "--advertise-client-urls=https://127.0.0.1:1"),
            *("--listen-peer-urls=http://127.0.0.1:0", "--cert-file=m1.pem", "--key-file=m1-key.pem"),
        ],
        cwd=folder,
        stderr=subprocess.PIPE,
        text=True,
    )
    watchdog = threading.Timer(60, etcd.kill)
    watchdog.start()
    try:
        said = ""
        for line in etcd.stderr or ():
            said += line
            if "serving client traffic securely" in line:
                return True
    finally:
        watchdog.cancel()
        etcd.kill()
        etcd.communicate()
    assert "x509: " in said
    return False

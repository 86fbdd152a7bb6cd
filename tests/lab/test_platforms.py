"""The command that `adopt` prints for k3s, RKE2 and k0s works on an ordinary etcd with their files and addresses."""

import json
import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from nornir_etcd.lab import Lab
from nornir_etcd.lab.clusters.site import ClientFiles, Site
from nornir_etcd.lab.debian import DEFAULT_VERSION
from nornir_etcd.lab.node import Node
from nornir_etcd.testing import lab_for_tests
from tests.lab.adoption import adopt
from tests.lab.workspace import PROGRAM
from tests.mentions import Mentions
from tests.unit.advice import OWN

pytestmark = pytest.mark.lab

LOOPBACK = "https://127.0.0.1:2379"
NEW_CERTIFICATE = "openssl req -x509 -nodes -days 3650 -newkey ec -pkeyopt ec_paramgen_curve:P-256"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with lab_for_tests("-k3s", hosts=3) as lab:
        site = Site(lab, f"{DEFAULT_VERSION}-0", tmp_path_factory.mktemp("site"))
        site.install_programs()
        site.run_on_all("ln /usr/local/bin/etcd /usr/local/bin/k3s-server")
        yield site


def issue(lab: Lab, ca: str, extensions: dict[str, str]) -> None:
    """Create a CA and its certificates, and put them on all hosts. The paths lack `.crt` and `.key`."""
    first, *others = lab.nodes
    first.run(f"mkdir -p {Path(ca).parent}; {NEW_CERTIFICATE} -subj /CN={Path(ca).name} -out {ca}.crt -keyout {ca}.key")
    for path, extension in extensions.items():
        signed = f"-CA {ca}.crt -CAkey {ca}.key -addext basicConstraints=CA:FALSE -addext {extension}"
        first.run(f"{NEW_CERTIFICATE} -subj /CN={Path(path).name} -out {path}.crt -keyout {path}.key {signed}")
    for file in (f"{path}.{suffix}" for path in (ca, *extensions) for suffix in ("crt", "key")):
        for node in others:
            node.write(file, first.run(f"cat {file}").stdout.encode(), 0o600)


def member_extensions(*addresses: str) -> str:
    names = ",".join(f"IP:{address}" for address in ("127.0.0.1", *addresses))
    return f"extendedKeyUsage=serverAuth,clientAuth -addext subjectAltName=DNS:localhost,{names}"


def tls_flags(ca: str, path: str) -> dict[str, object]:
    return {
        "trusted-ca-file": f"{ca}.crt",
        "cert-file": f"{path}.crt",
        "key-file": f"{path}.key",
        "client-cert-auth": True,
    }


def peer_flags(site: Site, node: Node) -> dict[str, object]:
    url = f"https://{node.address}:2380"
    return {
        "name": node.name,
        "initial-cluster": site.initial_cluster(),
        "listen-peer-urls": url,
        "initial-advertise-peer-urls": url,
    }


def prepare_k3s(site: Site, folder: str, program: str) -> ClientFiles:
    """Write the files of k3s or RKE2, and the script `start`."""
    tls = f"{folder}/tls/etcd"
    member = member_extensions(*(node.address for node in site.nodes))
    issue(
        site.lab, f"{tls}/server-ca", {f"{tls}/server-client": member, f"{tls}/client": "extendedKeyUsage=clientAuth"}
    )
    issue(site.lab, f"{tls}/peer-ca", {f"{tls}/peer-server-client": member})
    for node in site.nodes:
        config = peer_flags(site, node) | {
            "data-dir": f"{folder}/db/etcd",
            "advertise-client-urls": f"https://{node.address}:2379",
            "listen-client-urls": f"{LOOPBACK},https://{node.address}:2379",
            "listen-client-http-urls": "https://127.0.0.1:2382",
            "listen-metrics-urls": "http://127.0.0.1:2381",
            "client-transport-security": tls_flags(f"{tls}/server-ca", f"{tls}/server-client"),
            "peer-transport-security": tls_flags(f"{tls}/peer-ca", f"{tls}/peer-server-client"),
        }
        node.write(f"{folder}/db/etcd/config", json.dumps(config).encode(), 0o600)
        node.write(f"{folder}/start", f"exec {program} --config-file={folder}/db/etcd/config".encode(), 0o600)
    return ClientFiles(f"{tls}/server-ca.crt", f"{tls}/client.crt", f"{tls}/client.key")


def prepare_k0s(site: Site, folder: str, program: str) -> ClientFiles:
    """Write the files of k0s, and the script `start`."""
    tls = f"{folder}/pki/etcd"
    client = f"{folder}/pki/apiserver-etcd-client"
    peer = member_extensions(*(node.address for node in site.nodes))
    issue(
        site.lab, f"{tls}/ca", {f"{tls}/server": member_extensions(), f"{tls}/peer": peer, client: member_extensions()}
    )
    site.run_on_all(f"cd {tls}; openssl genrsa -out jwt.key; openssl rsa -in jwt.key -pubout -out jwt.pub")
    for node in site.nodes:
        flags = peer_flags(site, node) | tls_flags(f"{tls}/ca", f"{tls}/server")
        flags |= {f"peer-{name}": value for name, value in tls_flags(f"{tls}/ca", f"{tls}/peer").items()}
        flags |= {"data-dir": f"{folder}/etcd", "listen-client-urls": LOOPBACK, "advertise-client-urls": LOOPBACK}
        flags["auth-token"] = f"jwt,pub-key={tls}/jwt.pub,priv-key={tls}/jwt.key,sign-method=RS512"
        arguments = shlex.join(f"--{name}={value}" for name, value in flags.items())
        node.write(f"{folder}/start", f"exec {program} {arguments}".encode(), 0o600)
    return ClientFiles(f"{tls}/ca.crt", f"{client}.crt", f"{client}.key")


@contextmanager
def running(site: Site, folder: str) -> Iterator[None]:
    site.run_on_all(f"cd {folder}; sh start >log 2>&1 </dev/null & echo $! >pid")
    try:
        yield
    finally:
        site.run_on_all(f"kill -9 $(cat {folder}/pid); rm -rf {folder}")


@pytest.mark.parametrize(
    ("name", "folder", "program"),
    [
        ("k3s", "/var/lib/rancher/k3s/server", "k3s-server"),
        ("k3s", "/srv/moved/server", "k3s-server"),
        ("RKE2", "/var/lib/rancher/rke2/server", "etcd"),
        ("RKE2", "/srv/moved/server", "etcd"),
        ("k0s", "/var/lib/k0s", "etcd"),
        ("k0s", "/srv/moved", "etcd"),
    ],
)
def test_the_printed_command_works_on_the_host(
    site: Site, tmp_path: Path, name: str, folder: str, program: str
) -> None:
    prepare = prepare_k0s if name == "k0s" else prepare_k3s
    files = prepare(site, folder, program)
    with running(site, folder):
        site.await_health(files.etcdctl)
        done = adopt(site.lab, tmp_path)
        assert (done.code, done.err) == (2, Mentions(name, *files, "usage", lines=1))
        assert not (tmp_path / "etcd").exists()
        (command,) = re.findall(OWN, done.err)
        options = command.removeprefix("nornir-etcd verify ")
        others = "--endpoints " + ",".join(node.address for node in site.nodes[1:])
        if name == "k0s":
            (others,) = re.findall("`(--skip .*?)`", done.err)
        for words in (f"verify {others}", "usage", "backup create"):
            ran = site.nodes[0].run(f"cd {folder}; {PROGRAM} {words} {options}", check=False, timeout=180)
            assert ran.returncode == 0, ran.stdout + ran.stderr

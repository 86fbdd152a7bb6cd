"""Clusters as other tools build them: healthy, and with the names, files, owners and modes of those tools."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import pytest

from nornir_etcd.lab import Lab, LabError
from nornir_etcd.lab.clusters import KINDS, build
from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import newer_patch

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

pytestmark = pytest.mark.lab

HOSTS = ["node-1", "node-2", "node-3"]
KUBEADM = "/etc/kubernetes/pki"
KUBESPRAY = "/etc/ssl/etcd/ssl"


class Look(NamedTuple):
    """What a cluster looks like: names of its members, the user of etcd, and mode and owner of files.

    The first host may have other files, or the same ones with another mode or owner.
    """

    members: list[str]
    user: str
    files: dict[str, str]
    first: Mapping[str, str] = {}


KUBESPRAYS_LEAVES = [f"{KUBESPRAY}/{kind}-{host}" for kind in ("member", "admin", "node") for host in HOSTS]
BY_KUBESPRAY = Look(
    ["etcd1", "etcd2", "etcd3"],
    "root",
    {
        "/etc/etcd.env": "640 root:root",
        "/etc/systemd/system/etcd.service": "644 root:root",
        "/usr/local/bin/etcd": "755 root:root",
        "/usr/local/bin/etcdctl.sh": "755 root:root",
        "/etc/ssl/etcd": "700 etcd:root",
        KUBESPRAY: "700 etcd:root",
        "/usr/local/share/ca-certificates/etcd-ca.crt": "640 root:root",
        "/var/lib/etcd": "700 root:root",
        **{
            f"{path}{end}.pem": "640 etcd:root"
            for path in (*KUBESPRAYS_LEAVES, f"{KUBESPRAY}/ca")
            for end in ("", "-key")
        },
    },
    {
        "/etc/ssl/etcd/openssl.conf": "640 root:root",
        "/usr/local/bin/etcd-scripts": "700 root:root",
        **{f"{path}.pem": "644 root:root" for path in (*KUBESPRAYS_LEAVES, f"{KUBESPRAY}/ca")},
        **{f"{path}-key.pem": "600 root:root" for path in (*KUBESPRAYS_LEAVES, f"{KUBESPRAY}/ca")},
    },
)
LOOKS = {
    "kubeadm": Look(
        HOSTS,
        "root",
        {
            "/etc/kubernetes/manifests/etcd.yaml": "600 root:root",
            **{
                f"{KUBEADM}/etcd/{name}.key": "600 root:root" for name in ("ca", "server", "peer", "healthcheck-client")
            },
            f"{KUBEADM}/apiserver-etcd-client.crt": "644 root:root",
        },
    ),
    "kubespray": BY_KUBESPRAY,
    "kubespray-docker": BY_KUBESPRAY._replace(
        # dockerd creates the missing source of a mount, and etcd keeps its mode.
        files=BY_KUBESPRAY.files | {"/usr/local/bin/etcd": "750 root:root", "/var/lib/etcd": "755 root:root"}
    ),
    "role": Look(HOSTS, "root", {f"{KUBEADM}/{name}.pem": "644 root:root" for name in ("ca", "etcd", "etcd-key")}),
    "systemd": Look(
        HOSTS,
        "etcd",
        {
            "/etc/systemd/system/etcd.service": "644 root:root",
            "/usr/local/bin/etcd": "755 root:root",
            "/etc/etcd/pki/server.key": "600 etcd:etcd",
            "/var/lib/etcd": "700 etcd:etcd",
        },
    ),
}


@pytest.fixture(scope="module")
def hosts(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """A lab with systemd, and as many hosts with Docker as a test asks for."""
    with lab_for_tests("-clusters", docker=request.param, systemd=True) as made:
        yield made


def holds(lab: Lab, kind: str) -> None:
    """Build a cluster, and compare it with what the tool makes."""
    look = LOOKS[kind]
    build(lab, kind)
    for node in HOSTS:
        listed = lab.run(node, f"{KINDS[kind].client(node).etcdctl} member list").stdout.splitlines()
        assert sorted(line.split(", ")[2] for line in listed) == look.members
        assert lab.run(node, "ps -o user= -C etcd | sort -u").stdout.strip() == look.user
        files = look.files | look.first if node == HOSTS[0] else look.files
        found = lab.run(node, f"stat -c '%n %a %U:%G' {' '.join(files)}").stdout.splitlines()
        assert dict(line.split(" ", 1) for line in found) == files


@pytest.mark.parametrize("hosts", [0], indirect=True, ids=["containerd"])
def test_a_cluster_of_kubespray_has_its_names_files_and_owners(hosts: Lab) -> None:
    holds(hosts, "kubespray")
    with pytest.raises(LabError, match=r"kubespray-docker.*`nornir-etcd lab up --systemd --docker 3`"):
        build(hosts, "kubespray-docker")


@pytest.mark.parametrize("hosts", [0], indirect=True, ids=["containerd"])
def test_kubesprays_next_run_renews_certificates_and_restarts_only_what_its_variables_change(hosts: Lab) -> None:
    kept = "pgrep -x etcd; sha1sum /etc/etcd.env /etc/systemd/system/etcd.service /etc/ssl/etcd/ssl/ca*"
    leaf = f"sha1sum {KUBESPRAY}/member-node-3.pem; /usr/local/bin/etcd --version | head -n 1"
    build(wipe_hosts(hosts), "kubespray")
    before, old = ([hosts.run(node, ask).stdout for node in HOSTS] for ask in (kept, leaf))
    build(hosts, "kubespray")
    after, new = ([hosts.run(node, ask).stdout for node in HOSTS] for ask in (kept, leaf))
    assert after == before
    assert new[0] == new[1] == new[2] != old[0]
    build(hosts, "kubespray", version=newer_patch())
    for node, text in zip(HOSTS, before, strict=True):
        assert hosts.run(node, kept).stdout.split()[0] != text.split()[0]
        assert newer_patch().partition("-")[0] in hosts.run(node, leaf).stdout


@pytest.mark.parametrize(
    ("hosts", "kind"),
    [(3 if KINDS[kind].docker else 0, kind) for kind in KINDS if kind != "kubespray"],
    indirect=["hosts"],
    ids=[kind for kind in KINDS if kind != "kubespray"],
)
def test_every_other_cluster_has_its_tools_names_files_and_owners(hosts: Lab, kind: str) -> None:
    holds(wipe_hosts(hosts), kind)

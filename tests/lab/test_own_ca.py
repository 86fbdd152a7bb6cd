"""etcd's own CA below the cluster's: clients verify it with ca.pem, and no other certificate of ca.pem gets in."""

from __future__ import annotations

import shutil
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.pki.authority import load_authority
from nornir_etcd.pki.leaf import issue, member_request
from tests.faults.faults import wait_for
from tests.lab import apiserver
from tests.lab.certificates import PKI, folder, manifest, start_apiserver
from tests.lab.runs import succeed
from tests.lab.workspace import ETCDCTL, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

OWN = {"etcd_ca": None, "etcd_timeout": 10}
FOR_APISERVER = {"certfile": f"{PKI}/apiserver-etcd-client.pem", "keyfile": f"{PKI}/apiserver-etcd-client-key.pem"}
ONE_HOST = {"node-2": None, "node-3": None}


def open_ports(workspace: Workspace, certificate: str, key: str) -> list[int]:
    """Return the ports of node-1 that answer a client with this certificate."""
    curl = f"curl -sS --http1.1 --max-time 20 --cacert {PKI}/ca.pem --cert {certificate} --key {key}"
    address = workspace.lab.nodes[0].address
    answers = {
        port: workspace.lab.run("node-1", f"{curl} https://{address}:{port}/version", check=False).stdout
        for port in (2379, 2380)
    }
    return [port for port, answer in answers.items() if "etcdserver" in answer]


def ports_open_to_a_kubelet(workspace: Workspace) -> list[int]:
    """Return the same for a certificate of the cluster's CA, which names the host as a peer's must."""
    now = datetime.now(tz=UTC)
    pems = [(folder(workspace) / name).read_bytes() for name in ("ca.pem", "ca-key.pem")]
    node = workspace.lab.nodes[0]
    leaf = issue(load_authority(pems[0], pems[1], now=now), member_request("kubelet", node.address), now=now)
    node.write("/root/kubelet.crt", leaf.certificate_pem, 0o600)
    node.write("/root/kubelet.key", leaf.key_pem, 0o600)
    return open_ports(workspace, "/root/kubelet.crt", "/root/kubelet.key")


def assert_only_etcds_ca_gets_in(workspace: Workspace) -> None:
    workspace.lab.run("node-1", f"{ETCDCTL} member list -w table && {ETCDCTL} endpoint health --cluster")
    assert open_ports(workspace, f"{PKI}/etcd.pem", f"{PKI}/etcd-key.pem") == [2379, 2380]
    assert ports_open_to_a_kubelet(workspace) == []
    assert workspace.verify("--check", "ca").findings("ca.shared", "ok")


def test_a_new_cluster_serves_api_servers_and_no_kubelet_through_its_life(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data=OWN, hosts={"node-3": None})
    assert workspace.deploy().cluster["authority"]["kind"] == "intermediate"
    assert workspace.deploy().cluster["outcome"] == "unchanged"
    assert_only_etcds_ca_gets_in(workspace)
    (key,) = folder(workspace).glob("authorities/*/ca-key.pem")
    assert key.stat().st_mode & 0o777 == 0o600
    secret = key.read_bytes().splitlines()[2]
    on_host = (path for path in (fresh_lab.root("node-1") / PKI[1:]).rglob("*") if path.is_file())
    assert not any(secret in path.read_bytes() for path in on_host)

    apiserver.place(fresh_lab, "node-1", **FOR_APISERVER)
    wait_for(lambda: apiserver.counter(fresh_lab, "node-1") >= 5, "5 writes")
    before = manifest(workspace, "node-1")
    assert succeed(workspace, "certs", "rotate-ca").cluster["outcome"] == "unchanged"
    assert manifest(workspace, "node-1") == before

    workspace.inventory(data=OWN)
    succeed(workspace, "members", "apply", "--accept-no-margin")
    assert succeed(workspace, "certs").cluster["outcome"] == "unchanged"
    succeed(workspace, "certs", "renew", "--force")
    assert_only_etcds_ca_gets_in(workspace)
    assert workspace.verify().amiss == []

    workspace.inventory(data=OWN, hosts={"node-3": {"etcd_member": "absent"}})
    succeed(workspace, "members", "apply", "--accept-no-margin")
    assert [path.name for path in (fresh_lab.root("node-3") / PKI[1:]).iterdir()] == ["ca.pem"]


def test_the_remedy_for_a_shared_ca_works_and_locks_no_client_out(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data={"etcd_timeout": 10})
    workspace.deployed()
    start_apiserver(workspace, "node-1")
    assert ports_open_to_a_kubelet(workspace) == [2379, 2380]

    workspace.inventory(data=OWN)
    (shared,) = workspace.verify().findings("ca.shared", "warning")
    assert shared["remedy"] == Mentions("`nornir-etcd certs rotate-ca`", without=["etcd_ca"])
    containers = workspace.containers()
    assert workspace.deploy().cluster["authority"]["kind"] == "cluster"
    assert workspace.containers() == containers

    fresh_lab.run("node-2", f"setsid timeout 600 {ETCDCTL} watch x >/dev/null 2>&1 </dev/null &")
    assert workspace.run("certs", "rotate-ca").cluster["refusals"] == [Mentions("must restart", "--accept-downtime")]
    rotate = ("certs", "rotate-ca", "--accept-downtime")
    paused = succeed(workspace, *rotate)
    assert paused.cluster["authority"]["phase"] == "new-leaves", "ca.pem also verifies the new certificates"
    *_, listed, pause = paused.cluster["notes"]
    assert listed == Mentions("connected", "etcdctl on node-2", without=["etcd on", "kube-apiserver"])
    assert pause == Mentions("paused", "--clients-use-new")
    assert ports_open_to_a_kubelet(workspace) == [2379, 2380]

    authority = succeed(workspace, *rotate, "--clients-use-new").cluster["authority"]
    assert (authority["kind"], authority["phase"]) == ("intermediate", "settled")
    assert_only_etcds_ca_gets_in(workspace)
    wait_for(lambda: apiserver.alive(fresh_lab, "node-1"), "the API server writes")


def test_force_replaces_an_own_ca_once(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data=OWN, hosts=ONE_HOST)
    former = workspace.deploy().cluster["authority"]["signer"]
    fresh_lab.run("node-1", f"cp -L {PKI}/etcd.pem {PKI}/etcd-key.pem /root/")
    ready = ("--clients-trust-new", "--clients-use-new", "--accept-downtime")
    run = succeed(workspace, "certs", "rotate-ca", "--force", *ready)
    assert len(run.steps("add-ca")) == 1
    assert len(list(folder(workspace).glob("authorities/*"))) == 2
    authority = run.cluster["authority"]
    assert (authority["kind"], authority["phase"]) == ("intermediate", "settled")
    assert authority["signer"] != former
    assert_only_etcds_ca_gets_in(workspace)
    assert open_ports(workspace, "/root/etcd.pem", "/root/etcd-key.pem") == []
    assert 2379 in open_ports(workspace, *FOR_APISERVER.values())


@pytest.mark.parametrize("kind", ["cluster", "intermediate"])
def test_a_new_workspace_restores_a_backup_with_the_ca_that_its_clients_know(
    fresh_lab: Lab, tmp_path: Path, kind: str
) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data=OWN | {"etcd_ca": kind}, hosts=ONE_HOST)
    before = workspace.deploy().cluster["authority"]
    fresh_lab.run("node-1", f"{ETCDCTL} put saved value")
    succeed(workspace, "backup", "create")
    client = {name: (folder(workspace) / name).read_bytes() for name in ("client.pem", "client-key.pem")}
    fresh_lab.wipe("node-1")
    shutil.rmtree(folder(workspace))

    workspace.inventory(data=OWN, hosts=ONE_HOST)
    assert succeed(workspace, "restore", "--confirm", "example").cluster["authority"] == before
    assert "value" in fresh_lab.run("node-1", f"{ETCDCTL} get saved").stdout
    for name, content in client.items():
        fresh_lab.node("node-1").write(f"/root/{name}", content, 0o600)
    assert 2379 in open_ports(workspace, "/root/client.pem", "/root/client-key.pem")
    assert workspace.deploy().cluster["outcome"] == "unchanged"

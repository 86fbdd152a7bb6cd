"""The controller is lost with the CA's key, and the cluster still runs. The advice brings the key back, or a new CA."""

from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING

import pytest

from tests.faults.faults import wait_for
from tests.lab import apiserver
from tests.lab.certificates import PKI, folder, start_apiserver
from tests.lab.in_place import adopted
from tests.lab.runs import actions, succeed
from tests.lab.test_certs_life import authority, client, leader_moves, nothing_was_lost, writer
from tests.lab.workspace import ETCDCTL, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

ONE_HOST = {"node-2": None, "node-3": None}
DUE = ("--set", "etcd_cert_days=500", "--set", "etcd_renew_days=400")


def remedy_of_renewal(workspace: Workspace) -> str:
    """Return the advice of a refused renewal, which `verify` must give too."""
    (refusal,) = workspace.run("certs", "renew", "--force").cluster["refused"]
    finding, *_ = workspace.run("verify", "--check", "cert.expiring", *DUE).findings("cert.expiring", "warning")
    assert finding["remedy"].endswith(refusal["remedy"])
    return str(refusal["remedy"])


def test_a_cluster_gets_a_new_ca_under_a_writer_if_the_key_is_nowhere(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data={"etcd_timeout": 5})
    workspace.deployed()
    workspace.inventory(data={"etcd_timeout": 5, "etcd_ca": None})
    former = authority(workspace)
    old = client(workspace, "old", former, former.pem)
    for node in ("node-1", "node-2"):  # They were installed after etcd, so their hosts lack our certificate for them.
        start_apiserver(workspace, node)
    shutil.rmtree(folder(workspace))
    remedy = remedy_of_renewal(workspace)
    assert remedy.startswith("no backup has the key")
    rotate = re.findall(r"`nornir-etcd ([^`]+)`", remedy)[-1].split()

    with writer(workspace, old) as writing:
        first = succeed(workspace, *rotate)
        assert first.cluster["notes"] == [*first.cluster["notes"][:-1], Mentions("paused", "--clients-trust-new")]
        assert Mentions("node-1", "kube-apiserver", "absent") in first.cluster["notes"]
        (place,) = (folder(workspace) / "authorities").iterdir()
        new = client(workspace, "new", authority(workspace, place), (folder(workspace) / "trusted.pem").read_bytes())
        writing.change(identities=[(new[0], old[1], old[2]), new])
        writing.wait(40)
        second = succeed(workspace, *rotate, "--clients-trust-new")
        assert second.cluster["notes"][-1] == Mentions("paused", "--clients-use-new")
        writing.change(identities=[new])
        third = succeed(workspace, *rotate, "--clients-trust-new", "--clients-use-new")
        writing.wait(40)
        verdict = writing.stop()
    nothing_was_lost(verdict, leader_moves(first, second, third))
    assert actions(third)[-1] == "save-backup"
    wait_for(lambda: apiserver.alive(fresh_lab, "node-1"), "the API server writes")
    succeed(workspace, "certs", "renew", "--force")
    assert workspace.verify().findings("backup.keys", "ok")


def test_the_backup_of_a_rotation_brings_its_key_back(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data={"etcd_ca": None}, hosts=ONE_HOST)
    workspace.deploy()
    ready = ("--accept-downtime", "--clients-trust-new", "--clients-use-new")
    saved = succeed(workspace, "certs", "rotate-ca", "--force", *ready).cluster["backup"]["id"]
    shutil.rmtree(folder(workspace))
    finding, *_ = workspace.run("verify", "--check", "cert.expiring", *DUE).findings("cert.expiring", "warning")
    assert finding["remedy"] == Mentions(f"backup {saved} has it", "`nornir-etcd certs`")
    renewed = succeed(workspace, "certs", *DUE)
    assert actions(renewed)[:3] == ["restore-cas", "issue-client", "issue-certificate"]
    shutil.rmtree(folder(workspace))
    later = ("--set", "etcd_cert_days=700", "--set", "etcd_renew_days=600")
    assert "issue-certificate" in actions(succeed(workspace, "nightly", "--without", "prove", *later))


def test_a_key_that_kubernetes_keeps_on_a_host_is_named(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(hosts=ONE_HOST)
    workspace.deploy()
    node = fresh_lab.nodes[0]
    node.write(f"{PKI}/ca-key.pem", (folder(workspace) / "ca-key.pem").read_bytes(), 0o600)
    shutil.rmtree(folder(workspace))
    assert remedy_of_renewal(workspace).startswith(f"copy node-1:{PKI}/ca-key.pem")
    folder(workspace).mkdir(mode=0o700)
    for name in ("ca.pem", "ca-key.pem"):
        shutil.copy(fresh_lab.root(node.name) / PKI[1:] / name, folder(workspace))
    succeed(workspace, "certs", "renew", "--force")


def test_kubeadm_is_only_advised_while_a_host_has_the_key(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    (workspace.directory / "certs/etcd/ca-key.pem").unlink()
    (refusal,) = workspace.run("certs", "renew", "--force").cluster["refused"]
    assert refusal["remedy"] == Mentions("kubeadm certs renew")
    for node in fresh_lab.nodes:
        fresh_lab.run(node.name, f"rm {PKI}/etcd/ca.key")
    assert remedy_of_renewal(workspace) == Mentions("replace the CA by hand", without=["kubeadm", "rotate-ca"])


def test_the_key_of_an_adopted_cluster_comes_back_from_the_backup_of_a_clone(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    shutil.rmtree(workspace.directory / "certs")
    succeed(workspace, "backup", "create")
    for node in fresh_lab.nodes:
        fresh_lab.run(node.name, f"rm {PKI}/etcd/ca.key")
    renewed = succeed(workspace, "certs", "renew", "--force")
    assert (actions(renewed)[0], "issue-certificate" in actions(renewed)) == ("restore-cas", True)


def test_a_copy_from_before_the_rotation_gives_a_new_ca_below_the_same_root(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data={"etcd_ca": None, "etcd_backup_content": "database"}, hosts=ONE_HOST)
    workspace.deploy()
    shutil.copytree(folder(workspace), tmp_path / "copy")
    ready = ("--clients-trust-new", "--clients-use-new")
    succeed(workspace, "certs", "rotate-ca", "--force", "--accept-downtime", *ready)
    shutil.rmtree(folder(workspace))
    (tmp_path / "copy").rename(folder(workspace))
    rotate = re.findall(r"`nornir-etcd ([^`]+)`", remedy_of_renewal(workspace))[-1].split()
    assert succeed(workspace, *rotate, *ready).cluster["authority"]["kind"] == "intermediate"
    fresh_lab.run("node-1", f"{ETCDCTL} endpoint health")
    succeed(workspace, "certs", "renew", "--force")

"""Members of clusters that others built are replaced under a writer, and stay members for the tool that made them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION, KINDS, kubespray
from nornir_etcd.lab.clusters.site import Site
from tests.contract.releases import programs
from tests.lab.in_place import adopted, vary, writer
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run, Workspace

pytestmark = pytest.mark.lab

NARROW = "--accept-no-margin"
LOST = "rm -rf /etc/kubernetes /etc/etcd* /etc/ssl/etcd /etc/systemd/*.former && mkdir -p /etc/kubernetes/manifests"
CA_KEYS = "/etc/ssl/etcd/*/ca-key.pem /etc/kubernetes/pki/etcd*/ca.key /etc/etcd/pki*/ca.key"
KUBEADMS = "kubeadm.kubernetes.io/etcd.advertise-client-urls: https://{}:2379"


def apply(workspace: Workspace, *words: str) -> Run:
    """Change the members, and hold the run to its end."""
    run = workspace.run("members", "apply", NARROW, *words)
    assert run.code == 0, run.out + run.err
    return run


def replace(workspace: Workspace, kind: str, *words: str) -> None:
    """Remove the third member, lose all that is on its host, and add it again, under a writer."""
    etcdctl = KINDS[kind].client("node-1").etcdctl
    names = f"{etcdctl} member list | cut -d, -f3 | sort"
    before = workspace.lab.run("node-1", names).stdout.split()
    with writer(workspace) as writing:
        vary(workspace, "node-3", etcd_member="absent")
        notes = apply(workspace).cluster["notes"]
        assert len(workspace.lab.run("node-1", names).stdout.split()) == len(before) - 1
        left = workspace.lab.run("node-3", f"ls {CA_KEYS}", check=False).stdout.splitlines()
        assert all(".removed-" in path for path in left)
        assert sum(note == Mentions("key", "CA stays") for note in notes) == len(left)
        workspace.lab.run("node-3", LOST)
        vary(workspace, "node-3", etcd_member=None)
        apply(workspace, *words)
        assert not writing.stop().judgement.lost
    assert workspace.lab.run("node-1", names).stdout.split() == before
    again = workspace.run("deploy", "--dry-run")
    assert (again.code, again.cluster["plan"]) == (0, []), again.out


def test_a_member_of_kubeadms_is_replaced_and_kubeadm_still_finds_it(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    replace(workspace, "kubeadm")
    manifests = [fresh_lab.run(node.name, "cat /etc/kubernetes/manifests/etcd.yaml").stdout for node in fresh_lab.nodes]
    for node, text in zip(fresh_lab.nodes, manifests, strict=True):
        assert KUBEADMS.format(node.address) in text


@pytest.mark.parametrize("kind", ["kubespray", "systemd"])
def test_a_member_of_a_service_is_replaced(systemd_lab: Lab, tmp_path: Path, kind: str) -> None:
    workspace = adopted(systemd_lab, kind, tmp_path)
    source = programs(DEFAULT_VERSION, tmp_path / "programs")
    replace(workspace, kind, "--set", f"etcd_programs={source}")
    told = Mentions("kubespray's inventory", "group etcd") in workspace.run("members", "plan").out.splitlines()
    assert told == (kind == "kubespray")
    if kind == "kubespray":
        ask = f"cat {kubespray.PKI}/ca.pem"
        ca = systemd_lab.run("node-1", ask).stdout
        members = {"node-3": "etcd3", "node-1": "etcd1", "node-2": "etcd2"}
        kubespray.run_playbook(Site(systemd_lab, DEFAULT_VERSION, tmp_path), kubespray.Inventory(members))
        assert {systemd_lab.run(node, ask).stdout for node in members} == {ca}
        workspace.verify()

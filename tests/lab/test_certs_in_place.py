"""Certificates of clusters that others built are renewed in place, under a writer, and stay what they were."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import build
from tests.lab.adoption import adopt
from tests.lab.certificates import KUBEADM, expire_certificates
from tests.lab.in_place import adopted, writer
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

KUBESPRAY = "/etc/ssl/etcd/ssl"
RUNS = "ps -o pid=,lstart= -C etcd"
RESTART = 'old=$(pgrep -x etcd) && kill "$old" && until pgrep -x etcd | grep -qvx "$old"; do sleep 0.1; done'
"""Stop etcd, and return once the kubelet has started it again."""


def about(workspace: Workspace, paths: list[str]) -> dict[str, str]:
    """What must stay of certificates, by host: subject, names, usages, type of key, mode and owner, and the process."""
    one = "openssl x509 -in {} -noout -subject -ext subjectAltName,extendedKeyUsage,keyUsage,basicConstraints"
    kind = "openssl x509 -in {} -noout -pubkey | openssl pkey -pubin -noout -text | head -n 1"
    ask = "; ".join(f"{one}; {kind}; stat -c '%n %a %U:%G' {{}}*".replace("{}", path) for path in paths)
    texts = {node.name: workspace.lab.run(node.name, f"{RUNS}; {ask}").stdout for node in workspace.lab.nodes}
    # Kubespray's certificates name each address twice, renewed ones once.
    return {
        name: "\n".join(", ".join(dict.fromkeys(line.split(", "))) for line in text.splitlines())
        for name, text in texts.items()
    }


def sums(workspace: Workspace, folder: str) -> list[dict[str, str]]:
    """The SHA-1 of each file in a folder, by host: what kubespray compares before it restarts etcd."""
    found = [workspace.lab.run(node.name, f"sha1sum {folder}/*").stdout.splitlines() for node in workspace.lab.nodes]
    return [{path: digest for digest, path in (line.split() for line in lines)} for lines in found]


def renew(workspace: Workspace, folder: str, paths: list[str]) -> tuple[list[dict[str, str]], list[dict[str, str]]]:
    """Renew all certificates under a writer. Return the sums of a folder's files before and after it."""
    before = about(workspace, paths)
    old = sums(workspace, folder)
    with writer(workspace) as writing:
        renewed = workspace.run("certs", "renew", "--force")
        assert renewed.code == 0, renewed.out + renewed.err
        again = workspace.run("certs")
        assert (again.code, again.cluster["plan"]) == (0, []), again.out
        assert not writing.stop().judgement.lost
    assert about(workspace, paths) == before
    return old, sums(workspace, folder)


def test_kubeadms_certificates_are_renewed_without_a_restart(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    names = ("server", "peer", "healthcheck-client")
    paths = [*(f"{KUBEADM}/etcd/{name}.crt" for name in names), f"{KUBEADM}/apiserver-etcd-client.crt"]
    for old, new in zip(*renew(workspace, f"{KUBEADM}/etcd", paths), strict=True):
        assert {path for path in old if old[path] == new[path]} == {
            f"{KUBEADM}/etcd/ca.{end}" for end in ("crt", "key")
        }


def test_kubesprays_certificates_are_renewed_and_its_playbooks_find_nothing_to_sync(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    workspace = adopted(systemd_lab, "kubespray", tmp_path)
    paths = [f"{KUBESPRAY}/{kind}-node-{number}.pem" for kind in ("admin", "member", "node") for number in (1, 2, 3)]
    old, new = renew(workspace, KUBESPRAY, paths)
    assert new[0] == new[1] == new[2]
    unchanged = {path for path in old[0] if old[0][path] == new[0][path]}
    assert unchanged == {f"{KUBESPRAY}/ca.pem", f"{KUBESPRAY}/ca-key.pem"}


def test_a_cluster_whose_certificates_have_expired_is_adopted_and_comes_back(fresh_lab: Lab, tmp_path: Path) -> None:
    build(fresh_lab, "kubeadm")
    expire_certificates(fresh_lab)
    for node in fresh_lab.nodes:
        fresh_lab.run(node.name, RESTART, timeout=60)
    done = adopt(fresh_lab, tmp_path)
    assert done.code == 0, done.err
    assert "3 members, built by kubeadm" in done.out
    workspace = Workspace(fresh_lab, tmp_path / "etcd")
    dead = workspace.run("certs", "status")
    assert dead.code == 1, dead.out
    assert not any(member["healthy"] for member in dead.cluster["members"])
    renewed = workspace.run("certs")
    assert renewed.code == 0, renewed.out + renewed.err
    workspace.verify()

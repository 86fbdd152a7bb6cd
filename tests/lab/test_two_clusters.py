"""Hosts that a recovery gave up come back, and run the lost cluster beside the new one."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from tests.lab import apiserver
from tests.lab.in_place import adopted
from tests.lab.membership import await_no_leader
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

PKI = "/etc/kubernetes/pki"
FILES = {
    "cafile": f"{PKI}/etcd/ca.crt",
    "certfile": f"{PKI}/apiserver-etcd-client.crt",
    "keyfile": f"{PKI}/apiserver-etcd-client.key",
}
ETCDCTL = (
    f"etcdctl --endpoints=https://127.0.0.1:2379 --cacert={PKI}/etcd/ca.crt --cert={PKI}/etcd/server.crt "
    f"--key={PKI}/etcd/server.key"
)


def test_a_cluster_that_was_given_up_comes_home_and_its_data_are_kept(fresh_lab: Lab, tmp_path: Path) -> None:
    lab = fresh_lab
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    for node in ("node-2", "node-3"):
        lab.kill(node)
    await_no_leader(lab, "node-1", ETCDCTL)
    recovered = workspace.run("recover", "--lost", "node-2,node-3", "--confirm", "etcd")
    assert recovered.cluster["outcome"] == "changed", recovered.out
    for node in ("node-2", "node-3"):
        lab.start(node)
    apiserver.place(lab, "node-2", **FILES)
    lab.run("node-2", f"until {ETCDCTL} put /lost 1; do sleep 0.2; done", timeout=90)
    lab.run("node-1", f"{ETCDCTL} put /recovered 1")

    seen = workspace.verify(code=1)
    (first, remedy) = seen.out.splitlines()[:2]
    backup = workspace.run("backup", "create")
    assert "etcd CRITICAL: two clusters run: " in first
    assert " on node-1 is the recovered one, " in first
    assert first == Mentions("node-2, node-3 the former", "API servers on node-2", "write")
    assert "verify: 1 of 3 members healthy" in seen.out
    assert [step["host"] for step in backup.steps("save-backup")] == ["node-1"]
    assert "two clusters run" in workspace.deploy(code=3).out.splitlines()[0]

    command = re.findall("`nornir-etcd (.*)`", remedy)[0].split()
    home = workspace.run(*command)
    assert home.out.splitlines()[0] == Mentions("etcd CHANGED:", "added 2", "3 of 3"), home.out
    assert workspace.verify().findings("cluster.split", "ok")
    for node in ("node-2", "node-3"):
        keys = lab.run(node, f"{ETCDCTL} get --prefix --keys-only /").stdout.split()
        assert ("/recovered" in keys, "/lost" in keys) == (True, False)
        assert lab.run(node, "ls /var/lib/etcd.removed-*/member/wal").stdout
    assert apiserver.alive(lab, "node-2")

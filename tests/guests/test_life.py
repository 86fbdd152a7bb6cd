"""The life of a cluster on guests: in both deploy modes, with and without SELinux."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.workspace import create_workspace
from tests.guests.cluster import MODES, RUN_SECONDS, START_SECONDS, GuestCluster
from tests.guests.lab import guests_for_tests
from tests.lab.releases import LATER
from tests.lab.test_four_runbooks import NAME, SERVED_NAMES
from tests.lab.upgrades import versions
from tests.steps.stage import THREE, comes_true

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

DENIED = "grep -E 'avc: +denied' /var/log/audit/audit.log | grep etcd"


def runbook(cluster: GuestCluster, name: str) -> Run:
    workspace = cluster.workspace
    process = workspace.launch(sys.executable, f"runbooks/{name}.py", "--output", "report.json")
    run = workspace.finish(process, RUN_SECONDS)
    assert run.code == 0, f"{name}\n{run.out}\n{run.err}"
    assert "trial start" not in run.out
    return run


# test_new_kernel.py has services without SELinux.
@pytest.mark.parametrize(("mode", "selinux"), [*((mode, True) for mode in MODES), ("manifest", False)])
def test_the_four_runbooks_backup_restore_and_recover(mode: str, selinux: bool, tmp_path: Path) -> None:
    create_workspace(tmp_path / "workspace")
    with guests_for_tests(selinux=selinux) as lab:
        cluster = GuestCluster(lab, tmp_path, mode)
        assert cluster.holds_everywhere(f"test $(getenforce) = {'Enforcing' if selinux else 'Disabled'}")
        four_runbooks(cluster)
        restore(cluster)
        recover(cluster)
        cluster.type("verify")
        for host in THREE:
            assert cluster.holds(host, "grep -rq spc_t /etc/kubernetes/manifests") == (selinux and mode == "manifest")
            if selinux:
                assert cluster.wrong_labels(host) == ""
                assert lab.run(host, DENIED, check=False).stdout == ""


def four_runbooks(cluster: GuestCluster) -> None:
    runbook(cluster, "deploy")
    assert cluster.type("deploy").cluster["outcome"] == "unchanged"
    with cluster.writer() as writer:
        cluster.want(etcd_extra_sans=[NAME])
        runbook(cluster, "certs")
        assert all(NAME in cluster.lab.run(host, SERVED_NAMES).stdout for host in THREE)
        cluster.want(LATER, etcd_extra_sans=[NAME])
        assert runbook(cluster, "upgrade").steps("rehearse-upgrade")
        assert versions(runbook(cluster, "verify")) == {LATER.partition("-")[0]}
        writer.wait()
        verdict = writer.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)


def restore(cluster: GuestCluster) -> None:
    cluster.put("earlier")
    cluster.type("backup create")
    checked = cluster.workspace.finish(cluster.workspace.start("backup", "check", "--rehearse"), RUN_SECONDS)
    assert checked.code == 0, checked.out + checked.err
    cluster.put("later")
    cluster.type("restore --confirm example")
    assert all(cluster.has(host, "earlier") and not cluster.has(host, "later") for host in THREE)


def recover(cluster: GuestCluster) -> None:
    cluster.put("last")
    for host in THREE[1:]:
        cluster.lab.run(host, "pkill -STOP -x etcd; find /var/lib/etcd -mindepth 1 -delete; pkill -KILL -x etcd")
    assert comes_true(lambda: "leader" not in cluster.statuses().get("node-1", {"leader": 0}), START_SECONDS)
    cluster.type("recover --confirm example")
    assert all(cluster.has(host, "last") for host in THREE)

"""Clusters of services on hosts with systemd and without Kubernetes: deployed, and kept by every runbook."""

from __future__ import annotations

import re
import time

import pytest

from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.lab.releases import LAST_STEP, each_release, each_upgrade
from tests.lab.services import NODES, UNIT, machines, provide, workspace, write_inventory
from tests.lab.trials import without_trials
from tests.lab.upgrades import upgrade, versions, writer
from tests.lab.workspace import ETCDCTL, Workspace

__all__ = ["machines", "workspace"]  # fixtures

pytestmark = pytest.mark.lab


def runs(workspace: Workspace) -> dict[str, str]:
    """The present run of each service."""
    show = "systemctl show --property=InvocationID --value etcd"
    return {node: workspace.lab.run(node, show).stdout.strip() for node in NODES}


@each_upgrade(LAST_STEP)
def test_services_are_deployed_without_kubernetes_and_upgraded_under_load(
    workspace: Workspace, former: str, later: str
) -> None:
    lab = workspace.lab
    write_inventory(workspace, former)
    provide(workspace, later)
    first = workspace.deploy()
    assert first.amiss == []
    assert [member["healthy"] for member in first.cluster["members"]] == [True, True, True]
    assert lab.run("node-2", f"{ETCDCTL} member list").stdout.count("started") == 3
    assert "ready to serve client requests" in [row["message"] for row in workspace.log("node-1")]
    owned = "/etc/kubernetes/pki/etcd /etc/kubernetes/pki/etcd-key.pem /var/lib/etcd /var/lib/etcd/member"
    assert lab.run("node-1", f"stat -L -c '%a %U' {owned}").stdout == "700 etcd\n600 etcd\n700 etcd\n700 etcd\n"
    exposure = lab.run("node-1", "systemd-analyze security --no-pager etcd").stdout
    assert float(re.findall(r"exposure level for etcd.service: ([\d.]+)", exposure)[0]) <= 3.0

    before = runs(workspace)
    assert workspace.deploy().cluster["outcome"] == "unchanged"
    assert runs(workspace) == before
    with writer(workspace) as writing:
        run = upgrade(workspace, later)
        writing.wait(5)
        verdict = writing.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    assert versions(run) == {str(parse_version(later))} != {str(parse_version(former))}
    assert "no trial start" not in run.out
    assert run.amiss == []


def test_a_flag_that_etcd_refuses_is_taken_back_and_a_killed_run_is_finished(workspace: Workspace) -> None:
    workspace.deploy()
    bad = ("--set", 'etcd_extra_args={"no-such-flag": "1"}', "--set", "etcd_health_timeout=30")
    with without_trials(workspace.lab):
        run = workspace.deploy(*bad, code=3)
    assert [step["status"] for step in run.steps("roll-back-member")] == ["done"]
    assert any("no-such-flag" in line for step in run.steps("replace-manifest") for line in step["log"])
    assert workspace.deploy().cluster["outcome"] == "unchanged"

    # The run is killed when the first unit is there and its service not restarted yet.
    slow = '#!/bin/sh\ncase $* in *restart*) touch /run/reached; exec sleep 100;; esac\nexec /usr/bin/systemctl "$@"\n'
    wrapper = "/usr/local/sbin/systemctl"
    for node in NODES:
        workspace.lab.run(node, f"printf '%s' '{slow}' >{wrapper} && chmod 755 {wrapper}")
    change = ("--set", "etcd_snapshot_count=20000")
    before = runs(workspace)
    killed = workspace.start("deploy", *change)
    ends = time.monotonic() + 60
    while not (reached := [node for node in NODES if (workspace.lab.root(node) / "run/reached").exists()]):
        assert time.monotonic() < ends
        time.sleep(0.1)
    killed.kill()
    killed.wait(timeout=30)
    for node in NODES:
        workspace.lab.run(node, f"rm {wrapper}; pkill -f 'sleep 100'", check=False)
    assert runs(workspace) == before
    assert "snapshot-count=20000" in workspace.lab.run(reached[0], f"cat {UNIT}").stdout
    run = workspace.deploy(*change)
    assert {step["host"] for step in run.steps("replace-manifest")} == set(NODES)
    assert not set(runs(workspace).values()) & set(before.values())
    assert workspace.deploy(*change).cluster["outcome"] == "unchanged"


def test_certificates_are_renewed_without_a_restart_and_a_lost_member_is_replaced(workspace: Workspace) -> None:
    workspace.deploy()
    before = runs(workspace)
    assert workspace.run("certs", "renew", "--force").cluster["outcome"] == "changed"
    assert runs(workspace) == before
    workspace.lab.run("node-3", "pkill -KILL -x etcd; rm -rf /var/lib/etcd/member")
    run = workspace.run("members", "apply", "--yes", "--accept-no-margin")
    assert run.code == 0, run.out
    assert workspace.verify().amiss == []

    write_inventory(workspace, DEFAULT_VERSION, **{"node-3": {"etcd_member": "absent"}})
    run = workspace.run("members", "apply", "--accept-no-margin")
    assert [step["status"] for step in run.steps("clear-member")] == ["done"], run.out
    left = f"systemctl is-active etcd; ls {UNIT} /var/lib/etcd /etc/kubernetes/pki/etcd"
    assert workspace.lab.run("node-3", left, check=False).stdout == "inactive\n"


@each_release()
def test_backups_are_proven_on_a_host_and_restored_and_a_lost_quorum_is_rebuilt(
    workspace: Workspace, release: str
) -> None:
    write_inventory(workspace, release)
    workspace.deploy()
    workspace.lab.run("node-1", f"{ETCDCTL} put key saved")
    assert workspace.run("backup", "create").code == 0
    checked = workspace.finish(workspace.start("backup", "check", "--rehearse", "--set", "etcd_rehearsal_host=node-2"))
    assert (checked.code, "Z: test restore passed" in checked.out + checked.err) == (0, True), checked.err
    workspace.lab.run("node-1", f"{ETCDCTL} put key later")
    run = workspace.run("restore", "--confirm", "example")
    assert run.code == 0, run.out
    assert workspace.lab.run("node-3", f"{ETCDCTL} get key --print-value-only").stdout == "saved\n"

    for node in NODES:
        lost = "" if node == "node-2" else "; find /var/lib/etcd -mindepth 1 -delete"
        workspace.lab.run(node, f"pkill -KILL -x etcd{lost}")
    run = workspace.run("recover", "--confirm", "example")
    assert run.code == 0, run.out
    assert workspace.lab.run("node-3", f"{ETCDCTL} get key --print-value-only").stdout == "saved\n"
    assert workspace.verify().amiss == []

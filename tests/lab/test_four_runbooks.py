"""A short life of a cluster, with the four runbooks that `init` writes and the Python of the README."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.testing import cannot_run
from nornir_etcd.workspace import create_workspace
from tests.lab import pages
from tests.lab.releases import FORMER, LATER, NO_UPGRADE
from tests.lab.runs import WAIVED
from tests.lab.upgrades import upgraded, versions, writer
from tests.lab.workspace import ETCDCTL, ONE_LEADER, Run, Workspace
from tests.last_line import DONE

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

SETTINGS = ONE_LEADER | WAIVED | {"etcd_timeout": 10, "etcd_host_timeout": 120, "etcd_ca": None}
"""The CA is that of a new workspace. In `make test`, the unit tests keep both cores busy meanwhile."""
NAME = "etcd.example.com"
SERVED_NAMES = "openssl s_client -connect 127.0.0.1:2379 </dev/null | openssl x509 -noout -ext subjectAltName"


def test_a_cluster_is_deployed_renewed_upgraded_and_verified_under_a_writer(
    fresh_lab: Lab, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    def passed(runbook: str) -> None:
        request.node.user_properties.append((DONE, runbook))

    create_workspace(tmp_path)
    workspace = Workspace(fresh_lab, tmp_path)
    deploy(workspace)
    passed("deploy")
    with writer(workspace) as writes:
        writes.wait()
        add_a_name(workspace)
        passed("certs")
        writes.wait()
        if not NO_UPGRADE:
            upgrade(workspace)
            passed("upgrade")
            writes.wait()
        verify(workspace)
        passed("verify")
        verdict = writes.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    run_the_readme(workspace)
    wipe_hosts(fresh_lab)  # The members would take processor time from the tests that follow.
    if NO_UPGRADE:
        cannot_run(NO_UPGRADE)


def script(workspace: Workspace, runbook: str) -> Run:
    """Run a file of runbooks/, which must succeed."""
    (workspace.directory / "report.json").unlink(missing_ok=True)
    process = workspace.launch(sys.executable, f"runbooks/{runbook}.py", "--output", "report.json")
    run = workspace.finish(process, timeout=700)  # Inside a guest, an upgrade takes minutes.
    assert run.code == 0, f"{runbook}\n{run.out}\n{run.err}"
    assert "no trial start" not in run.out
    return run


def deploy(workspace: Workspace) -> None:
    workspace.inventory(data=SETTINGS | {"etcd_version": FORMER})
    run = script(workspace, "deploy")
    assert [member["healthy"] for member in run.cluster["members"]] == [True] * 3
    assert run.findings("ca.shared", "ok")
    workspace.lab.run("node-1", f"{ETCDCTL} member list -w table && {ETCDCTL} endpoint health --cluster")
    assert workspace.deploy().cluster["outcome"] == "unchanged"


def add_a_name(workspace: Workspace) -> None:
    containers = workspace.containers()
    workspace.inventory(data=SETTINGS | {"etcd_version": FORMER, "etcd_extra_sans": [NAME]})
    script(workspace, "certs")
    assert all(NAME in workspace.lab.run(node, SERVED_NAMES).stdout for node in containers)
    assert workspace.containers() == containers, "no member is restarted"


def upgrade(workspace: Workspace) -> None:
    workspace.inventory(data=SETTINGS | {"etcd_version": LATER, "etcd_extra_sans": [NAME]})
    run = script(workspace, "upgrade")
    assert sorted(upgraded(run)) == [node.name for node in workspace.lab.nodes]


def verify(workspace: Workspace) -> None:
    run = script(workspace, "verify")
    assert versions(run) == {LATER.partition("-")[0]}
    assert run.amiss == []


def run_the_readme(workspace: Workspace) -> None:
    blocks = [block for section in pages.sections("../README.md").values() for block in section]
    example, _ = [block.text for block in blocks if block.language == "python"]
    run = workspace.finish(workspace.launch(sys.executable, "-c", example))
    assert (run.code, run.err) == (0, "")
    assert "3 of 3 members healthy" in run.out
    assert "node-3" in (workspace.directory / "report.html").read_text(encoding="utf-8")

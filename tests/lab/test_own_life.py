"""The life of a cluster that `deploy` has built, as a user types it, under one writer and beside namesakes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.faults.boundaries import Watched
from tests.faults.faults import NODES, completes, nothing_is_half
from tests.lab.databases import MIB, SMALL, fragment, safe, sizes
from tests.lab.namesakes import namesakes
from tests.lab.runs import WAIVED
from tests.lab.saved_images import save_image
from tests.lab.upgrades import leader, writer
from tests.lab.workspace import ONE_LEADER, Run, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

SETTINGS = SMALL | ONE_LEADER | WAIVED
CHANGED = SETTINGS | {"etcd_snapshot_count": 20000}
NAME = "etcd.example.com"


def test_every_change_of_a_running_cluster_keeps_every_write(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data=safe() | SETTINGS)
    assert workspace.deploy().cluster["outcome"] == "changed"
    with namesakes(fresh_lab), writer(workspace) as writes:
        change_a_flag_and_get_killed(workspace)
        members = workspace.containers()
        for change in (add_a_name, move_the_leader, hold_a_host, load_an_image, maintain, run_the_night):
            change(workspace)
            writes.wait()
            assert workspace.containers() == members, f"{change.__name__} restarts no member"
        verdict = writes.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    assert workspace.verify().amiss == []


def succeeds(workspace: Workspace, *words: str) -> Run:
    run = workspace.run(*words)
    assert run.code == 0, f"{words}\n{run.out}\n{run.err}"
    return run


def actions(run: Run) -> list[str]:
    return [step["action"] for step in run.cluster["plan"] if step["status"] == "done"]


def change_a_flag_and_get_killed(workspace: Workspace) -> None:
    before = workspace.containers()
    last = leader(workspace)
    workspace.inventory(data=safe() | CHANGED)
    planned = workspace.deploy("--dry-run")
    assert [step["host"] for step in planned.steps("replace-manifest")][-1] == last
    assert workspace.containers() == before
    with Watched(workspace, "deploy") as killed:
        first = killed.step("step-finished", "replace-manifest")["host"]
        killed.step("step-started", "replace-manifest")
    for node in NODES:
        nothing_is_half(workspace.lab, node)
    restarted = workspace.containers()[first]
    completes(workspace)
    after = workspace.containers()
    assert after[first] == restarted, "only what differs is changed"
    assert set(after.values()).isdisjoint(before.values())


def add_a_name(workspace: Workspace) -> None:
    workspace.inventory(data=safe() | CHANGED | {"etcd_extra_sans": [NAME]})
    assert actions(succeeds(workspace, "certs")).count("issue-certificate") == len(NODES)
    served = "openssl s_client -connect 127.0.0.1:2379 </dev/null | openssl x509 -noout -ext subjectAltName"
    assert all(NAME in workspace.lab.run(node, served).stdout for node in NODES)


def move_the_leader(workspace: Workspace) -> None:
    follower = min(set(NODES) - {leader(workspace)})
    succeeds(workspace, "move-leader", "--to", follower)
    assert leader(workspace) == follower


def hold_a_host(workspace: Workspace) -> None:
    answers = [
        workspace.finish(workspace.start("safe-to-stop", *words)).code
        for words in (("node-1", "--hold", "10m"), ("node-2",), ("node-1", "--release"))
    ]
    assert answers == [0, 1, 0]


def load_an_image(workspace: Workspace) -> None:
    tag = workspace.lab.versions[0]
    folder = workspace.directory / "archives"
    save_image(tag, f"registry.k8s.io/etcd:{tag}", folder)
    settings = ("--set", "registry=elsewhere.example", "--set", f"etcd_version={tag}")
    run = workspace.finish(workspace.start("images", "load", "--from", str(folder), *settings))
    assert run.code == 0, run.out + run.err
    assert all("elsewhere.example/" in workspace.lab.run(node, "crictl images").stdout for node in NODES)


def maintain(workspace: Workspace) -> None:
    fragment(workspace.lab)
    assert actions(succeeds(workspace, "maintain")) == ["defragment", "defragment", "move-leader", "defragment"]
    assert max(sizes(workspace.lab)) < 8 * MIB


def run_the_night(workspace: Workspace) -> None:
    run = succeeds(workspace, "nightly", "--set", "etcd_cert_days=800", "--set", "etcd_renew_days=400")
    assert {"save-backup", "prove-backup", "issue-certificate", "place-files"} <= set(actions(run))

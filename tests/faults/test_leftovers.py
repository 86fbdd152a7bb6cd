"""Files that etcd has left fill a disk. Every command that lacks the space names them, and its remedy helps."""
# ruff: noqa: S108 - etcd names these files

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from tests.faults.advice import COMMAND
from tests.lab.databases import SMALL, fragment, safe

if TYPE_CHECKING:
    from tests.faults.faults import Faults
    from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

SNAP = "/var/lib/etcd/member/snap"
DELETE = f"rm -f {SNAP}/db.tmp.123 {SNAP}/tmp456"


def fill_with_leftovers(workspace: Workspace, faults: Faults) -> None:
    workspace.lab.run("node-2", f"cd {SNAP} && fallocate -l 350M db.tmp.123 && fallocate -l 250M tmp456")
    faults.fill("node-2", "/var/lib/etcd", leave=100 * 2**20)


def on_a_small_disk(workspace: Workspace, faults: Faults) -> None:
    faults.disk("node-2", "/var/lib/etcd", "900m")
    workspace.inventory(data=safe() | SMALL | {"etcd_quota_backend_bytes": 64 * 2**20})
    workspace.deploy()


def test_they_are_named_without_a_file_in_use_and_deleting_them_lets_maintenance_continue(
    workspace: Workspace, faults: Faults
) -> None:
    on_a_small_disk(workspace, faults)
    fragment(workspace.lab)
    workspace.lab.run("node-2", f"fallocate -l 5M {SNAP}/tmp789")
    faults.background("node-2", f"sh -c 'exec sleep 600 3>>{SNAP}/tmp789'")
    fill_with_leftovers(workspace, faults)
    (warning,) = workspace.run("verify").findings("host.space", "warning")
    assert re.findall(COMMAND, warning["remedy"]) == [("node-2", DELETE)]
    assert warning["remedy"].endswith("(db.tmp.123: 350 MiB, tmp456: 250 MiB)")
    rehearse = ("upgrade", "--rehearse-only", "--hosts", "node-2")
    assert DELETE in workspace.run(*rehearse).cluster["refusals"][0]
    assert DELETE in workspace.run(*rehearse, "--set", "etcd_free_data_bytes=1").steps("rehearse-upgrade")[0]["error"]
    left_out = workspace.run("maintain")
    assert any(DELETE in note for note in left_out.cluster["notes"])
    assert left_out.findings("member.db.fragmentation", "warning")
    assert not any("nornir-etcd maintain" in finding["remedy"] for finding in left_out.cluster["findings"])
    workspace.lab.run("node-2", DELETE)
    assert [step["host"] for step in workspace.run("maintain").steps("defragment")] == ["node-2"]
    assert not workspace.run("verify").findings("host.space", "warning")


def test_a_recovery_names_them_and_does_not_copy_them(workspace: Workspace, faults: Faults) -> None:
    on_a_small_disk(workspace, faults)
    for node in workspace.lab.nodes:
        workspace.lab.run(node.name, "mv /etc/kubernetes/manifests/etcd.yaml /root/")
    for node in workspace.lab.nodes:
        workspace.await_stop(node.name)
    for node in ("node-1", "node-3"):
        workspace.lab.run(node, "find /var/lib/etcd -mindepth 1 -delete")
    fill_with_leftovers(workspace, faults)
    words = ("recover", "--confirm", "example", "--set", "etcd_free_data_bytes=1")
    (refusal,) = workspace.run(*words).cluster["refusals"]
    assert DELETE in refusal
    workspace.lab.run("node-2", f"rm {SNAP}/tmp456")
    run = workspace.run(*words)
    assert run.code == 0, run.out

"""`usage` on lab hosts: a cluster that another tool built, while a client writes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.lab.in_place import adopted, writer
from tests.lab.workspace import PROGRAM

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


def test_an_adopted_cluster_is_counted_directly_through_ssh_and_from_its_backup(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    with writer(workspace) as writing:
        writing.wait(5)
        runs = [workspace.run("usage", "--no-ssh"), workspace.run("usage", "--set", "etcd_via=ssh")]
        assert writing.stop().ok
    assert workspace.run("backup", "create").code == 0
    runs.append(workspace.finish(workspace.launch(str(PROGRAM), "usage", "--processes=1", "--output=report.json")))
    runs.append(workspace.run("usage", "--from", "newest"))
    assert [run.code for run in runs] == [0] * 4, [run.out + run.err for run in runs]
    direct, tunnelled, last, saved = (run.cluster["usage"]["total"] for run in runs)
    assert 0 < direct["key_count"] <= tunnelled["key_count"] <= last["key_count"]
    assert (last["key_count"], last["size"]) == (saved["key_count"], saved["size"])

"""An adopted cluster is reported and test-restored with its own quota and release, and not with our defaults."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.contract.releases import older_minor
from tests.lab.in_place import adopted

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


def test_an_adopted_cluster_keeps_its_quota_and_release(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path, version=older_minor(), size=1)
    for command in (("verify",), ("certs", "status"), ("backup", "create")):
        run = workspace.run(*command, "--set", "etcd_quota_backend_bytes=8Gi")
        assert [member["db_quota"] for member in run.cluster["members"]] == [2**31], command
    checked = workspace.finish(workspace.start("backup", "check", "--rehearse", "--set", "etcd_rehearsal_host=node-1"))
    assert checked.code == 0, checked.out + checked.err

"""Tests of `maintain` and `nightly` share these clusters, quotas and options."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.lab.databases import MIB, SMALL, safe
from tests.lab.runs import WAIVED
from tests.lab.workspace import ONE_LEADER, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

NODES = ("node-1", "node-2", "node-3")
QUOTA = {"etcd_quota_backend_bytes": 16 * MIB}
MAIL = ("--only-changes", "last.json")
DUE = ("--set", "etcd_cert_days=800", "--set", "etcd_renew_days=400")
NIGHTLY_QUOTA = {"etcd_quota_backend_bytes": 48 * MIB}
"""Far above the file of a fragmented database, which may have twice its free space."""


def deployed(lab: Lab, directory: Path, **data: object) -> Workspace:
    workspace = Workspace(lab, directory)
    workspace.inventory(data=safe() | SMALL | ONE_LEADER | WAIVED | data)
    if data.get("etcd_deploy_mode") == "systemd":  # only static Pods are saved
        workspace.deploy()
    else:
        workspace.deployed()
    return workspace

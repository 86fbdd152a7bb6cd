"""No command gives real members flags with which they would reject the cluster's writes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.lab.databases import MIB, put_hex_dumps
from tests.lab.maintenance import NODES, deployed
from tests.lab.workspace import ETCDCTL, MANIFEST
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

SMALL_QUOTA = ("--set", f"etcd_quota_backend_bytes={4 * MIB}")


def refusal(workspace: Workspace, *words: str) -> str:
    (refused,) = workspace.deploy(*words, code=3).cluster["refused"]
    assert refused["code"] == "plan.stops_serving"
    return f"{refused['problem']}; {refused['remedy']}"


def test_limits_below_the_data_are_refused_while_the_members_run_and_while_they_are_down(
    fresh_lab: Lab, tmp_path: Path
) -> None:
    workspace = deployed(fresh_lab, tmp_path, etcd_quota_backend_bytes=32 * MIB)
    put_hex_dumps(fresh_lab, 6)
    before = workspace.containers()
    assert refusal(workspace, *SMALL_QUOTA) == Mentions("reject all writes", 32 * MIB)
    small_requests = ("--set", "etcd_extra_args={max-request-bytes: 65536}", "--dry-run")
    assert refusal(workspace, *small_requests) == Mentions("on average", "remove max-request-bytes")
    assert workspace.containers() == before
    fresh_lab.run("node-1", f"{ETCDCTL} put still served")

    for node in NODES:
        fresh_lab.run(node, f"mv {MANIFEST} /root/")
    for node in NODES:
        workspace.await_stop(node)
    assert refusal(workspace, *SMALL_QUOTA) == Mentions("reject all writes")
    # The databases have 11 MiB. Their files are larger than this quota, which does not count.
    workspace.deploy("--set", f"etcd_quota_backend_bytes={16 * MIB}")
    fresh_lab.run("node-1", f"{ETCDCTL} put served again")

"""The first `deploy` notices a disk that is too slow for etcd, from the few fsyncs of the cluster's start."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from nornir_etcd.lab import Lab
from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.lab import services
from tests.lab.slowness.devices import data_disk
from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab


@pytest.mark.parametrize(
    ("size", "limit", "code"), [(3, ("wbps", 2**15), "member.disk.fsync"), (1, ("wiops", 20), "member.disk.commit")]
)
def test_only_the_throttled_disk_should_be_measured(
    systemd_lab: Lab, tmp_path: Path, size: int, limit: tuple[str, int], code: str
) -> None:
    # The bandwidth is below one block in each time slice of the throttle, so even a single fsync has to wait.
    # Unlike a container, a service starts in its host's blkio cgroup, so the limit applies to its first write.
    workspace = Workspace(systemd_lab, tmp_path)
    services.write_inventory(workspace, DEFAULT_VERSION, **dict.fromkeys(services.NODES[size:]))
    with ExitStack() as stack:
        slow, *_ = [stack.enter_context(data_disk(node)) for node in systemd_lab.nodes[:size]]
        stack.enter_context(slow.throttled(slow.node.init(), *limit))
        run = workspace.deploy()
    assert [finding["subject"] for finding in run.findings(code, "warning")] == ["node-1"], run.out
    assert "`nornir-etcd diagnose --write`" in run.out

"""What a host reports about data that a real etcd is just making."""

from __future__ import annotations

import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.observe.scripts.preflight import TOOLS as HOST_TOOLS
from tests.contract.etcd_cluster import etcd_binary
from tests.unit.observe.scripts.hosts import TOOLS, Tree

pytestmark = pytest.mark.contract


def test_a_first_start_whose_peers_are_silent_is_waited_for(tmp_path: Path) -> None:
    """With five of them the log comes five seconds after the database, as where a deploy was killed."""
    tree = Tree(tmp_path)
    tree.tools = {*TOOLS, *HOST_TOOLS}  # More of the script runs while another test's etcd listens on port 2379.
    tree.peers = tuple(f"192.0.2.{host}" for host in range(12, 17))
    guard = Path(tree.paths.guard)
    with ExitStack() as stack:
        silent = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in tree.peers]  # none is accepted
        with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
            client, own = (f"http://127.0.0.1:{free.getsockname()[1]}" for free in (one, other))
        peers = ",".join(f"m{count}=http://127.0.0.1:{at.getsockname()[1]}" for count, at in enumerate(silent, 2))
        argv = [
            *(str(etcd_binary()), "--name=m1", f"--data-dir={tree.paths.data}", f"--initial-cluster=m1={own},{peers}"),
            *(f"--listen-client-urls={client}", f"--advertise-client-urls={client}"),
            *(f"--listen-peer-urls={own}", f"--initial-advertise-peer-urls={own}"),
        ]
        process = stack.enter_context(subprocess.Popen(argv, stderr=subprocess.DEVNULL))  # noqa: S603 - etcd
        stack.callback(process.terminate)
        ends = time.monotonic() + 30
        while not (guard / "snap").is_dir():
            assert time.monotonic() < ends, "etcd makes no data"
            time.sleep(0.01)
        assert not (guard / "wal").exists(), "the moment is over"
        seen = tree.survey()
    assert isinstance(seen.data, DataDirectory)
    assert (seen.data.state, seen.data.node_id > 0) == ("member", True)

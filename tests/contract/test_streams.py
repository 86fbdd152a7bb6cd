"""A stream from a real etcd leaves no connection behind, however it ends."""

from __future__ import annotations

import os
import signal
import threading
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd_client import rpc, watch
from tests.contract.backups import TIMEOUT
from tests.contract.clients import MIB, client_of, put
from tests.contract.etcd_cluster import EtcdCluster

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.contract


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    with EtcdCluster(tmp_path_factory.mktemp("cluster")) as cluster, client_of(cluster) as client:
        put(client, b"/large", bytes(MIB))
        yield cluster


def sockets() -> set[str]:
    targets = set()
    for path in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):
            targets.add(str(path.readlink()))
    return {target for target in targets if target.startswith("socket:")}


@pytest.mark.parametrize("ending", ["complete", "abandoned", "full sample", "time is over"])
def test_the_connection_closes_after_a_stream(
    cluster: EtcdCluster, ending: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = sockets()
    with client_of(cluster) as client:
        if ending == "complete":
            list(rpc.snapshot(client, timeout=TIMEOUT))
        elif ending == "abandoned":
            with closing(rpc.snapshot(client, timeout=TIMEOUT)) as stream:
                next(stream)
        elif ending == "full sample":
            monkeypatch.setattr(watch, "MAX_SAMPLED_BYTES", 1)
            watch.sample_writes(client, seconds=TIMEOUT)
        else:
            assert watch.sample_writes(client, seconds=0.2) == []
    deadline = time.monotonic() + TIMEOUT
    while sockets() - before:
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_ctrl_c_ends_the_wait_for_a_stream(cluster: EtcdCluster) -> None:
    with client_of(cluster) as client:
        call = rpc.start_call(client.channel.unary_stream, "Watch/Watch", TIMEOUT, create_request=rpc.ALL_KEYS)
        stream = rpc.read_stream(call)
        next(stream)
        previous = signal.signal(signal.SIGINT, signal.default_int_handler)
        try:
            threading.Timer(0.3, os.kill, (os.getpid(), signal.SIGINT)).start()
            with pytest.raises(KeyboardInterrupt):
                next(stream)
        finally:
            signal.signal(signal.SIGINT, previous)
        assert rpc.member_status(client, timeout=TIMEOUT).revision > 1

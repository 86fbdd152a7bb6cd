"""Commands that only read send no request that the shipped alerts, and those of etcd's mixin, count as failed."""

from __future__ import annotations

import re
import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd_client.watch import sample_writes
from tests.contract.clients import client_of
from tests.contract.releases import AT_HAND
from tests.contract.test_refusals import as_client
from tests.contract.test_schedule import metrics
from tests.contract.users import authenticate, one_member
from tests.unit.schedules import RULES

if TYPE_CHECKING:
    from pathlib import Path

    from tests.contract.etcd_cluster import EtcdCluster

pytestmark = pytest.mark.contract

(FAILURE_CODES,) = set(re.findall(r'grpc_code=~"([^"]+)"', RULES.read_text(encoding="utf-8")))


def handled(cluster: EtcdCluster, labels: str) -> list[str]:
    """Return the counters of ended requests that are not zero, and whose labels begin with a pattern."""
    return re.findall(rf"(?m)^grpc_server_handled_total\{{{labels}.*\}} [1-9].*", metrics(cluster))


def failures(cluster: EtcdCluster) -> list[str]:
    return handled(cluster, f'grpc_code="(?:{FAILURE_CODES})"')


@pytest.mark.parametrize("has_users", [False, True])
@pytest.mark.parametrize("release", AT_HAND)
def test_no_request_of_a_reading_command_fails(tmp_path: Path, release: str, *, has_users: bool) -> None:
    with one_member(tmp_path, release) as cluster:
        cluster.wait_healthy()
        if has_users:
            authenticate(cluster)
        before = failures(cluster)
        for command in (
            "verify",
            "verify --check cluster.hash",
            "usage",
            "diagnose --duration 5s",
            f"backup create --set etcd_backup_store={tmp_path}/store",
            f"safe-to-stop {cluster.nodes[0].address}",
        ):
            done = as_client(cluster, cluster.client_files, *command.split())
            assert done.code != 2, done.err
            assert failures(cluster) == before, command
        assert handled(cluster, 'grpc_code="OK",grpc_method="Snapshot"')


@pytest.mark.parametrize("release", AT_HAND)
def test_a_sample_of_writes_that_does_not_fill_up_is_no_failed_watch(tmp_path: Path, release: str) -> None:
    with one_member(tmp_path, release) as cluster, client_of(cluster) as client:
        before = failures(cluster)
        assert sample_writes(client, seconds=1) == []
        deadline = time.monotonic() + 30
        while not handled(cluster, r'grpc_code="\w+",grpc_method="Watch"'):
            assert time.monotonic() < deadline
            time.sleep(0.1)
        assert failures(cluster) == before

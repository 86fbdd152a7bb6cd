"""The tasks of `recover` rebuild a real etcd's data over a real sshd, and repeat its uncommitted writes."""

from __future__ import annotations

import os
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.data.recovery import rebuild_data, write_lost_writes
from nornir_etcd.etcd.raft_log import RaftEntry
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.observe.disks import read_wal_folder
from nornir_etcd.plan.data.disks import recovery_token
from nornir_etcd.plan.data.prerequisites import usual_commands
from tests.contract import lost_writes
from tests.contract.clients import client_of, put
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir
from tests.contract.releases import RELEASES, programs, version_of
from tests.mentions import Mentions
from tests.unit.builders import deployed

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from conftest import Server

pytestmark = pytest.mark.contract

CTR = """#!/bin/sh
while [ "${1#restoring-}" = "$1" ]; do shift; done
shift
exec "$@"
"""
"""Stands in for containerd: runs the program on this machine, without a container."""


@pytest.mark.parametrize("has_record", [True, False], ids=["recorded", "begun-by-an-earlier-release"])
@pytest.mark.parametrize("release", RELEASES)
def test_what_clients_have_changed_in_the_new_cluster_stays(
    release: str, has_record: bool, start_sshd: Callable[..., Server], tmp_path: Path
) -> None:
    folder = programs(release, tmp_path)
    (tmp_path / "ctr").write_text(CTR)
    (tmp_path / "ctr").chmod(0o755)
    login = start_sshd(f"SetEnv PATH={tmp_path}:{folder}:{os.defpath}").host()
    etcd = EtcdCluster(tmp_path / "etcd")
    node = etcd.nodes[0]
    node.binary = folder / "etcd"
    data = etcd.directory / node.name
    nr, cluster = nornir(etcd, etcd_version=str(version_of(release)), etcd_data_dir=str(data))
    host = nr.inventory.hosts[node.name]
    host.connection_options["netmiko"] = login.get_connection_parameters("netmiko")
    keys = (b"changed", b"deleted", b"untouched")
    with etcd, nr:
        with client_of(etcd) as client:
            for key in keys:
                put(client, key, b"old")
        node.stop()
        disk = read_wal_folder(host, nr.config, f"{data}/member/wal", 30)
        entries = tuple(RaftEntry(0, 0, lost_writes.put(key, b"lost")) for key in keys)
        disk = disk._replace(log=replace(disk.log, uncommitted=entries))
        observation = deployed(1).observe()
        observation = replace(observation, hosts={node.name: observation.hosts["master-1"]}, disks={node.name: disk})
        nr.run(
            rebuild_data,
            cluster=cluster,
            observation=observation,
            commands=usual_commands(cluster.members[0]),
            raise_on_error=True,
        )
        token = recovery_token(disk)
        old = (data / "member").rename(data / f"member.replaced-{token}")
        (data / f"member.restored-{token}").rename(data / "member")
        if has_record:
            (old / "snap/db").unlink()  # It must not be used, because a killed member's database is behind its log.
        else:
            (data / f".replay-{token}.revision").unlink(missing_ok=True)
        node.start()
        with client_of(etcd) as client:
            put(client, b"changed", b"newer")
            client.delete("deleted")
            revisions = set()
            for _ in ("first run", "resumed run"):
                results = nr.run(write_lost_writes, cluster=cluster, observation=observation, raise_on_error=True)
                answer = call_etcd(client, "KV/Range", 5, key=b"a", range_end=b"z")
                assert {pair.key: pair.value for pair in answer.kvs} == {b"changed": b"newer", b"untouched": b"lost"}
                assert results[node.name].result == [Mentions("put changed"), Mentions("put deleted")]
                revisions.add(answer.header.revision)
            assert len(revisions) == 1

"""kubeadm's first member has lost its data, and begins again alone, with the IDs that it had before."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.reset import wipe_hosts
from tests.faults.advice import COMMAND, follow, problems
from tests.faults.any_cluster import AnyCluster
from tests.faults.faults import NODES
from tests.lab import kubeadm_again
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

FIRST, *OTHERS = NODES


def lose_first_member(cluster: AnyCluster) -> None:
    """Stop all members, and start the first one without its data."""
    for node in NODES:
        cluster.stop(node)
    cluster.run(FIRST, f"rm -r {cluster.paths[FIRST].guard}")
    cluster.start(FIRST)
    cluster.until(FIRST, "endpoint health")


@pytest.fixture
def cluster(etcd_lab: Lab, tmp_path: Path) -> AnyCluster:
    """The first member runs an empty cluster. The others are stopped, and have the key `kept`."""
    cluster = AnyCluster(wipe_hosts(etcd_lab), "kubeadm", tmp_path)
    # The lab starts its members together. kubeadm starts one, so only that one counts for the cluster's ID.
    lose_first_member(cluster)
    for node in OTHERS:
        cluster.run(node, f"rm -r {cluster.paths[node].guard}")
        kubeadm_again.join(etcd_lab, node)
    cluster.until(FIRST, "put kept value")
    # This fills the first file of the WAL.
    large = f"head -c 1400000 /dev/zero | tr '\\0' x | {cluster.etcdctl(FIRST)} put large"
    for _ in range(50):
        cluster.run(FIRST, large)
    lose_first_member(cluster)
    return cluster


def test_the_data_of_the_stopped_members_is_kept_and_the_empty_cluster_is_not_backed_up(cluster: AnyCluster) -> None:
    for command in (["backup", "create"], ["members", "apply", "--yes"]):
        assert [one["code"] for one in cluster.workspace.run(*command).cluster["refused"]] == [
            "cluster.differing_lists"
        ]
    split, *_ = problems(cluster.workspace.run("verify"))
    assert split["message"] == Mentions("cluster on node-1 began empty", "node-2, node-3 has a longer history")
    keep, _ = split["remedy"].split("if so, give it up")
    for host, command in re.findall(COMMAND, keep)[:-1]:
        cluster.run(host, command)
    for node in OTHERS:
        cluster.start(node)
    cluster.until(OTHERS[0], "endpoint health")
    follow(cluster.workspace, cluster.workspace.run("verify"))
    for node in NODES:
        assert cluster.run(node, f"{cluster.etcdctl(node)} get kept --print-value-only") == "value\n"


def test_the_older_data_is_given_up_and_its_hosts_join(cluster: AnyCluster) -> None:
    cluster.until(FIRST, "put new value")
    split, *_ = problems(cluster.workspace.run("verify"))
    _, give_up = split["remedy"].split("if so, give it up")
    for host, command in re.findall(COMMAND, give_up)[:-1]:
        cluster.run(host, command)
    joined = cluster.workspace.run("members", "apply", "--yes")
    assert joined.code == 0, joined.out
    for node in NODES:
        assert cluster.run(node, f"{cluster.etcdctl(node)} get --prefix '' --keys-only").split() == ["new"]

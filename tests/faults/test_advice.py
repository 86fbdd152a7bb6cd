"""A member does not run: `verify` names the cause in its first line, and what it advises makes the cluster healthy."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.faults.advice import follow
from tests.faults.faults import MANIFEST, PKI, Faults, wait_for
from tests.lab.workspace import ETCDCTL
from tests.mentions import Mentions

if TYPE_CHECKING:
    from tests.lab.workspace import Run, Workspace

pytestmark = pytest.mark.lab


@pytest.fixture
def cluster(workspace: Workspace) -> Workspace:
    workspace.deployed()
    return workspace


def verify_after(cluster: Workspace, damage: str) -> Run:
    """Let node-3 start after a command that does harm, and verify when it has crashed twice."""
    cluster.lab.run("node-3", f"mv {MANIFEST} /root/etcd.yaml")
    cluster.await_stop("node-3")
    log = cluster.lab.root("node-3") / "var/log/kubelet.log"
    pauses = log.read_text().count("CrashLoopBackOff")
    cluster.lab.run("node-3", f"{damage}; mv /root/etcd.yaml {MANIFEST}")
    # The first restart comes at once. The number of a container's attempt also counts earlier starts.
    wait_for(lambda: log.read_text().count("CrashLoopBackOff") > pauses, "it has crashed twice", 60)
    run = cluster.run("verify")
    assert run.code == 1, run.out
    return run


def test_damaged_data_is_named_and_replaced(cluster: Workspace) -> None:
    newest = "$(ls /var/lib/etcd/member/wal/*.wal | tail -1)"
    run = verify_after(cluster, f"head -c 200 /dev/urandom | dd of={newest} bs=1 seek=300 conv=notrunc")
    first, *_ = run.out.splitlines()
    assert first == Mentions("example CRITICAL: node-3:", "data", "damaged"), run.out
    assert follow(cluster, run) == ["nornir-etcd members apply --hosts node-3 --yes"]


@pytest.mark.parametrize(
    ("damage", "cause", "command"),
    [
        (f"echo x >{PKI}/etcd/etcd-key.pem", "etcd-key.pem is damaged", "certs"),
        ("sed -i s/--snapshot-count=/--snapshot-counts=/ /root/etcd.yaml", "flag provided but not defined", "deploy"),
    ],
)
def test_a_file_that_etcd_cannot_use_is_named_and_written_again(
    cluster: Workspace, damage: str, cause: str, command: str
) -> None:
    run = verify_after(cluster, damage)
    assert cause in run.out, run.out
    assert follow(cluster, run)[0] == f"nornir-etcd {command}"


def test_a_disk_that_is_read_only_is_named(cluster: Workspace, faults: Faults) -> None:
    faults.read_only("node-3", "/var/lib/etcd")
    run = verify_after(cluster, ":")
    assert "read-only file system" in run.out.splitlines()[0], run.out
    assert Mentions("`dmesg`", "disk") in run.out.splitlines()


def test_a_port_that_is_taken_is_the_cause(cluster: Workspace, faults: Faults) -> None:
    cluster.lab.run("node-3", f"mv {MANIFEST} /root/etcd.yaml")
    cluster.await_stop("node-3")
    faults.background(
        "node-3", "python3 -c 'import socket, time; s = socket.create_server((\"\", 2379)); time.sleep(600)'"
    )
    cluster.lab.run("node-3", f"mv /root/etcd.yaml {MANIFEST}")
    wait_for(
        lambda: Mentions("CRITICAL: node-3:", "taken", "2379 by python3") in cluster.run("verify").out.splitlines(),
        "it is named",
        60,
    )


def test_without_a_quorum_that_comes_first_and_the_command_that_helps(cluster: Workspace) -> None:
    cluster.lab.run("node-1", f"{ETCDCTL} put before value")
    for node in ("node-2", "node-3"):
        cluster.lab.kill(node)
    quorum = Mentions("example CRITICAL:", "no quorum", "none of 3", "2 are needed", "node-2, node-3")
    wait_for(lambda: cluster.run("verify").out.partition("\n")[0] == quorum, "node-1 has no leader", 60)
    run = cluster.run("verify")
    assert "run `nornir-etcd recover --lost node-2,node-3`" in run.out
    recovered = cluster.run("recover", "--lost", "node-2,node-3", "--confirm", "example")
    assert recovered.cluster["outcome"] == "changed", recovered.out
    assert cluster.lab.run("node-1", f"{ETCDCTL} get --print-value-only before").stdout == "value\n"


def test_a_backup_that_is_due_is_made_by_the_command_that_is_named(cluster: Workspace) -> None:
    cluster.inventory(data={"etcd_backup_warning_hours": 1})
    assert follow(cluster, cluster.run("verify")) == ["nornir-etcd backup create"]

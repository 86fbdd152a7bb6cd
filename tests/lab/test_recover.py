"""Two of three disks are lost while clients write. Everything that was acknowledged is there again, or listed."""

from __future__ import annotations

import base64
import gzip
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from tests.lab import apiserver
from tests.lab.releases import each_release, version_setting
from tests.lab.workspace import ETCDCTL, MANIFEST, ONE_LEADER, Workspace
from tests.lab.writer import Writer
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = [pytest.mark.lab, each_release()]

NODES = ("node-1", "node-2", "node-3")
LISTED = "not known to be committed: "


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path, release: str) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(data=ONE_LEADER | version_setting(release))
    made.deployed()
    return made


def leader(workspace: Workspace) -> str:
    """Return the host whose member leads."""
    own = f"{ETCDCTL} endpoint status -w fields | awk -F' : ' '/\"(MemberID|Leader)\"/ {{print $2}}'"
    found = {node: workspace.lab.run(node, own).stdout.split() for node in NODES}
    return next(node for node, (member, leads) in found.items() if member == leads)


def test_a_lost_quorum_is_rebuilt_and_no_acknowledged_write_is_missing(workspace: Workspace, tmp_path: Path) -> None:
    for node in NODES:
        apiserver.place(workspace.lab, node, lingers=apiserver.FOREVER)  # each has only the member on its own host
    survivor = leader(workspace)
    client = tuple(workspace.directory / f"certs/example/{name}.pem" for name in ("ca", "client", "client-key"))
    endpoints = [f"https://{node.address}:2379" for node in workspace.lab.nodes]
    with Writer(tmp_path / "writer", endpoints, [client]) as writer:
        writer.wait(more=50)

        def power_cut(node: str) -> None:
            lost = "" if node == survivor else "; find /var/lib/etcd -mindepth 1 -delete"
            workspace.lab.run(node, f"pkill -KILL -x etcd{lost}")

        with ThreadPoolExecutor() as pool:
            list(pool.map(power_cut, NODES))
        planned = workspace.run("recover", "--dry-run")
        assert planned.cluster["outcome"] == "planned", planned.out
        refused = workspace.run("recover", "--confirm", "other")
        assert refused.code == 3
        assert Mentions("confirm", "(example)") in refused.out.splitlines()
        run = workspace.run("recover", "--confirm", "example")
        assert run.code == 0, run.out
        verdict = writer.stop()
    lines = [line.removeprefix(LISTED) for line in run.cluster["notes"] if line.startswith(LISTED)]
    listed = {line.split(" put ")[1].split()[0] for line in lines if " put " in line}
    only_counted = sum(int(line.removesuffix(" more")) for line in lines if line.endswith(" more"))  # on a slow disk
    assert verdict.judgement.lost == []
    altered = {one.write.key for one in verdict.judgement.altered}  # written again, at another revision
    assert len(altered - listed) <= only_counted
    assert verdict.judgement.differing == {}
    assert sum(verdict.acknowledged.values()) > 150
    assert sorted(step["host"] for step in run.steps("start-apiserver")) == list(NODES)


@pytest.mark.parametrize(("options", "values"), [((), ["acknowledged"]), (("--no-write-again",), [])])
def test_an_acknowledged_write_that_the_disk_has_as_uncommitted_survives_unless_that_is_declined(
    fresh_lab: Lab, tmp_path: Path, release: str, options: tuple[str, ...], values: list[str]
) -> None:
    """etcd does not flush a new commit index alone, and here the database does not save it in time either."""
    workspace = Workspace(fresh_lab, tmp_path)
    slow_database = {"etcd_extra_args": {"backend-batch-interval": "1h"}}
    workspace.inventory(data=ONE_LEADER | version_setting(release) | slow_database)
    workspace.deploy()
    fresh_lab.run(NODES[2], "pkill -STOP -x etcd")  # Now a write is only acknowledged if the survivor has it.
    fresh_lab.run(NODES[0], f"until {ETCDCTL} get /; do sleep 1; done", timeout=120)
    assert fresh_lab.run(NODES[0], f"{ETCDCTL} put /last acknowledged").stdout == "OK\n"
    fresh_lab.run(NODES[0], f"mv {MANIFEST} /root/ && pkill -KILL -x etcd")
    for node in NODES[1:]:
        fresh_lab.run(node, "pkill -KILL -x etcd; find /var/lib/etcd -mindepth 1 -delete")
    fresh_lab.run(NODES[0], f"mv /root/etcd.yaml {MANIFEST}")
    run = workspace.run("recover", "--confirm", "example", *options)
    assert run.code == 0, run.out
    assert Mentions(LISTED.strip(), "put /last") in run.cluster["notes"]
    for node in NODES:
        assert fresh_lab.run(node, f"{ETCDCTL} get /last --print-value-only").stdout.split() == values


def test_a_cluster_that_was_full_accepts_writes_after_a_restore_and_after_a_recovery(
    workspace: Workspace, release: str
) -> None:
    """The restored cluster arms the alarms of its former members again, and refuses writes under any quota."""
    lab = workspace.lab
    put = f"{ETCDCTL} put /new value"
    workspace.inventory(data={**ONE_LEADER, **version_setting(release), "etcd_quota_backend_bytes": 8 * 2**20})
    workspace.deploy()
    fill = f"head -c 1000000 /dev/zero | tr '\\0' x >/run/x; for n in $(seq 12); do {ETCDCTL} put /$n </run/x; done"
    assert "database space exceeded" in lab.run(NODES[0], f"{{ {fill}; }} 2>&1", check=False).stdout
    saved = workspace.run("backup", "create")
    assert "saved under the alarm NOSPACE" in saved.out
    assert "NOSPACE" in workspace.finish(workspace.start("backup", "list")).out
    refused = workspace.run("restore", "--confirm", "example")
    assert Mentions("refuse", "writes", "raise") in refused.out.splitlines()
    workspace.inventory(data={**ONE_LEADER, **version_setting(release), "etcd_quota_backend_bytes": 64 * 2**20})
    for node in NODES:
        lab.run(node, f"pkill -KILL -x etcd{'; find /var/lib/etcd -mindepth 1 -delete' if node != NODES[0] else ''}")
    run = workspace.run("recover", "--confirm", "example")
    assert run.code == 0, run.out
    assert lab.run(NODES[0], put).stdout == "OK\n"
    run = workspace.run("restore", "--confirm", "example")
    assert run.code == 0, run.out
    assert lab.run(NODES[0], put).stdout == "OK\n"


def test_a_power_cut_that_has_damaged_all_logs_leaves_the_databases(workspace: Workspace) -> None:
    """etcd refuses such a log. What was written some time before is in the database."""
    lab = workspace.lab
    keys = f"{ETCDCTL} get / --prefix --keys-only | grep -c /"
    lab.run(NODES[0], f"for n in $(seq 50); do {ETCDCTL} put /$n {'x' * 900}; done; sleep 1")
    log = "for log in /var/lib/etcd/member/wal/*.wal"
    damage = f'pkill -KILL -x etcd; {log}; do dd of="$log" bs=4k seek=6 conv=notrunc; done'
    for node in NODES:
        lab.run(node, f"head -c 4096 /dev/urandom >/run/noise; {damage} </run/noise")
    copy = workspace.directory / "copy.db"
    copy.write_bytes(base64.b64decode(lab.run(NODES[0], "gzip -c /var/lib/etcd/member/snap/db | base64").stdout))
    copy.write_bytes(gzip.decompress(copy.read_bytes()))
    run = workspace.run("recover", "--confirm", "example")
    assert run.code == 0, run.out
    assert Mentions("log is damaged", "byte") in run.out.splitlines()
    assert lab.run(NODES[0], keys).stdout == "50\n"
    lab.run(NODES[0], f"{ETCDCTL} del /1")
    run = workspace.run("restore", "--file", str(copy), "--confirm", "example")
    assert run.code == 0, run.out
    assert "it has no checksum" in run.out
    assert lab.run(NODES[0], keys).stdout == "50\n"

"""A large cluster is looked at without a scan, and a change that is running is not taken for an outage."""

from __future__ import annotations

import json
import re
import signal

import pytest

from nornir_etcd.observe.hashes import MAX_SCANNED_BYTES
from tests.contract.releases import newer_patch
from tests.faults.faults import wait_for
from tests.lab.databases import MIB, put_hex_dumps, sizes
from tests.lab.maintenance import NODES, deployed
from tests.lab.runs import actions
from tests.lab.test_maintain_offline import OLD, STOP
from tests.lab.workspace import ETCDCTL
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run

pytestmark = pytest.mark.lab

MARK = b"the value that rots"


def scans(lab):
    texts = (lab.run(node, "curl -s http://127.0.0.1:2381/metrics").stdout for node in NODES)
    return sum(int(re.findall(r"(?m)^etcd_mvcc_hash_rev_duration_seconds_count (\d+)", text)[0]) for text in texts)


def test_corruption_in_a_large_cluster_is_found_at_night_and_repaired_without_a_scan(fresh_lab, tmp_path):
    workspace = deployed(fresh_lab, tmp_path, etcd_version=OLD)
    fresh_lab.run("node-1", f"{ETCDCTL} put marked '{MARK.decode()}'")
    put_hex_dumps(fresh_lab, MAX_SCANNED_BYTES // MIB + 2)
    before = scans(fresh_lab)
    for command in ("members status", "members plan", "deploy", "maintain --dry-run", "backup create", "nightly"):
        assert (done := workspace.run(*command.split())).code == 0, done.out
    assert done.findings("cluster.hash", "ok")
    assert workspace.verify().findings("cluster.hash", "advice")[0]["remedy"] == Mentions("nightly", "equal")

    with (fresh_lab.root("node-3") / "var/lib/etcd/member/snap/db").open("r+b") as file:
        for match in re.finditer(MARK, file.read()):
            file.seek(match.start())
            file.write(MARK.upper())
    refused = workspace.run("upgrade", "--to", newer_patch())
    assert (refused.code, refused.out) == (3, Mentions("node-3 has other data"))
    assert workspace.run("nightly").findings("cluster.hash", "critical")
    (finding,) = workspace.verify(code=1).findings("cluster.hash", "critical")
    assert scans(fresh_lab) == before
    repair = workspace.run(*finding["remedy"].split("`")[1].split()[1:])
    assert (repair.code, actions(repair).count("remove-member")) == (0, 1), repair.out
    assert workspace.verify().findings("cluster.hash", "advice")
    assert workspace.verify("--check", "cluster.hash").findings("cluster.hash", "ok")


def verified(workspace, *words):
    done = run(PROGRAM, "verify", "--output", "hourly.json", *words, cwd=workspace.directory)
    (cluster,) = json.loads((workspace.directory / "hourly.json").read_text())["clusters"]
    return done, [finding for finding in cluster["findings"] if finding["code"] == "member.restarting"]


def test_the_hourly_job_is_never_critical_during_a_healthy_upgrade(fresh_lab, tmp_path):
    workspace = deployed(fresh_lab, tmp_path, etcd_version=OLD)
    upgrade = workspace.start("upgrade", "--to", newer_patch(), "--skip-rehearsal", "--set=etcd_restart_pause_ms=6000")
    restarting = []
    for number in range(200):
        done, findings = verified(workspace, *["--no-ssh"] * (number % 2))
        assert done.code == 0, done.out
        restarting += findings
        if upgrade.poll() is not None:
            break
    assert workspace.finish(upgrade).code == 0
    assert restarting
    assert {finding["message"] for finding in restarting} == {restarting[0]["message"]}
    assert restarting[0]["message"] == Mentions("being restarted by", f"pid {upgrade.pid}", "upgrade")


def test_a_second_member_that_fails_meanwhile_is_critical(fresh_lab, tmp_path):
    workspace = deployed(fresh_lab, tmp_path, etcd_version=OLD)
    upgrade = workspace.start("upgrade", "--to", newer_patch(), "--skip-rehearsal", "--set=etcd_restart_pause_ms=50000")
    try:
        wait_for(lambda: verified(workspace)[1], "a member is restarted", 120)
        done, (finding,) = verified(workspace)
        assert done.code == 0, done.out
        fresh_lab.kill(max(set(NODES) - {finding["subject"]}))
        done, findings = verified(workspace)
        assert (done.code, findings) == (1, []), done.out
    finally:
        upgrade.send_signal(signal.SIGKILL)
        upgrade.wait()


def test_the_night_restarts_an_old_release_before_its_writes_fail(fresh_lab, tmp_path):
    workspace = deployed(fresh_lab, tmp_path, etcd_version=OLD, etcd_quota_backend_bytes=64 * MIB)

    def grow_to(share):
        put = f"head -c 300000 /dev/zero | tr '\\0' x | {ETCDCTL} put large/$(date +%N)"
        for _ in range(200):
            if (missing := share * 64 * MIB - min(sizes(fresh_lab))) <= 0:
                break
            fresh_lab.run("node-1", f"for n in $(seq {int(missing // 1_500_000) + 1}); do {put}; done; sleep 0.2")

    def free_all():
        revision = json.loads(fresh_lab.run("node-1", f"{ETCDCTL} del --prefix large/ -w json").stdout)["header"][
            "revision"
        ]
        fresh_lab.run("node-1", f"{ETCDCTL} compact --physical {revision}")
        fresh_lab.run("node-1", f"for n in 1 2 3; do {ETCDCTL} put small value; sleep 0.3; done")

    grow_to(0.95)
    free_all()
    night = workspace.run("nightly", "--without=prove")
    assert (night.code, actions(night).count(STOP)) == (0, 3), night.out
    assert max(sizes(fresh_lab)) < 8 * MIB

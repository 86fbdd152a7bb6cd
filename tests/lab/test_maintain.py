"""`maintain` and `move-leader` on static Pods, on services, and on clusters that others built."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import kubeadm
from tests.contract.releases import programs
from tests.faults.boundaries import Watched
from tests.faults.kills import kill_at_every_boundary, place
from tests.lab import in_place
from tests.lab.databases import KEPT, LOOPING, MIB, fill, fragment, is_repaired, sizes, statuses
from tests.lab.maintenance import NODES, QUOTA, deployed
from tests.lab.releases import each_release_that_defragments
from tests.lab.runs import actions
from tests.lab.shared_hosts import two_clusters
from tests.lab.upgrades import leader, paused, writer
from tests.lab.workspace import ETCDCTL, ONE_LEADER
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


@each_release_that_defragments()
def test_members_are_defragmented_one_at_a_time_under_a_writer_and_only_while_all_are_healthy(
    fresh_lab: Lab, tmp_path: Path, release: str
) -> None:
    workspace = deployed(fresh_lab, tmp_path, etcd_version=release, etcd_divert_clients="always")
    fragment(fresh_lab)
    first = leader(workspace)
    containers = workspace.containers()
    warned = workspace.verify().findings("member.db.fragmentation", "warning")
    assert [finding["remedy"] for finding in warned] == ["run `nornir-etcd maintain`"] * 3
    planned = workspace.run("maintain", "--dry-run", "--quiet")
    assert "4 steps planned" in planned.out
    assert actions(planned, "planned") == ["defragment", "defragment", "move-leader", "defragment"]
    assert workspace.finish(workspace.start("safe-to-stop", "node-1", "--hold", "10m")).code == 0
    assert workspace.run("maintain").cluster["refusals"][0] == Mentions("right to stop", "held")
    assert workspace.finish(workspace.start("safe-to-stop", "node-1", "--release")).code == 0
    assert min(sizes(fresh_lab)) > 8 * MIB

    with writer(workspace) as writes:
        with Watched(workspace, "maintain") as killed:
            done = killed.step("step-finished", "defragment")["host"]
        run = workspace.run("maintain")
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, verdict
    assert (run.code, run.cluster["outcome"], run.amiss) == (0, "changed", []), run.out
    hosts = [step["host"] for step in run.steps("defragment")]
    assert done not in hosts
    assert hosts[-1] == first != leader(workspace)
    for step in run.steps("defragment"):
        assert 0 < step["pause_seconds"] <= step["seconds"]
        assert step["reason"] == Mentions("clients", "others")
        assert re.search(rf"{step['host']}: paused for [\d.]+ m?s; [\d.]+ MiB → [\d.]+ [KM]iB\n", run.out), run.out
    assert max(sizes(fresh_lab)) < 4 * MIB
    assert workspace.containers() == containers, "no member was restarted"
    assert not list(tmp_path.glob("backups/*/*")), "nothing is dropped, so it needs no backup"
    again = workspace.run("maintain", "--quiet")
    assert (again.code, again.cluster["outcome"], again.out + again.err) == (0, "unchanged", "")

    moved = workspace.run("move-leader", "--to", first)
    assert (moved.code, actions(moved), leader(workspace)) == (0, ["make-leader"], first)
    assert [member["name"] for member in moved.cluster["members"] if member["role"] == "leader"] == [first]
    assert workspace.run("move-leader", "--to", first).cluster["outcome"] == "unchanged"

    fragment(fresh_lab)
    down = max(set(NODES) - {first, "node-1"})
    with Watched(workspace, "maintain") as run_on:
        run_on.planned()
        with paused(run_on):
            fresh_lab.kill(down)
        stopped = run_on.finish()
    assert stopped.code == 3, stopped.out
    assert first not in [step["host"] for step in stopped.steps("defragment") if step["status"] == "done"]
    refused = workspace.run("maintain")
    assert (refused.code, refused.cluster["plan"]) == (3, [])
    assert refused.cluster["refusals"][0] == Mentions("example:", down, "not healthy")
    assert "it is not a healthy voter" in workspace.run("move-leader", "--to", down).cluster["refusals"][0]


@each_release_that_defragments()
def test_a_full_database_of_services_is_repaired_and_the_backup_has_the_former_revisions(
    systemd_lab: Lab, tmp_path: Path, release: str
) -> None:
    source = str(programs(release, tmp_path / "programs"))
    workspace = deployed(
        systemd_lab, tmp_path, etcd_version=release, etcd_deploy_mode="systemd", etcd_programs=source, **QUOTA
    )
    fill(systemd_lab)
    (remedy,) = {one["remedy"] for one in workspace.verify(code=1).findings("cluster.alarm", "critical")}
    assert remedy.startswith("run `nornir-etcd maintain`")
    planned = workspace.run("maintain", "--dry-run")
    repair = ["save-backup", "compact", "defragment", "defragment", "move-leader", "defragment", "disarm-nospace"]
    assert actions(planned, "planned") == repair
    assert Mentions("older revisions", "dropped", "watchers") in planned.out.splitlines()
    assert not is_repaired(systemd_lab)

    run = workspace.run("maintain")
    assert (run.code, actions(run), run.amiss) == (0, repair, []), run.out
    assert re.search(f"filled by.*former revisions.*{LOOPING}", run.out), run.out
    assert "precious" not in run.out + json.dumps(run.report)
    assert workspace.verify().amiss == [], "also before the next write"
    assert is_repaired(systemd_lab)
    assert max(sizes(systemd_lab)) < 8 * MIB, "one value of 1 MB, whose pages each write copies"
    assert "compacted" in systemd_lab.run("node-1", f"{ETCDCTL} get --rev=3 {LOOPING}", check=False).stderr
    (manifest,) = (json.loads(path.read_text()) for path in tmp_path.glob("backups/example/*Z.json"))
    assert (manifest["compact_revision"] <= 0, manifest["alarms"]) == (True, ["NOSPACE"])


@each_release_that_defragments()
def test_the_alarm_stays_while_present_keys_fill_the_database(fresh_lab: Lab, tmp_path: Path, release: str) -> None:
    workspace = deployed(fresh_lab, tmp_path, etcd_version=release, etcd_quota_backend_bytes=32 * MIB)
    fill(fresh_lab, key="/registry/events/shop/$n", size=100_000)
    stays = workspace.run("maintain")
    assert stays.code == 3, stays.out
    (disarm,) = stays.steps("disarm-nospace")
    assert disarm["error"] == Mentions("NOSPACE", "too large", "28.8 MiB")
    assert "was filled by: events" in stays.out
    assert not workspace.run("maintain", "--dry-run").steps("compact"), "it is compacted up to this revision"
    fresh_lab.run("node-1", f"{ETCDCTL} del --prefix /registry/events/")
    assert workspace.run("maintain").code == 0
    assert is_repaired(fresh_lab)


@each_release_that_defragments()
def test_a_cluster_of_kubeadm_is_saved_before_it_is_defragmented(fresh_lab: Lab, tmp_path: Path, release: str) -> None:
    workspace = in_place.adopted(fresh_lab, "kubeadm", tmp_path, version=release)
    etcdctl = kubeadm.CLIENT.etcdctl
    fragment(fresh_lab, etcdctl)
    before = [workspace.fingerprint(node) for node in NODES]
    with in_place.writer(workspace) as writes:
        run = workspace.run("maintain", "--set", f"etcd_fragmentation_warning_bytes={MIB}")
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, verdict
    assert run.code == 0, run.out
    assert [action for action in actions(run) if action != "move-leader"] == ["save-backup", *["defragment"] * 3]
    assert max(sizes(fresh_lab, etcdctl)) < 4 * MIB
    assert [workspace.fingerprint(node) for node in NODES] == before


@each_release_that_defragments()
def test_revisions_that_nobody_compacts_are_dropped_before_the_database_is_full(
    fresh_lab: Lab, tmp_path: Path, release: str
) -> None:
    early = {"etcd_quota_warning_percent": 40, "etcd_compaction_revisions": 3}
    workspace = deployed(fresh_lab, tmp_path, etcd_version=release, **QUOTA, **early)
    put = f"head -c 500000 /dev/zero | tr '\\0' x | {ETCDCTL} put {LOOPING}"
    fresh_lab.run("node-1", f"for n in $(seq 18); do {put} || exit; done; sleep 0.5")
    fresh_lab.run("node-1", f"{ETCDCTL} put compact_rev_key 2 && {ETCDCTL} compact 2")
    left = workspace.run("maintain", "--dry-run")
    assert not left.steps("compact"), "API servers compact it"
    assert Mentions("left to", "API servers") in left.cluster["notes"]
    fresh_lab.run("node-1", f"{ETCDCTL} put compact_rev_key 15")  # as one that may not compact
    run = workspace.run("maintain")
    assert (run.code, actions(run)[:2], len(run.steps("defragment")), run.amiss) == (
        0,
        ["save-backup", "compact"],
        3,
        [],
    )
    assert len(fresh_lab.run("node-1", f"{ETCDCTL} get --print-value-only {LOOPING}").stdout) == 500001


@each_release_that_defragments()
def test_it_is_completed_if_it_is_killed_at_every_boundary_in_turn(
    fresh_lab: Lab, tmp_path: Path, release: str
) -> None:
    workspace = deployed(fresh_lab, tmp_path, etcd_version=release, **QUOTA, etcd_divert_clients="always")
    fill(fresh_lab)
    struck = kill_at_every_boundary(workspace, place, "maintain", lives=True)
    assert {"save-backup", "compact", "defragment", "disarm-nospace"} <= {step.split("/")[-1] for _, step in struck}
    assert is_repaired(fresh_lab)
    assert fresh_lab.run("node-2", f"{ETCDCTL} get --print-value-only {KEPT}").stdout == "precious\n"

    workspace.deploy("--set", "etcd_quota_backend_bytes=2147483648")
    fragment(fresh_lab)
    with writer(workspace) as writes:
        kill_at_every_boundary(workspace, place, "maintain", lives=True)
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, verdict
    assert all(status["dbSize"] - status["dbSizeInUse"] < 4 * MIB for status in statuses(fresh_lab))


def test_leaders_of_clusters_on_the_same_hosts_are_spread(systemd_lab: Lab, tmp_path: Path) -> None:
    with two_clusters(systemd_lab, tmp_path, ONE_LEADER["etcd_election_timeout"]) as workspace:
        for host in ("node-1", "events-node-1"):
            moved = workspace.run("move-leader", "--to", host)
            assert moved.code == 0, moved.out

        run = workspace.run("maintain")
        assert [step["status"] for step in run.steps("make-leader")] == ["done"], run.out
        members = [member for cluster in run.report["clusters"] for member in cluster["members"]]
        assert len({member["name"][-6:] for member in members if member["role"] == "leader"}) == 2
        assert workspace.run("move-leader").steps("make-leader") == []


def test_the_folder_of_a_database_is_synced_after_its_defragmentation(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(fresh_lab, tmp_path)
    fragment(fresh_lab)
    folder = "/var/lib/etcd/member/snap/"
    recorder = f'#!/bin/sh\n[ "$1" != {folder} ] || stat -c %i {folder}db >>/root/synced\nexec /bin/sync "$@"\n'
    try:
        for node in NODES:
            fresh_lab.node(node).write("/usr/local/bin/sync", recorder, 0o755)
        assert actions(workspace.run("maintain")).count("defragment") == len(NODES)
        for node in NODES:
            synced = fresh_lab.run(node, "cat /root/synced").stdout
            assert synced == fresh_lab.run(node, f"stat -c %i {folder}db").stdout, "the new file was in its place"
    finally:
        for node in NODES:
            fresh_lab.run(node, "rm -f /usr/local/bin/sync /root/synced")

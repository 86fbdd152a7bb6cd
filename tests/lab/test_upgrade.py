"""Upgrades of a cluster that is in order: every stage of the lab's versions, under a steady load of all members."""

from __future__ import annotations

import re
import shutil
import stat
from statistics import median
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.backups.archive import fetch
from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_manifest
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.backup_manifest import DATABASE
from tests.contract.backups import client_of, restore
from tests.contract.releases import programs
from tests.faults.boundaries import Watched
from tests.lab.releases import FIRST_STEP, LAST_STEP, each_downgrade, each_path, each_upgrade
from tests.lab.upgrades import deploy, gaps, hand_leadership, leader, paused, upgrade, upgraded, versions, way, writer
from tests.lab.workspace import ETCDCTL, IN_PLACE, MANIFEST, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.verdict import Verdict
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

LONGEST = 2.0
"""Seconds that a step may keep writes waiting, in the median of all steps: an election and a pause of its clients."""
MIXED = ("cluster.unfinished", "version.skew", "member.version", "container.image", "manifest.drift", "flags.unequal")
"""What verify warns of where members run different versions."""
NODES = ("node-1", "node-2", "node-3")


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    return Workspace(fresh_lab, tmp_path)


@pytest.fixture
def measurements(request: pytest.FixtureRequest, capsys: pytest.CaptureFixture[str]) -> Iterator[list[str]]:
    """Lines that are printed after the test, even if it has passed."""
    lines: list[str] = []
    yield lines
    with capsys.disabled():
        print("", *(f"  {request.node.name}: {line}" for line in lines), sep="\n")  # noqa: T201 - what was measured


def judge(verdict: Verdict, runs: list[Run], measurements: list[str]) -> None:
    """Hold that no acknowledged write is lost, and that steps kept writes waiting for a short time only."""
    assert verdict.ok, (verdict.judgement, verdict.violations)
    found = [gaps(run, verdict) for run in runs]
    for run, each in zip(runs, found, strict=True):
        times = ", ".join(f"{step} {seconds:.2f}" for step, seconds in each.items())
        measurements.append(f"to {'/'.join(sorted(versions(run)))}: longest gap in s (0.20 at least): {times}")
    every = [seconds for each in found for seconds in each.values()]
    measurements.append(f"median of {len(every)} steps {median(every):.2f} s, longest {max(every):.2f} s")
    assert median(every) < LONGEST, found


def upgrade_under_load(workspace: Workspace, interval: float, measurements: list[str], stops: Sequence[str]) -> None:
    """Upgrade from stop to stop under a write every `interval` seconds, and hold each stage to its order."""
    first, *stages = stops
    deploy(workspace, first)
    runs = []
    with writer(workspace, interval=interval) as writing:
        for stage in stages:
            led = leader(workspace)
            run = upgrade(workspace, stage)
            assert versions(run) == {str(parse_version(stage))}
            assert len(upgraded(run)) == len(workspace.lab.nodes)
            assert upgraded(run)[-1] == led, "the leader comes last"
            assert [step["host"] for step in run.steps("move-leader")] == [led]
            runs.append(run)
        writing.wait(5)
        verdict = writing.stop()
    judge(verdict, runs, measurements)
    actions = [step["action"] for step in runs[0].cluster["plan"]]
    assert actions.index("save-backup") < actions.index("upgrade-member")


@each_path()
def test_three_members_upgrade_through_every_release_under_load_and_lose_no_acknowledged_write(
    workspace: Workspace, measurements: list[str], path: list[str]
) -> None:
    upgrade_under_load(workspace, 0.01, measurements, path)
    last = path[-1]
    assert upgrade(workspace, last).cluster["outcome"] == "unchanged"
    assert workspace.verify("--set", f"etcd_version={last}").amiss == []


@each_downgrade()
def test_a_cluster_is_downgraded_under_load_and_can_be_upgraded_again(
    workspace: Workspace, measurements: list[str], former: str, later: str
) -> None:
    deploy(workspace, later)
    with writer(workspace) as writing:
        down = upgrade(workspace, former)
        assert (versions(down), len(upgraded(down))) == ({str(parse_version(former))}, 3)
        actions = [step["action"] for step in down.cluster["plan"]]
        assert actions.index("save-backup") < actions.index("enable-downgrade") < actions.index("rehearse-upgrade")
        assert workspace.verify("--set", f"etcd_version={former}").amiss == []
        assert upgrade(workspace, former).cluster["outcome"] == "unchanged"
        up = upgrade(workspace, later)
        assert versions(up) == {str(parse_version(later))}
        writing.wait(5)
        verdict = writing.stop()
    judge(verdict, [down, up], measurements)
    assert workspace.verify().amiss == []


def test_a_kubelet_that_takes_its_time_makes_no_gap_longer(workspace: Workspace, measurements: list[str]) -> None:
    former, later = way(workspace.lab)[-2:]
    deploy(workspace, former, **IN_PLACE)
    workspace.lab.set_delay("7-17")
    with writer(workspace) as writing:
        run = upgrade(workspace, later)
        writing.wait(10)
        verdict = writing.stop()
    assert min(step["seconds"] for step in run.steps("upgrade-member")) > 7
    judge(verdict, [run], measurements)


@each_upgrade(FIRST_STEP)
def test_in_mid_upgrade_a_second_operator_sees_the_holder_verify_warns_of_skew_and_leadership_may_move(
    workspace: Workspace, tmp_path: Path, measurements: list[str], former: str, later: str
) -> None:
    deploy(workspace, former)
    led = leader(workspace)
    second = Workspace(workspace.lab, tmp_path / "second")
    second.inventory(data={"etcd_version": later})
    shutil.copytree(tmp_path / "certs", second.directory / "certs")
    with writer(workspace) as writing:
        with Watched(workspace, "upgrade", "--to", later) as run:
            first = run.step("step-finished", "upgrade-member")["host"]
            with paused(run):
                before = second.containers()
                told = second.run("upgrade")
                seen = second.verify()
                assert second.containers() == before
                (other,) = set(NODES) - {led, first}
                hand_leadership(workspace, other)
            done = run.finish()
        writing.wait(10)
        verdict = writing.stop()
    assert done.code == 0, done.out
    assert upgraded(done) == [first, other, led]
    judge(verdict, [done], measurements)

    assert told.code == 3, told.out
    by = rf".*\S+@\S+ \(pid {run.process.pid}, upgrade\).*\d\d:\d\d:\d\d UTC.*wait"
    lines = [re.fullmatch(rf"(\S+): .*locked{by}.*", line) for line in told.cluster["refusals"]]
    assert [line and line[1] for line in lines] == list(NODES), told.out
    assert not any(step["status"] == "done" for step in told.cluster["plan"]), told.out
    assert second.run("upgrade").cluster["outcome"] == "unchanged"

    assert seen.findings("version.skew", "warning"), seen.out
    assert {(severity, code) for severity, code, _ in seen.amiss} <= {("warning", code) for code in MIXED}, seen.out
    assert not any("nornir-etcd deploy" in one["remedy"] for one in seen.findings("flags.unequal", "warning"))


def test_an_unfit_cluster_is_refused_with_the_reason_and_upgrades_once_repaired(workspace: Workspace) -> None:
    former, later = way(workspace.lab)[:2]
    deploy(workspace, former)
    before = workspace.containers()
    changed = workspace.deploy("--set", f"etcd_version={later}", code=3)
    for node, line in zip(NODES, changed.cluster["refusals"], strict=True):
        assert line == Mentions(
            f"{node}:", "etcd_version", later, f"has {parse_version(former)}", "nornir-etcd upgrade --to"
        )

    stop(workspace, "node-1")
    one = upgrade(workspace, later, code=3)
    assert one.cluster["outcome"] == "refused"
    assert Mentions("node-1:", "linearizable read") in one.cluster["refusals"]
    assert any(
        "(check cluster.quorum)" in line and "2 of 3 members healthy" in line for line in one.cluster["refusals"]
    ), one.out
    stop(workspace, "node-2")
    none = upgrade(workspace, later, code=3)
    refusals = [(refusal["code"], refusal["host"], refusal["remedy"]) for refusal in none.cluster["refused"]]
    assert ("quorum.none", "example", Mentions("healthy first")) in refusals, none.out

    assert workspace.containers() == {"node-1": "", "node-2": "", "node-3": before["node-3"]}
    assert not (workspace.directory / "backups/example").exists()
    for node in ("node-1", "node-2"):
        workspace.lab.run(node, f"mv /root/etcd.yaml {MANIFEST}")
    for node in ("node-1", "node-2"):
        workspace.await_restart(node, before[node])
    mended = upgrade(workspace, later, "--dry-run")
    assert mended.cluster["outcome"] == "planned"
    assert {step["host"] for step in mended.steps("upgrade-member")} == set(NODES)


@each_upgrade(LAST_STEP)
def test_an_inventory_with_the_former_version_takes_no_member_back(
    workspace: Workspace, former: str, later: str
) -> None:
    deploy(workspace, former)
    notes = upgrade(workspace, later).cluster["notes"]
    before = workspace.containers()
    remedy = f"set etcd_version to {later} in the inventory"
    advised = f"{remedy}, and run `nornir-etcd upgrade`"
    assert any(remedy in note for note in notes)
    for command in ("upgrade", "deploy"):
        refused = workspace.run(command)
        assert refused.code == 3, refused.out
        assert all(remedy in line for line in refused.cluster["refusals"])
    assert {one["remedy"] for one in workspace.run("verify").findings("member.version", "warning")} == {advised}
    workspace.inventory(data={"etcd_timeout": 5, "etcd_version": later})
    assert {workspace.run(command).cluster["outcome"] for command in ("upgrade", "deploy")} == {"unchanged"}
    assert workspace.containers() == before


def stop(workspace: Workspace, node: str) -> None:
    """Stop a member as an operator does: its manifest is moved out of the kubelet's folder."""
    workspace.lab.run(node, f"mv {MANIFEST} /root/etcd.yaml")
    workspace.await_stop(node)


@each_upgrade(FIRST_STEP)
def test_two_members_are_refused_and_a_single_one_needs_confirmation_and_leaves_a_backup_that_restores(
    workspace: Workspace, tmp_path: Path, former: str, later: str
) -> None:
    workspace.inventory(data={"etcd_version": former}, hosts={"node-1": None})
    workspace.deploy()
    two = upgrade(workspace, later, code=3)
    for node in ("node-2", "node-3"):
        assert Mentions(f"{node}:", "lost", "1 of 2", "quorum 2") in two.cluster["refusals"], two.out

    workspace.inventory(data={"etcd_version": former, "deploy_name": "single"}, hosts={"node-2": None, "node-3": None})
    workspace.deploy()
    workspace.lab.run("node-1", f"{ETCDCTL} put kept 'by the backup'")
    single = upgrade(workspace, later, code=3)
    (line,) = single.cluster["refusals"]
    assert line == Mentions("node-1:", "only member", "--accept-downtime", lines=1)
    assert not (tmp_path / "backups/single").exists()
    assert versions(upgrade(workspace, later, "--accept-downtime")) == {str(parse_version(later))}

    folder = tmp_path / "backups/single"
    store = FolderStore(tmp_path / "backups")
    (backup,) = list_complete_backups(store, "single")
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    assert {stat.S_IMODE(path.stat().st_mode) for path in folder.iterdir()} == {0o600}
    found = fetch(store, read_backup_manifest(store, backup), None, tmp_path / "unpacked", lambda _: None)
    with restore(found[DATABASE], programs(later, tmp_path), tmp_path / "restored") as cluster:
        cluster.wait_healthy()
        with client_of(cluster) as client:
            assert client.get("kept")[0] == b"by the backup"

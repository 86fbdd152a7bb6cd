"""The line of backups in a store: what is kept, what is shown, and what a restore chooses."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd import WholeInventory, deploy, restore, verify
from nornir_etcd.backups.archive import save_archive
from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_history, save_start_record
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.retention import RetentionPolicy, prune_backups
from nornir_etcd.engine import changes, reading
from nornir_etcd.engine.lineage import read_backup_times
from nornir_etcd.model.backup_manifest import BackedUpMember, BackupManifest, KeySample, LineageBreak, LineageRecord
from nornir_etcd.model.lineage import (
    EMPTY_DEPLOY_REASON,
    MIN_REVISION_BUMP,
    BackupHistory,
    CurrentData,
    current_data_of,
)
from nornir_etcd.plan.data.lineage import cluster_start_record
from nornir_etcd.plan.data.restoration import REVISION_BUMP, Restoration
from nornir_etcd.unknown import NOT_READ
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.backups.samples import database, manifest, sources
from tests.unit.builders import NOW, World, deployed
from tests.unit.cli.workspaces import CONFIG, HOSTS, LAST, backup
from tests.unit.commands import RESTORE, desired_by
from tests.unit.engine.hosts import nornir

if TYPE_CHECKING:
    from collections.abc import Generator
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_etcd.apply.stops import Stop
    from nornir_etcd.engine.situation import ClusterProgress

KEEP = RetentionPolicy(last=1, hourly=0, daily=0, weekly=0)
URL = "https://192.0.2.11:2380"
MEMBERS = (BackedUpMember(name="a", id="1", peer_urls=(URL,), client_urls=()),)
FIRST, SECOND, THIRD, FOURTH = (f"20260102T0{hour}0405Z" for hour in range(3, 7))
GAP = LineageBreak(after=SECOND, reason=EMPTY_DEPLOY_REASON)


def earlier(hours: int, revision: int, **facts: Any) -> BackupManifest:
    """Return the manifest of a release that did not record the line."""
    return manifest(hours, revision=revision, last_revision=revision, **{"members": MEMBERS, **facts})


def recorded(hours: int, revision: int, *breaks: LineageBreak, **facts: Any) -> BackupManifest:
    return earlier(hours, revision, line=LineageRecord(breaks=breaks, raft_index=1, sample=KeySample()), **facts)


def store_with(folder: Path, *manifests: BackupManifest) -> FolderStore:
    store = FolderStore(folder)
    for described in manifests:
        save_archive(store, described, sources(database(512)), ())
    return store


def running(cluster_id: str, revision: int) -> CurrentData:
    return CurrentData(cluster_id, frozenset({URL}), revision)


@pytest.mark.parametrize(
    ("later", "is_break"),
    [
        (earlier(1, 50), False),
        (earlier(1, 1), True),
        (earlier(1, 50 + REVISION_BUMP, cluster_id="cd"), False),
        (earlier(1, 90, cluster_id="cd"), True),
    ],
)
def test_backups_of_earlier_releases_are_judged_by_id_and_revision(later: BackupManifest, *, is_break: bool) -> None:
    assert bool(BackupHistory((earlier(0, 50), later)).breaks) == is_break
    assert MIN_REVISION_BUMP == REVISION_BUMP // 2


def test_only_a_recorded_restore_explains_another_id_and_only_once(tmp_path: Path) -> None:
    store = store_with(tmp_path, recorded(0, 50))
    restored = running("cd", REVISION_BUMP)
    history = read_backup_history(store, "east")
    (found,) = history.breaks_for(restored)
    assert found == LineageBreak(after=FIRST, reason=found.reason)
    assert found.reason == Mentions("cluster ID", "ab to cd")
    save_start_record(store, "east", history.start("cd", ()))
    store_with(tmp_path, recorded(1, 60))  # before the restore has stopped the cluster
    assert read_backup_history(store, "east").breaks_for(restored) == ()
    store_with(tmp_path, recorded(2, REVISION_BUMP + 9, cluster_id="cd"))
    assert [gap.after for gap in read_backup_history(store, "east").breaks_for(restored)] == [THIRD]


def test_another_cluster_of_the_same_name_is_no_break(tmp_path: Path) -> None:
    store = store_with(tmp_path, recorded(0, 50), recorded(1, 900, cluster_id="cd", members=()))
    assert read_backup_history(store, "east", [URL]).breaks_for(running("ab", 60)) == ()


@pytest.mark.costly
@pytest.mark.parametrize("new", [(earlier(2, 1), earlier(3, 99)), (recorded(2, 70, GAP), earlier(3, 99))])
def test_a_new_line_is_shown_and_leaves_the_last_of_the_former(new: tuple[BackupManifest, ...], tmp_path: Path) -> None:
    for name, content in {"config.yaml": CONFIG, "hosts.yaml": HOSTS, "groups.yaml": "etcd: {}\n"}.items():
        (tmp_path / name).write_text(content, encoding="utf-8")
    store = store_with(tmp_path / "backups", earlier(0, 40), earlier(1, 50), *new)
    for _ in range(2):
        for command in ("list", "check"):
            assert Mentions("east:", f"after {SECOND}", "not continue") in backup(tmp_path, command).out.splitlines()
        listed = json.loads(backup(tmp_path, "list", "--format", "json").out)
        assert (listed[0]["does_not_continue"], listed[-1]["does_not_continue"]) == ([], [SECOND])
        assert backup(tmp_path, "prune", *LAST).code == 0
        assert {SECOND, FOURTH} <= {kept.id for kept in list_complete_backups(store, "east")}
        assert FIRST not in {kept.id for kept in list_complete_backups(store, "east")}


def test_an_accepted_line_lets_the_former_one_expire(tmp_path: Path) -> None:
    store = store_with(tmp_path, recorded(1, 50), recorded(2, 1, GAP), recorded(3, 1))
    list(prune_backups(store, "east", KEEP))
    assert [kept.id for kept in list_complete_backups(store, "east")] == [FOURTH]


@pytest.mark.parametrize(("hours", "expected"), [(0, ()), (1, ()), (2, (GAP,))])
def test_a_restore_continues_the_line_of_its_backup(hours: int, expected: tuple[LineageBreak, ...]) -> None:
    world = deployed(deploy_name="east")
    history = BackupHistory((recorded(0, 40), recorded(1, 50), recorded(2, 1, GAP)))
    restoration = Restoration("backup", "backup-digest-1-chosen", 0, "", history.manifests[hours])
    desired = desired_by(RESTORE, world.cluster, {}, world.names, NOW).with_inputs(restoration)
    assert cluster_start_record(desired, world.state, history).breaks == expected


@pytest.mark.costly
def test_a_backup_of_a_former_cluster_is_not_recent_enough_for_a_change(tmp_path: Path) -> None:
    state = deployed(deploy_name="east", etcd_backup_store=str(tmp_path)).state
    present = current_data_of(state)
    assert present is not None
    own = recorded(0, 1, cluster_id=present.cluster_id)
    store = store_with(tmp_path, own)
    assert read_backup_times(state) == (own.created_at,)
    save_start_record(store, "east", read_backup_history(store, "east").start(present.cluster_id, [GAP]))
    assert read_backup_times(state) == ()


@pytest.fixture
def empty(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Nornir:
    """Hosts without anything on them. A run ends before it takes their locks."""

    def attempt(_: changes.ChangeRunner, prepared: ClusterProgress) -> Generator[Stop, None, ClusterProgress]:
        yield from ()
        return replace(prepared, notes=("carried out",)) if prepared.plan.steps else prepared

    world = World()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(reading, "observe", lambda *_, **__: world.observe())
    monkeypatch.setattr("nornir_etcd.engine.reading.observe_exposures", lambda *_, **__: {})
    for reader in ("restore.read_restore_target", "prerequisites.read_prerequisites"):
        monkeypatch.setattr(f"nornir_etcd.runbooks.commands.{reader}", lambda *_, **__: NOT_READ)
    monkeypatch.setattr(changes, "run_preflight", lambda _required, _desired, _observation, planned: (planned, []))
    monkeypatch.setattr(changes, "observe_registry", lambda _nr, _cluster, observation, _hosts: observation)
    monkeypatch.setattr(changes.ChangeRunner, "_attempt", attempt)
    nr = nornir()
    nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    return nr


def remedies(nr: Nornir) -> str:
    return "\n".join(finding.remedy for finding in verify(nr).clusters[0].findings if finding.severity == "critical")


@pytest.mark.costly
def test_without_backups_the_advice_is_deploy_and_it_asks_nothing(empty: Nornir) -> None:
    assert "`nornir-etcd deploy`" in remedies(empty)
    assert "carried out" in deploy(empty, ask=pytest.fail).clusters[0].notes


@pytest.mark.costly
def test_with_backups_the_advice_is_restore_and_deploy_asks(empty: Nornir, tmp_path: Path) -> None:
    store_with(tmp_path / "backups", earlier(0, 50, cluster="example"))
    assert "`nornir-etcd restore`" in remedies(empty)
    assert "nornir-etcd deploy" not in remedies(empty)
    for refused in (deploy(empty), deploy(empty, ask=lambda _: False)):
        (refusal,) = as_lines(refused.clusters[0].refusals)
        assert f"the newest is {FIRST}" in refusal
        assert "empty" in refusal.rpartition("pass ")[2]
    assert any("this starts an empty cluster" in note for note in deploy(empty, dry_run=True).clusters[0].notes)
    for confirmed in (deploy(empty, accept_empty=True), deploy(empty, ask=lambda _: True)):
        assert "carried out" in confirmed.clusters[0].notes


@pytest.mark.costly
def test_for_a_cluster_of_another_tool_the_message_names_what_a_restore_needs(empty: Nornir, tmp_path: Path) -> None:
    store_with(tmp_path / "backups", earlier(0, 50, cluster="example"))
    empty.inventory.groups["etcd"].data["etcd_preset"] = "kubeadm"
    (finding,) = (finding for finding in verify(empty).clusters[0].findings if finding.code == "cluster.quorum")
    assert "set etcd_preset to cfssl" in finding.remedy
    assert "then run `nornir-etcd restore`" in finding.remedy


@pytest.mark.costly
def test_a_store_that_cannot_be_read_may_have_backups(empty: Nornir, tmp_path: Path) -> None:
    (tmp_path / "backups").symlink_to("backups")
    assert "repair the store of its backups" in remedies(empty)
    assert as_lines(deploy(empty).clusters[0].refusals)[0] == Mentions("unknown", "backups")


@pytest.mark.costly
def test_restore_shows_both_lines_and_chooses_neither(empty: Nornir, tmp_path: Path) -> None:
    store_with(tmp_path / "backups", earlier(1, 50, cluster="example"), earlier(2, 1, cluster="example", keys=0))
    (cluster,) = restore(empty, dry_run=True).clusters
    assert (cluster.outcome, cluster.plan) == ("refused", [])
    assert [(SECOND in line, THIRD in line, "0 keys" in line) for line in as_lines(cluster.refusals)[1:]] == [
        (True, False, False),
        (False, True, True),
    ]
    (cluster,) = restore(empty, dry_run=True, backup=SECOND).clusters
    assert not any("none is chosen" in refusal for refusal in as_lines(cluster.refusals))
    assert cluster.restored_backup == SECOND

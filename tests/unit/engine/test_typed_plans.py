"""Dry runs with what users have and type: packed snapshots, the word newest, a bare version. Hosts are in memory."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd import WholeInventory, deploy, restore, upgrade
from nornir_etcd.backups.archive import save_archive
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.exceptions import InventoryError
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.backups import samples
from tests.unit.backups.snapshots import SNAPSHOT, WHOLE
from tests.unit.engine.hosts import (
    _hosts,  # noqa: F401 - a fixture
    nornir,
    set_platform,
)

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_etcd.model.backup_manifest import BackupManifest
    from nornir_etcd.report.model import ClusterReport, Report


def planned(runbook: Callable[..., Report] = restore, **arguments: Any) -> ClusterReport:
    nr = nornir()
    nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    return runbook(nr, dry_run=True, **arguments).clusters[0]


def restores(report: ClusterReport, name: str) -> bool:
    assert not report.refusals
    return any(name in step.reason for step in report.plan)


def stored(folder: Path, hours: int) -> BackupManifest:
    manifest = samples.manifest(hours, cluster="example")
    return save_archive(FolderStore(folder / "backups"), manifest, samples.sources(SNAPSHOT), ())


@pytest.mark.costly
@pytest.mark.parametrize("kind", ["gzip", "zip"])
def test_a_packed_snapshot_is_planned(tmp_path: Path, kind: str) -> None:
    (tmp_path / "packed").write_bytes(WHOLE[kind])
    assert restores(planned(file="packed"), "snapshot packed")


@pytest.mark.costly
def test_our_own_archive_is_planned_as_a_file(tmp_path: Path) -> None:
    archive = stored(tmp_path, 0).path_in("backups")
    assert restores(planned(file=archive), f"etcd.db in snapshot {archive}")


@pytest.mark.costly
def test_newest_is_the_last_backup_and_an_oversized_manifest_does_not_hide_it(tmp_path: Path) -> None:
    first, last = (stored(tmp_path, hours).backup for hours in (0, 1))
    with (tmp_path / "backups" / first.manifest).open("wb") as file:
        file.truncate(2**30)
    assert restores(planned(backup="newest"), f"backup {last.id}")


def test_hosts_of_the_other_byte_order_are_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    set_platform(monkeypatch, "linux/amd64")
    (tmp_path / "packed").write_bytes(WHOLE["gzip"])
    report = planned(file="packed")
    assert not report.plan
    assert as_lines(report.refusals)[0] == Mentions("big-endian", "s390x")


@pytest.mark.costly
def test_the_plan_of_an_upgrade_shows_the_tag_in_the_form_of_the_running_one() -> None:
    report = planned(upgrade, to="3.5.30")
    assert not report.refusals
    assert any("etcd:3.5.30-0" in step.reason for step in report.plan)


def test_a_retention_that_etcd_rejects_is_refused_before_the_run() -> None:
    with pytest.raises(InventoryError, match="write 24h"):
        planned(deploy, overrides={"etcd_extra_args": "{auto-compaction-retention: 1d}"})

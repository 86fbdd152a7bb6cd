"""Reports and backups have the quota of a real etcd, even if only its endpoint is known."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd import backup, verify
from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_manifest
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.cli.endpoints import nornir_for
from nornir_etcd.etcd.numbers import quota_in
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.releases import RELEASES, programs, version_of

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize(("value", "quota"), [("8589934592", 2**33), ("0", 2**31), ("-1", -1), ("0100000000", 2**24)])
def test_the_quota_is_that_of_the_member(
    release: str, value: str, quota: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ETCD_BINARY", str(programs(release, tmp_path) / "etcd"))
    with EtcdCluster(tmp_path / "etcd", flags=[f"--quota-backend-bytes={value}"]) as cluster:
        cluster.wait_healthy()
        files = cluster.client_files
        nr = nornir_for([cluster.nodes[0].client_url], cacert=cluster.ca.path, cert=files.cert, key=files.key)
        (verified,) = verify(nr, ssh=False, overrides={"etcd_metrics_window": 0}).members
        (saved,) = backup(nr, overrides={"etcd_backup_store": str(tmp_path / "store")}).members
    assert verified.version == str(version_of(release))
    assert verified.db_quota == (quota if quota > 0 else None)
    assert saved.db_quota in {None, verified.db_quota}
    store = FolderStore(tmp_path / "store")
    (stored,) = list_complete_backups(store, "endpoints")
    assert read_backup_manifest(store, stored).quota == quota
    assert quota_in({"quota-backend-bytes": value}) == quota

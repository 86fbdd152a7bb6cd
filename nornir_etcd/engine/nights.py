"""Keeps the record of each cluster's last `nightly` run, in the workspace and beside the backups.

The workspace has it even if the store has failed, which is when it matters most. The store has it for workers and for
other copies of the workspace.
"""

from collections.abc import Iterator
from contextlib import suppress

from nornir.core import Nornir

from nornir_etcd.backups.catalogue import night_path, read_record, save_record
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.night import NightRecord
from nornir_etcd.workspace import workspace_folder

FOLDER = ".nightly"
"""The folder in the workspace. Git ignores it, because it is about the timers of one machine."""


def _workspace_store(nr: Nornir) -> Store:
    return FolderStore(workspace_folder(nr.inventory.defaults.data) / FOLDER)


def read_night(nr: Nornir, cluster: Cluster) -> NightRecord | None:
    """Return the record in the workspace; None if there is none, or it cannot be read."""
    with suppress(BackupError):
        return read_record(_workspace_store(nr), night_path(cluster.name), NightRecord)
    return None


def save_night(nr: Nornir, cluster: Cluster, record: NightRecord) -> Iterator[str]:
    """Save the record in both places. Yield a note if neither takes it."""
    path = night_path(cluster.name)
    is_saved = False
    with suppress(BackupError):
        save_record(backup_store(cluster.members[0].settings), path, record)
        is_saved = True
    try:
        save_record(_workspace_store(nr), path, record)
    except BackupError as error:
        if not is_saved:
            yield f"{cluster.name}: this run was not recorded, so it may go unnoticed if backups stop: {error}"

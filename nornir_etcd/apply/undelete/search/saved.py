"""Opens backups and snapshot files as sources for the search. Each is unpacked only when it is needed."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from nornir_etcd.apply.undelete.search.source import ObjectSource
from nornir_etcd.backups.catalogue import named_backup, read_backup_manifest, read_saved_order
from nornir_etcd.backups.encryption import identities_in
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.backups.snapshot import file_status, open_snapshot, unpack_snapshot
from nornir_etcd.backups.store import backup_store
from nornir_etcd.backups.stored_values import StoredValues
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.backup_manifest import Backup
from nornir_etcd.settings import Settings
from nornir_etcd.util.escape import escape_controls

ProgressStarter = Callable[[int], Callable[[int], None]]
"""A function that starts a progress report. It takes a file's size, and returns a callback for the bytes read."""


def chosen_backups(settings: Settings, cluster: str, name: str = "") -> tuple[Backup, ...]:
    """Return the backups of a cluster, the newest first; with an ID or `newest`, only that one.

    Raises:
        BackupError: there is no such backup, or the store does not work.
    """
    store = backup_store(settings)
    saved = read_saved_order(store, cluster)
    if not name:
        return saved[::-1]
    if backup := named_backup(saved, name):
        return (backup,)
    remedy = f"the newest is {saved[-1].id}" if saved else "save one with `nornir-etcd backup create`"
    raise BackupError(f"{store.place} has no backup {name} of {cluster}", remedy=remedy)


@contextmanager
def open_saved_source(
    settings: Settings, saved: Backup | Path, prefix: bytes, begin: ProgressStarter
) -> Iterator[ObjectSource]:
    """Unpack and verify a backup from the store or a snapshot file, and yield it as a source to search.

    Raises:
        BackupError: it is damaged or of another kind, or cannot be read.
    """
    identity = Path(settings.etcd_backup_identity) if settings.etcd_backup_identity else None
    with ExitStack() as stack:
        if isinstance(saved, Path):
            name = escape_controls(f"file {saved}")
            report_progress = begin(file_status(saved).st_size)
            snapshot = stack.enter_context(
                open_snapshot(saved, name, partial(identities_in, identity, ()), report_progress)
            )
        else:
            name = f"backup {saved.id}"
            store = backup_store(settings)
            manifest = read_backup_manifest(store, saved)
            archive = stack.enter_context(store.reading(saved.archive(encrypted=bool(manifest.recipients))))
            identities = partial(identities_in, identity, manifest.recipients)
            report_progress = begin(manifest.archive.size if manifest.archive else 0)
            snapshot = stack.enter_context(unpack_snapshot(archive, name, identities, report_progress))
        with file_errors(snapshot.path):
            values = stack.enter_context(StoredValues(snapshot, begin(snapshot.size)))
        yield ObjectSource(name, values, prefix)

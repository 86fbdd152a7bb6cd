"""Backups and snapshots as sources of objects. Each is only unpacked when it is asked for."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from nornir_etcd.backups.catalogue import backup_manifest_of, backups, named_backup
from nornir_etcd.backups.encryption import identities_in
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.backups.manifest import Backup
from nornir_etcd.backups.snapshot import file_status, open_snapshot, unpack_snapshot
from nornir_etcd.backups.store import backup_store
from nornir_etcd.backups.stored_values import StoredValues
from nornir_etcd.exceptions import BackupError
from nornir_etcd.objects.source import Version
from nornir_etcd.settings import Settings
from nornir_etcd.texts.harmless import harmless

Teller = Callable[[int], Callable[[int], None]]
"""Takes the bytes of a file, and returns the function to call with those that have been read."""


class Saved:
    """A `Source`: a database in a file, with the history that it had then."""

    is_remote = False

    def __init__(self, name: str, values: StoredValues) -> None:
        self.name = name
        self.revision = values.revision
        self._values = values

    def last_alive(self, key: bytes, until: int) -> int:
        """See `Source`."""
        last = until
        for revision, _, value in self._values.versions(key):
            if revision <= last and value is not None:
                return last if last >= self._values.compact_revision else 0
            last = min(last, revision - 1)
        return 0

    def version(self, key: bytes, revision: int) -> Version | None:
        """See `Source`."""
        for modified, created, value in self._values.versions(key) if revision >= self._values.compact_revision else ():
            if modified <= revision:
                return None if value is None else Version(created, modified, value)
        return None

    def keys(self, prefix: bytes, revision: int) -> Iterator[bytes]:
        """See `Source`."""
        return (key for key, _, has_lease in self._values.names(prefix, revision) if not has_lease)

    def former_keys(self, prefix: bytes) -> Iterator[bytes]:
        """See `Source`."""
        return self._values.deleted_names(prefix)


def chosen_backups(settings: Settings, cluster: str, name: str = "") -> tuple[Backup, ...]:
    """Return the backups of a cluster, the newest first; with an ID or `newest`, only that one.

    Raises:
        BackupError: there is no such backup, or the store does not work.
    """
    store = backup_store(settings)
    saved = backups(store, cluster)
    if not name:
        return saved[::-1]
    if backup := named_backup(saved, name):
        return (backup,)
    remedy = f"the newest is {saved[-1].id}" if saved else "save one with `nornir-etcd backup create`"
    raise BackupError(f"{store.place} has no backup {name} of {cluster}", remedy=remedy)


@contextmanager
def opened_source(settings: Settings, saved: Backup | Path, begin: Teller) -> Iterator[Saved]:
    """Yield a backup of the store, or a file, once it is verified.

    Raises:
        BackupError: it is damaged or of another kind, or cannot be read.
    """
    identity = Path(settings.etcd_backup_identity) if settings.etcd_backup_identity else None
    with ExitStack() as opened:
        if isinstance(saved, Path):
            name = harmless(f"file {saved}")
            tell = begin(file_status(saved).st_size)
            snapshot = opened.enter_context(open_snapshot(saved, name, partial(identities_in, identity, ()), tell))
        else:
            name = f"backup {saved.id}"
            store = backup_store(settings)
            manifest = backup_manifest_of(store, saved)
            archive = opened.enter_context(store.reading(saved.archive(encrypted=bool(manifest.recipients))))
            identities = partial(identities_in, identity, manifest.recipients)
            tell = begin(manifest.archive.size if manifest.archive else 0)
            snapshot = opened.enter_context(unpack_snapshot(archive, name, identities, tell))
        with file_errors(snapshot.path):
            values = opened.enter_context(StoredValues(snapshot, begin(snapshot.size)))
        yield Saved(name, values)

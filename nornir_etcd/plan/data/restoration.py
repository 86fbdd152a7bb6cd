"""The data that a restore or a recovery gives a cluster."""

from typing import NamedTuple

from nornir_etcd.model.backup_manifest import BackupManifest

BUMP = 1_000_000_000
"""How far the revision of a restored cluster is raised at least, so that it is above all that clients have seen.

Enough for a backup that is a week old, at 1500 writes a second."""


class Restoration(NamedTuple):
    """The data to restore.

    Attributes:
        name: a short description, such as `backup 20260102T030405Z`.
        token: of the restored cluster. It is unique for each restore, so that no former member joins it. It also says
            how often the revision is raised by `BUMP`, because all members must have the same one.
        size: of the database in bytes.
        sha256: of the snapshot.
        manifest: of the backup; None for a snapshot without one.
        file: the snapshot on the controller; empty if it is in a backup.
        newest: highest revision in the cluster's backups. The cluster may have continued from an earlier restore.
        checksum: whether the file ends with its SHA-256. The database of a data directory does not.
        key_warnings: the keys of its encrypted values that API servers lack, or may lack.
        uncounted: why it is not known which keys its values need; empty if that is known.
    """

    name: str
    token: str
    size: int
    sha256: str
    manifest: BackupManifest | None = None
    file: str = ""
    newest: int = 0
    checksum: bool = True
    key_warnings: tuple[str, ...] = ()
    uncounted: str = ""

    @property
    def bump(self) -> int:
        """By how much the revision is raised."""
        return int(self.token.split("-")[2]) * BUMP

"""The data that a restore or a recovery gives a cluster."""

from collections.abc import Mapping
from typing import NamedTuple

from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.lineage import BackupHistory
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.data.key_additions import KeyAdditions
from nornir_etcd.unknown import Maybe

REVISION_BUMP = 1_000_000_000
"""The minimum by which a restore raises the revision, so that it exceeds every revision that clients have seen.

This is enough for a backup that is a week old, at 1500 writes a second.
"""


class RestoreTarget(NamedTuple):
    """A host that is to get the snapshot.

    Attributes:
        platform: its platform, such as linux/amd64.
        has_zstd: whether it can decompress zstd.
        upload_folder: the folder to which the snapshot is sent.
        free: the free bytes in that folder.
        uploaded: the bytes of the snapshot that an interrupted restore has left there.
        abandoned: the bytes that earlier restores have unpacked in the data directory and never used. They are removed.
        is_on_data_disk: whether that folder is on the file system of the data directory.
    """

    platform: str
    has_zstd: bool
    upload_folder: str
    free: int
    uploaded: int
    abandoned: int
    is_on_data_disk: bool


class Restoration(NamedTuple):
    """The data to restore.

    Attributes:
        name: a short description, such as `backup 20260102T030405Z`.
        token: the token of the restored cluster. It is unique for each restore, so that no previous member joins. It
            also records the multiple of `REVISION_BUMP` to add, because all members must get the same revision.
        size: the size of the database in bytes.
        sha256: the digest of the snapshot; empty if the data is only on the hosts.
        manifest: the backup's manifest; None for a plain snapshot.
        compressed_size: about how many bytes the database has with zstd.
        newest: the highest revision in the cluster's backups. The cluster may have continued from an earlier restore.
        checksum: whether the file ends with its SHA-256. The database of a data directory does not.
        cas: the certificates of the CAs that the controller gets from a backup, with keys. The signing one is first.
        cas_from: the name of that backup, which need not be the one with the data.
        new_ca: why the cluster would get another CA than its clients trust, with the steps that avoid it.
        key_additions: the keys of the backup that API servers get, by host.
        key_refusals: why the files for these keys cannot be written.
        kubeadm_key_file: the EncryptionConfiguration that a restore has given all API servers of kubeadm, or will give
            them; empty if they have none, or their own.
        losses: what would certainly be missing or unusable after the restore, with any steps that avoid it.
        key_warnings: warnings about keys that the data needs and that API servers may lack.
        uncounted: why it is unknown which encryption keys the data needs; empty if that is known.
        history: the cluster's backups and starts, which relate its data to this backup; unknown if they cannot.
        targets: the hosts that could be read, by name.
        controller_refusal: why the controller cannot unpack the backup; None if it has the space.
    """

    name: str
    token: str
    size: int
    sha256: str
    manifest: BackupManifest | None = None
    compressed_size: int = 0
    newest: int = 0
    checksum: bool = True
    cas: tuple[bytes, ...] = ()
    cas_from: str = "the backup"
    new_ca: Fault | None = None
    key_additions: Mapping[str, KeyAdditions] = {}
    key_refusals: tuple[Refusal, ...] = ()
    kubeadm_key_file: str = ""
    losses: tuple[Fault, ...] = ()
    key_warnings: tuple[str, ...] = ()
    uncounted: str = ""
    history: Maybe[BackupHistory] = BackupHistory()
    targets: Mapping[str, RestoreTarget] = {}
    controller_refusal: Refusal | None = None

    @property
    def bump(self) -> int:
        """The amount by which the restore raises the revision."""
        return int(self.token.split("-")[2]) * REVISION_BUMP

"""Derives the revision, the hash and the lineage of a backup from its snapshot.

The member is not asked for them, because it would serve no write while it hashes or counts its keys.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from nornir_etcd.apply.data.agreement import agreement_of
from nornir_etcd.apply.data.database import DatabaseStream
from nornir_etcd.apply.data.lineage import KUBE_SYSTEM, find_lineage_breaks, key_sample_of
from nornir_etcd.etcd.answers import DamagedDatabase
from nornir_etcd.etcd.digest import DigestBuilder
from nornir_etcd.exceptions import BackupError, argument
from nornir_etcd.model.backup_manifest import BackupManifest, LineageBreak, LineageRecord
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.lineage import BackupHistory
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.observe.snapshots import Digests
from nornir_etcd.unknown import Maybe, Unknown


@dataclass
class SnapshotFacts:
    """Reads along while a snapshot is stored, and then completes its manifest.

    Attributes:
        host: the host whose member sends the snapshot.
        history: the earlier backups, read before the snapshot began.
        compared: the other members' snapshots, with which this one is compared.
        breaks: the breaks in the lineage before this backup; set by `describe`.
        has_kubernetes: whether the snapshot has the data of Kubernetes; set by `describe`.
    """

    cluster: Cluster
    host: str
    database: DatabaseStream
    history: Maybe[BackupHistory]
    observation: ClusterObservation
    accept_new_line: bool
    compared: Digests | None = None
    breaks: tuple[LineageBreak, ...] = ()
    has_kubernetes: bool = False
    _builder: DigestBuilder = field(default_factory=lambda: DigestBuilder(KUBE_SYSTEM))

    def chunks(self) -> Iterator[bytes]:
        """Yield the snapshot. Raise BackupError if it is not a database."""
        for chunk in self.database.chunks:
            with self._converting_errors():
                self._builder.update(chunk)
            yield chunk

    def describe(self, manifest: BackupManifest) -> BackupManifest:
        """Return the manifest with the revision, the hash and the lineage of the whole snapshot.

        Raises:
            BackupError: the snapshot is damaged, or has other data than the majority.
        """
        with self._converting_errors():
            digest = self._builder.finish()
        hashed = digest.hash_kv(digest.revision, digest.compact_revision)
        facts: dict[str, object] = {
            "revision": digest.revision,
            "last_revision": digest.revision,
            "compact_revision": hashed.compact_revision,
            "keys": digest.count_keys(digest.revision),
            "hash_kv": hashed.hash,
            **agreement_of(self.cluster, self.observation, self.host, digest, self.compared)._asdict(),
        }
        sample = key_sample_of(digest)
        self.has_kubernetes = sample.namespace is not None
        if not isinstance(self.history, Unknown):
            self.breaks = find_lineage_breaks(self.history, self.cluster, self.database, digest, self.observation)
        # If the history is unreadable, no lineage is recorded. It is then evaluated when the store is read.
        if self.accept_new_line or not isinstance(self.history, Unknown):
            still_open = () if self.accept_new_line else self.breaks
            facts["line"] = LineageRecord(breaks=still_open, raft_index=self.database.status.raft_index, sample=sample)
        return manifest.model_copy(update=facts)

    @contextmanager
    def _converting_errors(self) -> Iterator[None]:
        try:
            yield
        except ValueError as error:
            if self.compared is not None:
                self.compared.by_host[self.host] = DamagedDatabase(f"its snapshot is {error}")
                self.compared.rejected.add(self.host)
            remedy = f"check its disk, and save the backup from another member with {argument('hosts')}"
            raise BackupError("its snapshot", host=self.host, found=str(error), remedy=remedy) from error

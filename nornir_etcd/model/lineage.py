"""The lineage of a cluster's backups: does the cluster's data descend from its previous backup?

If a cluster is wiped or reset by accident, it is healthy, and its backups still succeed. But the newest backup no
longer has the data that matters. Such a point is a *break*, and it begins a new lineage.

Cluster IDs alone do not reveal a break. A cluster that is rebuilt on the same hosts has the same ID, and a cluster that
nornir-etcd has restored has a new one. So each backup records how to recognise its data (`LineageRecord`), and each
command that starts a cluster leaves a `ClusterStartRecord` in the store. Nothing is written to etcd.

The invariant: each backup inherits the open breaks of the previous backup, so the newest backup knows them all. A break
stays open until an operator accepts it, or restores a backup from before it.

For example, the backup of 2 January has revision 9000, and a day later the cluster is at revision 12. A revision never
goes back, so the backups from then on form a second lineage:

>>> from nornir_etcd.model.backup_manifest import LineageBreak
>>> from nornir_etcd.model.lineage import split_into_lineages
>>> gap = LineageBreak(after="20260102T030000Z", reason="the revision went back from 9000 to 12")
>>> split_into_lineages(["20260101T030000Z", "20260102T030000Z", "20260103T030000Z"], [gap])
[['20260101T030000Z', '20260102T030000Z'], ['20260103T030000Z']]

`break_reason` has the rules that detect a break, and `BackupHistory.breaks_for` applies them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

from pydantic import BaseModel, ConfigDict

from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature, version_or_none
from nornir_etcd.model.backup_manifest import (
    Backup,
    BackupManifest,
    KeySample,
    LineageBreak,
    RestoreTestFailure,
    RestoreTestResult,
    Taint,
)
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.night import NightRecord
from nornir_etcd.unknown import Maybe

if TYPE_CHECKING:
    from nornir_etcd.model.state import ClusterState

MIN_REVISION_BUMP = 500_000_000
"""The minimum by which a restore or recovery raises the revision above the newest backup: half of its usual bump."""
EMPTY_DEPLOY_REASON = "an empty cluster was deployed"
"""The reason that is recorded for the break when `deploy` starts an empty cluster in place of a backed-up one."""
_MIN_DROPPED_MEMBERS = 2
"""The number of vanished members that suggests --force-new-cluster. Replacing one of two members also leaves one."""


class ClusterStartRecord(BaseModel):
    """A note in the backup store that nornir-etcd has started a cluster with other data than the newest backup.

    The note is stored before the cluster starts, and only matters once a cluster with this ID runs.
    """

    model_config = ConfigDict(extra="ignore", frozen=True)

    cluster_id: str  # the ID of the new cluster, hexadecimal
    after: str  # the ID of the newest backup at that time
    former_id: str  # the ID of that backup's cluster, which may be backed up again until it is stopped
    breaks: tuple[LineageBreak, ...] = ()  # the breaks that are open for the new cluster
    restored: str = ""  # the path in the store of the restored backup's manifest; empty for other data
    bump: int = 0  # the amount by which the restore of that backup has raised the revision

    def follows(self, previous: BackupManifest) -> bool:
        """Whether this start comes after `previous`, the newest backup, so that the new cluster has no backup yet."""
        return previous.backup.id <= self.after or previous.cluster_id == self.former_id != self.cluster_id


class CurrentData(NamedTuple):
    """The facts about a cluster's current data that are compared with its previous backup. None is not compared.

    Attributes:
        cluster_id: the cluster's ID, hexadecimal.
        peer_urls: the peer URLs of its members.
        revision: its newest revision.
        raft_index: the index of its newest committed entry.
        is_recorded: whether a restore of the cluster would have left a `ClusterStartRecord` beside these backups.
        has_other_data: whether the cluster's keys contradict the previous backup.
        dropped: the inventory's peer URLs that the only remaining member does not list, unless their members were
            removed in the regular way.
    """

    cluster_id: str
    peer_urls: frozenset[str]
    revision: int | None = None
    raft_index: int | None = None
    is_recorded: bool = True
    has_other_data: bool = False
    dropped: frozenset[str] = frozenset()


def current_data_of(state: ClusterState) -> CurrentData | None:
    """Return the facts about an observed cluster that are compared with its backups; None without a quorum."""
    statuses = [member.status for member in state.on(state.healthy) if member.status]
    if state.member_list is None or not statuses:
        return None
    return CurrentData(
        hexadecimal(state.cluster_id),
        frozenset(url for info in state.listed for url in info.peer_urls),
        max(status.revision for status in statuses),
        max(status.raft_index for status in statuses),
    )


class BackupHistory(NamedTuple):
    """The newest backups of a cluster, back to a backup that has recorded its lineage.

    Attributes:
        manifests: the manifests of these backups, oldest first.
        starts: the start records in the store, by the ID of the new cluster.
    """

    manifests: tuple[BackupManifest, ...] = ()
    starts: Mapping[str, ClusterStartRecord] = {}

    def previous(self, present: CurrentData) -> BackupManifest | None:
        """Return the backup from which a cluster's data should descend; None if there are no backups.

        Clusters with the same name may share a store, so a backup with the same ID or a common peer URL is preferred.
        """
        identifiers = {present.cluster_id, *present.peer_urls}
        matching = [manifest for manifest in self.manifests if manifest.identifiers & identifiers]
        return next(reversed(matching or self.manifests), None)

    @property
    def breaks(self) -> tuple[LineageBreak, ...]:
        """The breaks in the lineage that are still open, oldest first."""
        return self.breaks_of(self.manifests[-1]) if self.manifests else ()

    def breaks_of(self, manifest: BackupManifest) -> tuple[LineageBreak, ...]:
        """Return the breaks that were open when a backup was saved.

        Earlier releases of nornir-etcd did not record them, so for their backups they are derived from older backups.
        """
        breaks: dict[str, tuple[LineageBreak, ...]] = {}
        for position, later in enumerate(self.manifests[: self.manifests.index(manifest) + 1]):
            if later.line is not None:
                breaks[later.backup.id] = later.line.breaks
                continue
            present = CurrentData(later.cluster_id, later.peer_urls, later.last_revision, is_recorded=False)
            previous = BackupHistory(self.manifests[:position]).previous(present)
            breaks[later.backup.id] = (
                self._breaks_after(previous, breaks[previous.backup.id], present) if previous else ()
            )
        return breaks[manifest.backup.id]

    @property
    def evidence(self) -> tuple[BackupManifest, ...]:
        """The backups that are needed to derive the open breaks; empty if the newest backup has recorded them."""
        recorded = [manifest for manifest in self.manifests if manifest.line is not None][-1:]
        if not self.manifests or self.manifests[-1] in recorded:
            return ()
        lineages = split_into_lineages((manifest.backup.id for manifest in self.manifests), self.breaks)
        first_ids = {lineage[0] for lineage in lineages[1:]}
        return (*recorded, *(manifest for manifest in self.manifests if manifest.backup.id in first_ids))

    def breaks_for(self, present: CurrentData) -> tuple[LineageBreak, ...]:
        """Return the open breaks that a backup of this cluster would record if it were saved now."""
        previous = self.previous(present)
        return self._breaks_after(previous, self.breaks_of(previous), present) if previous else ()

    def is_backed_up(self, present: CurrentData) -> bool:
        """Whether the newest backup is of this very cluster, and not of a cluster that it has replaced."""
        newest = self.manifests[-1]
        is_same = newest.cluster_id == present.cluster_id and self._pending_start(newest, present) is None
        return is_same and not break_reason(newest, present)

    def _pending_start(self, previous: BackupManifest, present: CurrentData) -> ClusterStartRecord | None:
        start = self.starts.get(present.cluster_id)
        return start if start and start.follows(previous) else None

    def _breaks_after(
        self, previous: BackupManifest, breaks: tuple[LineageBreak, ...], present: CurrentData
    ) -> tuple[LineageBreak, ...]:
        """Return a cluster's open breaks: those in its start record, or else the previous backup's plus any new one."""
        if start := self._pending_start(previous, present):
            return start.breaks
        reason = break_reason(previous, present)
        return (*breaks, LineageBreak(after=previous.backup.id, reason=reason)) if reason else breaks

    def start(self, cluster_id: str, breaks: Iterable[LineageBreak]) -> ClusterStartRecord:
        """Return the start record for a cluster that is about to start. The history must have a backup."""
        newest = self.manifests[-1]
        return ClusterStartRecord(
            cluster_id=cluster_id, after=newest.backup.id, former_id=newest.cluster_id, breaks=tuple(breaks)
        )


class NewestBackups(NamedTuple):
    """A summary of the newest backups of a cluster.

    Attributes:
        begun: when the newest backup was begun; None if there is no backup.
        proof: the test restore of the newest backup that has passed one; None if no backup has.
        path: the path or URL of the newest backup's archive; empty if its manifest cannot be read.
        size: the size of that archive in bytes.
        history: the manifests and start records from which the lineage follows.
        failed: the newest backup that could not be restored, with the record of that, unless a newer one has passed.
        in_future: the backups that are dated in the future. They only count as the newest if there are no others.
        night: the store's record of the last run of `nightly`.
        lacks: what the newest backup lacks, as in its manifest.
        taint: the mark of the newest backup, if it may have wrong data.
        with_keys: the newest sound backups that have the key of a CA; None if they were not looked for.
    """

    begun: datetime | None = None
    proof: RestoreTestResult | None = None
    path: str = ""
    size: int | None = None
    history: BackupHistory = BackupHistory()
    failed: tuple[Backup, RestoreTestFailure] | None = None
    in_future: tuple[Backup, ...] = ()
    night: NightRecord | None = None
    lacks: tuple[str, ...] = ()
    taint: Taint | None = None
    with_keys: Maybe[tuple[BackupManifest, ...]] | None = None


def break_reason(previous: BackupManifest, present: CurrentData) -> str:
    """Return the evidence that a cluster's data does not descend from the backup `previous`; empty if there is none."""
    if present.revision is not None and present.revision < previous.revision:
        return f"the revision went back from {previous.revision} to {present.revision}"
    if present.cluster_id != previous.cluster_id:
        changed = f"the cluster ID changed from {previous.cluster_id} to {present.cluster_id}"
        return "" if _may_be_restored(previous, present) else changed
    if previous.line and present.raft_index is not None and present.raft_index < previous.line.raft_index:
        return f"the raft index went back from {previous.line.raft_index} to {present.raft_index}"
    if present.has_other_data:
        return f"the cluster had other keys at revision {previous.revision}"
    if len(present.dropped & previous.peer_urls) >= _MIN_DROPPED_MEMBERS:
        return "all members but one were dropped, as --force-new-cluster does"
    return ""


def _may_be_restored(previous: BackupManifest, present: CurrentData) -> bool:
    """Whether a restore without a start record, as earlier releases made them, can explain a changed cluster ID."""
    if previous.line is not None and present.is_recorded:
        return False
    # The cluster has no newer data than the backup.
    if present.revision is None or present.revision <= previous.last_revision:
        return True
    version = version_or_none(previous.etcd_version)
    is_raised = present.revision >= previous.last_revision + MIN_REVISION_BUMP
    return is_raised or version is None or not has_feature(version, BUMP_REVISION)


def samples_contradict(backed_up: KeySample, revision: int, present: KeySample) -> bool:
    """Whether two key samples show that a cluster's data does not descend from a backup.

    A key that was created by the backup's revision must be in the backup. If the key was also last written by then, it
    must be unchanged. Unlike a hash, this comparison still works after a compaction.

    Args:
        backed_up: the backup's sample.
        revision: the backup's revision.
        present: the cluster's sample, taken at a later revision.
    """
    marks = {mark.name: mark for mark in backed_up.marks}
    for mark in present.marks:
        before = marks.get(mark.name)
        if before and mark.created <= revision and mark.created != before.created:
            return True
        if before and mark.modified <= revision and mark != before:
            return True
    # The backup's sample has no gaps. So an old key that sorts before any key of that sample must be in the sample too.
    is_covered = backed_up.is_complete
    first = {mark.name for mark in backed_up.first}
    for mark in reversed(present.first):
        is_covered = is_covered or mark.name in first
        if is_covered and mark.created <= revision and mark.name not in first:
            return True
    return False


def split_into_lineages(ids: Iterable[str], breaks: Collection[LineageBreak]) -> list[list[str]]:
    """Split backup IDs into lineages at the breaks. Both are oldest first. A lineage without backups is skipped."""
    ordered = list(ids)
    lineages: dict[int, list[str]] = {}
    for position, backup_id in enumerate(ordered):
        # A backup whose date is wrong counts as no later than those that follow it.
        date = min(ordered[position:])
        passed = (gap.after in ordered[:position] if gap.after in ordered else gap.after < date for gap in breaks)
        lineages.setdefault(sum(passed), []).append(backup_id)
    return list(lineages.values())


def break_text(breaks: Collection[LineageBreak]) -> str:
    """Return a phrase that names the last backup before each break, with the evidence for the break."""
    return " and ".join(f"backup {gap.after} ({gap.reason})" for gap in breaks)


def break_remedy(breaks: Iterable[LineageBreak], host: str = "") -> str:
    """Return the remedy for open breaks: restore the earlier data, or accept the new lineage.

    `host` selects the cluster in the suggested commands. It is empty if the cluster is in no inventory.
    """
    accept = "if the present data is right, run"
    if not host:
        return f"{accept} `nornir-etcd backup create --accept-new-line` with the same endpoints"
    command = f"`nornir-etcd restore --backup {next(iter(breaks)).after} --hosts {host}`"
    restore = f"to get the old data back, run {command}, which restores all members of that host's cluster"
    return f"{restore}; {accept} `nornir-etcd backup create --accept-new-line --hosts {host}`"

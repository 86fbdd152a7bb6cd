"""The line of a cluster's backups: does a cluster continue the data of the backup before?

IDs alone do not show it. A cluster that is built again on the same hosts has the same IDs, and one that this program
has restored has others. So a backup records how to recognise its data (`manifest.Line`), and the commands that start a
cluster leave a `Start` in the store. Nothing is written to etcd.

A break is open as long as the newest backup has it. Each backup takes over the open breaks of the one before.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

from pydantic import BaseModel, ConfigDict

from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature, version_or_none
from nornir_etcd.model.backup_manifest import BackupManifest, Break, KeySample, Proof
from nornir_etcd.model.ids import hexadecimal

if TYPE_CHECKING:
    from nornir_etcd.model.state import ClusterState

RAISED = 500_000_000
"""A restore or recovery raises the revision by at least this much above the newest backup: half of `desired.BUMP`."""
EMPTIED = "an empty cluster was deployed"
"""The reason of the break that `deploy` makes."""
_SMALLEST_MAJORITY_LOST = 2
"""One member of two may be replaced, which leaves one for a while."""


class Start(BaseModel):
    """A command of this program has started a cluster with other data than the newest backup.

    It is stored before the cluster starts, and only matters once a cluster with this ID runs.
    """

    model_config = ConfigDict(extra="ignore", frozen=True)

    cluster_id: str  # of the new cluster, hexadecimal
    after: str  # ID of the newest backup at that time
    former_id: str  # ID of that backup's cluster, which may be backed up again until it is stopped
    breaks: tuple[Break, ...] = ()  # that are open for the new cluster

    def follows(self, previous: BackupManifest) -> bool:
        """Whether the new cluster has not been backed up yet, if this is the newest backup."""
        return previous.backup.id <= self.after or previous.cluster_id == self.former_id != self.cluster_id


class Present(NamedTuple):
    """What is known of the cluster to compare with the backups. What is None is not compared.

    Attributes:
        cluster_id: hexadecimal.
        peer_urls: of its members.
        revision: its newest revision.
        raft_index: its newest committed entry.
        is_recorded: whether a restore of it would have left a `Start` beside these backups.
        has_other_data: whether its keys contradict the backup before.
        dropped: peer URLs that the inventory has and its only member does not list, unless they were removed in order.
    """

    cluster_id: str
    peer_urls: frozenset[str]
    revision: int | None = None
    raft_index: int | None = None
    is_recorded: bool = True
    has_other_data: bool = False
    dropped: frozenset[str] = frozenset()


def present_of(state: ClusterState) -> Present | None:
    """Return what an observation shows of a cluster; None without a quorum."""
    statuses = [member.status for member in state.on(state.healthy) if member.status]
    if state.live is None or not statuses:
        return None
    return Present(
        hexadecimal(state.cluster_id),
        frozenset(url for info in state.listed for url in info.peer_urls),
        max(status.revision for status in statuses),
        max(status.raft_index for status in statuses),
    )


class History(NamedTuple):
    """The newest backups of a cluster, back to one that has recorded its line.

    Attributes:
        manifests: the oldest first.
        starts: by the ID of the new cluster.
    """

    manifests: tuple[BackupManifest, ...] = ()
    starts: Mapping[str, Start] = {}

    def previous(self, present: Present) -> BackupManifest | None:
        """Return the backup that a cluster should continue. Clusters of the same name may share a store."""
        names = {present.cluster_id, *present.peer_urls}
        own = [manifest for manifest in self.manifests if manifest.identifiers & names]
        return next(reversed(own or self.manifests), None)

    @property
    def breaks(self) -> tuple[Break, ...]:
        """The open breaks, the oldest first."""
        return self.breaks_of(self.manifests[-1]) if self.manifests else ()

    def breaks_of(self, manifest: BackupManifest) -> tuple[Break, ...]:
        """Return the breaks that were open when one of the backups was saved. Earlier releases did not record them."""
        breaks: dict[str, tuple[Break, ...]] = {}
        for position, later in enumerate(self.manifests[: self.manifests.index(manifest) + 1]):
            if later.line is not None:
                breaks[later.backup.id] = later.line.breaks
                continue
            present = Present(later.cluster_id, later.peer_urls, later.last_revision, is_recorded=False)
            previous = History(self.manifests[:position]).previous(present)
            breaks[later.backup.id] = self._after(previous, breaks[previous.backup.id], present) if previous else ()
        return breaks[manifest.backup.id]

    @property
    def evidence(self) -> tuple[BackupManifest, ...]:
        """The backups without which the open breaks would be others, because later ones have not recorded them."""
        recorded = [manifest for manifest in self.manifests if manifest.line is not None][-1:]
        if not self.manifests or self.manifests[-1] in recorded:
            return ()
        lines = lines_of((manifest.backup.id for manifest in self.manifests), self.breaks)
        firsts = {line[0] for line in lines[1:]}
        return (*recorded, *(manifest for manifest in self.manifests if manifest.backup.id in firsts))

    def breaks_for(self, present: Present) -> tuple[Break, ...]:
        """Return the breaks that a backup of a cluster would have now."""
        previous = self.previous(present)
        return self._after(previous, self.breaks_of(previous), present) if previous else ()

    def is_backed_up(self, present: Present) -> bool:
        """Whether the newest backup is of this very cluster, not of one that it has replaced."""
        newest = self.manifests[-1]
        is_same = newest.cluster_id == present.cluster_id and self._start(newest, present) is None
        return is_same and not break_reason(newest, present)

    def _start(self, previous: BackupManifest, present: Present) -> Start | None:
        start = self.starts.get(present.cluster_id)
        return start if start and start.follows(previous) else None

    def _after(self, previous: BackupManifest, breaks: tuple[Break, ...], present: Present) -> tuple[Break, ...]:
        """Return the breaks of a cluster, from those of the backup before."""
        if start := self._start(previous, present):
            return start.breaks
        reason = break_reason(previous, present)
        return (*breaks, Break(after=previous.backup.id, reason=reason)) if reason else breaks

    def start(self, cluster_id: str, breaks: Iterable[Break]) -> Start:
        """Return the record of a cluster that starts now. There must be a backup."""
        newest = self.manifests[-1]
        return Start(cluster_id=cluster_id, after=newest.backup.id, former_id=newest.cluster_id, breaks=tuple(breaks))


class Newest(NamedTuple):
    """The newest backups of a cluster.

    Attributes:
        begun: when the newest one was begun; None if there is none.
        proof: of the newest one that was restored successfully; None if there is none.
        path: path or URL of the newest one's archive; empty if its manifest cannot be read.
        size: bytes of that archive.
        history: their line.
    """

    begun: datetime | None = None
    proof: Proof | None = None
    path: str = ""
    size: int | None = None
    history: History = History()


def break_reason(previous: BackupManifest, present: Present) -> str:
    """Return what shows that a cluster does not continue a backup; empty if nothing does."""
    if present.revision is not None and present.revision < previous.revision:
        return f"the revision went back from {previous.revision} to {present.revision}"
    if present.cluster_id != previous.cluster_id:
        changed = f"the cluster ID changed from {previous.cluster_id} to {present.cluster_id}"
        return "" if _may_be_restored(previous, present) else changed
    if previous.line and present.raft_index is not None and present.raft_index < previous.line.raft_index:
        return f"the raft index went back from {previous.line.raft_index} to {present.raft_index}"
    if present.has_other_data:
        return f"the cluster had other keys at revision {previous.revision}"
    if len(present.dropped & previous.peer_urls) >= _SMALLEST_MAJORITY_LOST:
        return "all members but one were dropped, as --force-new-cluster does"
    return ""


def _may_be_restored(previous: BackupManifest, present: Present) -> bool:
    """Whether a restore that has left no `Start` explains another cluster ID. Earlier releases left none."""
    if previous.line is not None and present.is_recorded:
        return False
    if present.revision is None or present.revision <= previous.last_revision:  # the very data of the backup
        return True
    version = version_or_none(previous.etcd_version)
    is_raised = present.revision >= previous.last_revision + RAISED
    return is_raised or version is None or not has_feature(version, BUMP_REVISION)


def contradicts(former: KeySample, revision: int, present: KeySample) -> bool:
    """Whether keys show that a cluster has another past. Unlike a hash, they still do after a compaction.

    A key that was created up to the revision was there at that time, and is unchanged if it was last written before.

    Args:
        former: the keys of a backup.
        revision: the backup's revision.
        present: the keys of the cluster, at a later one.
    """
    marks = {mark.name: mark for mark in former.marks}
    for mark in present.marks:
        before = marks.get(mark.name)
        if before and mark.created <= revision and mark.created != before.created:
            return True
        if before and mark.modified <= revision and mark != before:
            return True
    # The sample has every key up to its last one, so one that sorts before a key of the sample must be in it.
    is_covered = former.is_complete
    first = {mark.name for mark in former.first}
    for mark in reversed(present.first):
        is_covered = is_covered or mark.name in first
        if is_covered and mark.created <= revision and mark.name not in first:
            return True
    return False


def lines_of(ids: Iterable[str], breaks: Collection[Break]) -> list[list[str]]:
    """Return the IDs of backups by line, the oldest first. Lines without a backup are left out."""
    lines: dict[int, list[str]] = {}
    for backup_id in sorted(ids):
        lines.setdefault(sum(gap.after < backup_id for gap in breaks), []).append(backup_id)
    return list(lines.values())


def break_text(breaks: Collection[Break]) -> str:
    """Return which backups are not continued, and what shows it."""
    return " and ".join(f"backup {gap.after} ({gap.reason})" for gap in breaks)


def break_remedy(breaks: Iterable[Break], host: str = "") -> str:
    """Return the two ways to close the breaks. `host` selects the cluster; empty if it is in no inventory."""
    accept = "if the present data is right, run"
    if not host:
        return f"{accept} `nornir-etcd backup create --accept-new-line` with the same endpoints"
    command = f"`nornir-etcd restore --backup {next(iter(breaks)).after} --hosts {host}`"
    restore = f"to get the former data back on all members, run {command} (--hosts only selects the cluster)"
    return f"{restore}; {accept} `nornir-etcd backup create --accept-new-line --hosts {host}`"

"""Searches etcd's history and then the backups for the targets of `undelete`.

The history reaches back only to the last compaction, so an accident may be spread over several sources. But each backup
must be downloaded and unpacked, so as few as possible are opened.

Sources are searched from the newest to the oldest, and only one backup is open at a time. An older source replaces a
state from a newer one only if that state is provisional, for example already terminating. The search ends when no
target needs an older source (`plan.undelete.accident.needs_older_source`) and no required namespace or CRD is missing.

For example, the namespace `shop` is a month old. Its deletion begins at 9:00, and etcd compacts at 9:01:

1. The history has `shop` only as terminating, and most of its objects are gone. So the target stays pending.
2. The backup of 3:00 has `shop` intact, with its objects. That state replaces the terminating one.
3. No other namespace of that name can have been deleted in the last day, so older backups are not opened.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from nornir_etcd.apply.undelete.search.clock import RevisionClock
from nornir_etcd.apply.undelete.search.listing import (
    MAX_LISTED_OBJECTS,
    DeletionListing,
    ListedDeletion,
    missing_objects,
)
from nornir_etcd.apply.undelete.search.one_source import SourceSearch
from nornir_etcd.apply.undelete.search.reader import ObjectReader
from nornir_etcd.apply.undelete.search.source import ObjectSource
from nornir_etcd.apply.undelete.search.timeline import Coverage, Opener, RevisionTimeline
from nornir_etcd.exceptions import BackupError, StepFailed, argument
from nornir_etcd.model.objects import ObjectId, StoredObject
from nornir_etcd.plan.undelete.accident import (
    DeletedObject,
    DeletionTimes,
    accident_in,
    accident_periods,
    needs_older_source,
    significant_deletions,
    without_earlier_deletions,
)
from nornir_etcd.plan.undelete.differences import differences
from nornir_etcd.plan.undelete.grants import without_doubtful_grants
from nornir_etcd.plan.undelete.item import CLAIMS, VOLUMES
from nornir_etcd.plan.undelete.request import ResolvedTarget, UndeleteRequest, resolve_target

MAX_BACKUPS = 10
"""The number of backups that are searched at most. Each is fetched and unpacked, even for a mistyped name."""
MAX_NEARBY_DELETIONS = 500
"""The maximum number of other deletions from the same time that a report lists, cluster-scoped objects first."""


class SearchResult(NamedTuple):
    """The result of a search for deleted objects.

    Attributes:
        objects: the objects that the targets select, and the namespaces, CRDs and volumes that they need.
        nearby: all objects that were deleted at about the same time, and are still missing.
        replaced: other objects that were deleted then and recreated, each with the fields that differ.
        notes: remarks about the search for the operator.
    """

    objects: dict[ObjectId, DeletedObject]
    nearby: list[ListedDeletion]
    replaced: list[tuple[DeletedObject, tuple[str, ...]]]
    notes: list[str]


def find_objects(
    cluster: ObjectSource, reader: ObjectReader, request: UndeleteRequest, openers: Callable[[], Sequence[Opener]]
) -> SearchResult:
    """Return the objects for a request, with the namespaces, definitions and retained volumes that they need.

    Args:
        cluster: the history, which also shows what exists now.
        reader: turns values into objects.
        request: the options.
        openers: returns a function for each backup or file that opens it, the newest first.

    Raises:
        StepFailed: no source has a target.
        NornirEtcdError: a source that is needed cannot be read.
    """
    finder = _Finder(cluster, reader, request)
    if request.source is None:
        finder.search(cluster)
    elif request.at is None:
        finder.consult_history()
    try:
        for open_source in () if finder.is_complete else openers():
            with open_source() as source:
                finder.search(source)
            if finder.is_complete:
                break
    except BackupError as error:
        if request.source is not None or finder.failure():
            raise
        finder.notes.append(f"a backup was not searched, and may have more: {error}")
    if failure := finder.failure():
        raise failure
    return finder.findings()


class _Finder:
    """A search in progress, which collects the targets' deletions from one source after another, the newest first."""

    def __init__(self, cluster: ObjectSource, reader: ObjectReader, request: UndeleteRequest) -> None:
        self.notes: list[str] = []
        self._cluster = cluster
        self._reader = reader
        self._request = request
        self._coverage = Coverage(cluster)
        selections = (resolve_target(target, request.namespace, reader.catalogue) for target in request.targets)
        self._deletions: dict[ResolvedTarget, list[DeletedObject]] = {selection: [] for selection in selections}
        self._pending = list(self._deletions)
        self._accidents: dict[ResolvedTarget, dict[ObjectId, DeletedObject]] = {}
        self._in_history: dict[ResolvedTarget, dict[ObjectId, DeletedObject]] = {}
        self._needed: dict[ObjectId, DeletedObject] = {}
        self._replaced: list[tuple[DeletedObject, tuple[str, ...]]] = []
        self._missing = DeletionListing(reader.check)

    @property
    def is_complete(self) -> bool:
        """Whether no further source is needed."""
        return not self._pending and not self._lacking_containers()

    def consult_history(self) -> None:
        """Read which deletions the history attributes to the accident, although the objects come from a backup."""
        clock = RevisionClock(self._cluster, partial(self._reader.outline, self._cluster))
        search = SourceSearch(RevisionTimeline(self._cluster, clock, self._cluster), self._reader, None)
        for selection in self._pending:
            self._in_history[selection] = accident_in(search.deletions(selection, ()), selection.name, None)

    def search(self, source: ObjectSource) -> None:
        """Search the next older source for the pending targets, the objects that they need, and nearby deletions."""
        timeline = self._coverage.extend(source, RevisionClock(source, partial(self._reader.outline, source)))
        search = SourceSearch(timeline, self._reader, self._request.at)
        for selection in list(self._pending):
            deletions = self._deletions[selection]
            target_states = (deleted for deleted in deletions if deleted.stored.id == selection.name)
            deletions += search.deletions(
                selection, {state.created for state in target_states if not state.is_provisional}
            )
            accident = accident_in(deletions, selection.name, self._request.at)
            accident = without_earlier_deletions(accident, self._in_history.get(selection, {}), selection.name)
            has_time = self._request.at is not None
            self._accidents[selection] = without_doubtful_grants(accident, selection, has_chosen_time=has_time)
            if edited := self._state_before_edit(search, selection):
                self._accidents[selection] = {selection.name: edited}
            if edited or not needs_older_source(selection.name, accident, self._coverage.reach):
                self._pending.remove(selection)
        needed = search.last_states(self._lacking_containers())
        needed += filter(_is_retained, search.last_states(self._still_missing(_volumes_of(self._objects_to_restore()))))
        self._needed |= {deleted.stored.id: deleted for deleted in needed}
        self._missing.add(missing_objects(timeline))
        recreated = search.last_states(self._recreated_nearby(source))
        self._replaced += [(deleted, paths) for deleted in recreated if (paths := self._differences(deleted))]

    def failure(self) -> StepFailed | None:
        """Return the error for the first target that the searched sources cannot restore; None if there is none."""
        older = f"name an older backup with {argument('source')}"
        for selection, accident in self._accidents.items():
            target_state = accident.get(selection.name)
            if (
                selection.is_container
                and target_state
                and target_state.is_terminating
                and not target_state.stored.skipped
            ):
                problem = f"{selection.name} is in no source from before its deletion (searched {self._coverage})"
                return StepFailed(problem, remedy=f"{older}, or name the objects that `nornir-etcd undelete` lists")
            if not self._is_found(selection):
                problem = f"found no deletion of {selection} in {self._coverage}"
                if self._request.at:
                    problem += f", among what was created before the time of {argument('at')}"
                return StepFailed(problem, remedy=f"`nornir-etcd undelete` lists what was deleted; {older}")
        return None

    def findings(self) -> SearchResult:
        """Return the combined result of all sources that were searched."""
        objects = self._objects()
        for selection in self._accidents:
            if not selection.is_container:
                objects.setdefault(selection.name, DeletedObject(StoredObject(selection.name, "", exists=True)))
        notes = [f"searched {self._coverage}", *self.notes]
        if self._missing.is_truncated:
            notes.append(
                f"the cluster lacks more than {MAX_LISTED_OBJECTS:,} objects, so not every other deletion is named"
            )
        periods = accident_periods(objects.values())
        nearby = [missing for missing in self._missing.still_missing if missing.times.overlaps(periods)]
        replaced = [(deleted, paths) for deleted, paths in self._replaced if deleted.stored.id not in objects]
        return SearchResult(objects, nearby, replaced, notes)

    def _is_found(self, selection: ResolvedTarget) -> bool:
        """Whether the sources show a target's deletion, or show that there is nothing to restore.

        Finding no deletion is not enough: an existing namespace may have lost objects before the oldest source begins.
        """
        accident = self._target_objects(selection)
        if selection.name in accident or (selection.is_container and _shows_deletion(accident.values())):
            return True
        if self._cluster.version(selection.name) is None or self._request.folder is not None:
            return False
        is_history_whole = self._cluster.oldest == 1 and self._request.source is None
        return is_history_whole or not selection.is_container

    def _state_before_edit(self, search: SourceSearch, selection: ResolvedTarget) -> DeletedObject | None:
        """Return the earlier content of a target that was edited rather than deleted; otherwise None.

        This only applies if the operator writes files, and has chosen a time or a backup.
        """
        request = self._request
        present = self._cluster.version(selection.name)
        is_chosen = request.at or (request.source and selection.name not in self._accidents[selection])
        if not (present and request.folder and is_chosen) or selection.is_container:
            return None
        for state in search.last_states([selection.name], also_living=True):
            if state.created == present.created and not state.is_late and self._differences(state):
                self.notes.append(f"{selection} was not deleted: its file has its content from {state.stored.source}")
                return DeletedObject(replace(state.stored, is_named=True), times=DeletionTimes(state.times.content_at))
        return None

    def _recreated_nearby(self, source: ObjectSource) -> list[ObjectId]:
        """Return the unrequested objects of a source that were deleted at about the same time, and recreated since."""
        objects = self._objects()
        periods = accident_periods(objects.values())
        existing = (missing for missing in self._missing.objects.values() if missing.exists)
        nearby = (
            missing.name for missing in existing if missing.source == source.name and missing.times.overlaps(periods)
        )
        start = min((deleted.revision for deleted in significant_deletions(objects.values())), default=0)
        unrequested = ((name, self._cluster.version(name)) for name in nearby if name not in objects)
        return [name for name, present in unrequested if present and present.created > start][:MAX_NEARBY_DELETIONS]

    def _differences(self, deleted: DeletedObject) -> tuple[str, ...]:
        """Return the fields in which a deleted object differs from its replacement; none if either is unreadable."""
        previous = deleted.stored
        (present,) = self._reader.objects(self._cluster, [(previous.id, self._cluster.revision)])
        return differences(previous.id, previous.body, present.body) if previous.body and present.body else ()

    def _target_objects(self, selection: ResolvedTarget) -> dict[ObjectId, DeletedObject]:
        """Return the deleted objects of a target. A target such as `secrets` does not include the namespace itself."""
        accident = dict(self._accidents[selection])
        if selection.resource:
            accident.pop(selection.name, None)
        return accident

    def _objects(self) -> dict[ObjectId, DeletedObject]:
        """Return the objects of all targets. Among duplicates, an unskipped one wins, then an explicitly named one."""
        deletions = [deleted for selection in self._accidents for deleted in self._target_objects(selection).values()]
        deletions = [*self._needed.values(), *deletions]
        deletions.sort(key=lambda deleted: (not deleted.stored.skipped, deleted.stored.is_named))
        return {deleted.stored.id: deleted for deleted in deletions}

    def _objects_to_restore(self) -> list[StoredObject]:
        objects = (deleted.stored for deleted in self._objects().values())
        return [stored for stored in objects if stored.body and not stored.skipped and not stored.exists]

    def _lacking_containers(self) -> list[ObjectId]:
        """Return the namespaces and CRDs that the objects to restore need, and that have not been found yet."""
        if self._request.folder is not None:
            return []
        return self._still_missing(
            {container for stored in self._objects_to_restore() for container in stored.id.prerequisites}
        )

    def _still_missing(self, names: set[ObjectId]) -> list[ObjectId]:
        """Return the IDs among `names` of the objects that neither exist nor will be restored."""
        wanted = {name for name, deleted in self._objects().items() if not deleted.stored.skipped}
        return sorted(name for name in names - wanted if self._cluster.version(name) is None)


def _shows_deletion(deletions: Iterable[DeletedObject]) -> bool:
    """Whether more was deleted than the Pods and Jobs that come and go all day."""
    return any(deleted.stored.is_named or not deleted.is_routine for deleted in deletions)


def _volumes_of(objects: Iterable[StoredObject]) -> set[ObjectId]:
    claims = (stored.body.get("spec", {}) for stored in objects if stored.id.resource == CLAIMS)
    return {ObjectId(VOLUMES, "", spec["volumeName"]) for spec in claims if spec.get("volumeName")}


def _is_retained(volume: DeletedObject) -> bool:
    """Whether the deletion of a PersistentVolume has left its storage."""
    return bool(volume.stored.body.get("spec", {}).get("persistentVolumeReclaimPolicy") == "Retain")

"""Searches etcd's history and the backups for the targets of `undelete`, as far back as each needs."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from nornir_etcd.apply.undelete.search.clock import Clock
from nornir_etcd.apply.undelete.search.listing import MOST_LISTED, Listing, Missing, missing_objects
from nornir_etcd.apply.undelete.search.one_source import Search
from nornir_etcd.apply.undelete.search.reader import Reader
from nornir_etcd.apply.undelete.search.source import Source
from nornir_etcd.apply.undelete.search.timeline import Coverage, Opener
from nornir_etcd.exceptions import BackupError, StepFailed, argument
from nornir_etcd.model.objects import ObjectId, Stored
from nornir_etcd.plan.undelete.accident import (
    Deleted,
    Times,
    accident_in,
    needs_older_source,
    periods_of,
    significant_deletions,
)
from nornir_etcd.plan.undelete.differences import differences
from nornir_etcd.plan.undelete.item import CLAIMS, VOLUMES
from nornir_etcd.plan.undelete.request import Request, Selection, selection_for

MOST_BACKUPS = 10
"""Backups that are searched unless one is named. Each is fetched and unpacked, also for a mistyped name."""
MOST_NEARBY = 500
"""So many other deletions of the same time are named, cluster-scoped objects first."""


class Findings(NamedTuple):
    """The result of a search.

    Attributes:
        objects: what the targets stand for, and what that needs.
        nearby: all that the cluster lacks and that was deleted at about the same time.
        replaced: what else was deleted then and made again, each with the fields that differ.
        notes: for the operator.
    """

    objects: dict[ObjectId, Deleted]
    nearby: list[Missing]
    replaced: list[tuple[Deleted, tuple[str, ...]]]
    notes: list[str]


def find_objects(
    cluster: Source, reader: Reader, request: Request, openers: Callable[[], Sequence[Opener]]
) -> Findings:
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
    try:
        for opened in () if finder.is_complete else openers():
            with opened() as source:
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
    """Collects what the sources have, from the newest to the oldest."""

    def __init__(self, cluster: Source, reader: Reader, request: Request) -> None:
        self.notes: list[str] = []
        self._cluster = cluster
        self._reader = reader
        self._request = request
        self._coverage = Coverage(cluster)
        selections = (selection_for(target, request.namespace, reader.catalogue) for target in request.targets)
        self._deletions: dict[Selection, list[Deleted]] = {selection: [] for selection in selections}
        self._pending = list(self._deletions)
        self._accidents: dict[Selection, dict[ObjectId, Deleted]] = {}
        self._needed: dict[ObjectId, Deleted] = {}
        self._replaced: list[tuple[Deleted, tuple[str, ...]]] = []
        self._missing = Listing(reader.check)

    @property
    def is_complete(self) -> bool:
        """Whether no further source is needed."""
        return not self._pending and not self._lacking_containers()

    def search(self, source: Source) -> None:
        """Add what the next older source has."""
        timeline = self._coverage.extend(source, Clock(source, partial(self._reader.outline, source)))
        search = Search(timeline, self._reader, self._request.at)
        for selection in list(self._pending):
            deletions = self._deletions[selection]
            itself = (deleted for deleted in deletions if deleted.stored.id == selection.name)
            deletions += search.deletions(selection, {state.created for state in itself if not state.is_provisional})
            accident = self._accidents[selection] = accident_in(deletions, self._request.at)
            if edited := self._before_edit(search, selection):
                self._accidents[selection] = {selection.name: edited}
            if edited or not needs_older_source(selection.name, accident, self._coverage.reach):
                self._pending.remove(selection)
        needed = search.last_states(self._lacking_containers())
        needed += filter(_is_retained, search.last_states(self._lacking(_volumes_of(self._returning()))))
        self._needed |= {deleted.stored.id: deleted for deleted in needed}
        self._missing.add(missing_objects(timeline))
        made_again = search.last_states(self._made_again(source))
        self._replaced += [(deleted, paths) for deleted in made_again if (paths := self._differences(deleted))]

    def failure(self) -> StepFailed | None:
        """Return why the sources so far are not enough for some target."""
        older = f"name an older backup with {argument('source')}"
        for selection, accident in self._accidents.items():
            itself = accident.get(selection.name)
            if selection.is_container and itself and itself.is_terminating and not itself.stored.skipped:
                problem = f"{selection.name} is in no source from before its deletion (searched {self._coverage})"
                return StepFailed(problem, remedy=f"{older}, or name the objects that `nornir-etcd undelete` lists")
            if not self._is_found(selection):
                problem = f"found no deletion of {selection} in {self._coverage}"
                if self._request.at:
                    problem += f", among what was created before the time of {argument('at')}"
                return StepFailed(problem, remedy=f"`nornir-etcd undelete` lists what was deleted; {older}")
        return None

    def findings(self) -> Findings:
        """Return all that was found."""
        objects = self._objects()
        for selection in self._accidents:
            if not selection.is_container:
                objects.setdefault(selection.name, Deleted(Stored(selection.name, "", exists=True)))
        notes = [f"searched {self._coverage}", *self.notes]
        if self._missing.is_cut:
            notes.append(f"the cluster lacks more than {MOST_LISTED:,} objects, so not every other deletion is named")
        periods = periods_of(objects.values())
        nearby = [missing for missing in self._missing.lacking if missing.times.overlaps(periods)]
        replaced = [(deleted, paths) for deleted, paths in self._replaced if deleted.stored.id not in objects]
        return Findings(objects, nearby, replaced, notes)

    def _is_found(self, selection: Selection) -> bool:
        """Whether the sources show what has happened to a target. To find no deletion does not prove that."""
        accident = self._accident(selection)
        if selection.name in accident or (selection.is_container and _shows_deletion(accident.values())):
            return True
        if self._cluster.version(selection.name) is None or self._request.folder is not None:
            return False
        is_history_whole = self._cluster.oldest == 1 and self._request.source is None
        return is_history_whole or not selection.is_container

    def _before_edit(self, search: Search, selection: Selection) -> Deleted | None:
        """Return the earlier content of an object that was not deleted, for a file from a chosen time or backup."""
        request = self._request
        present = self._cluster.version(selection.name)
        is_chosen = request.at or (request.source and selection.name not in self._accidents[selection])
        if not (present and request.folder and is_chosen) or selection.is_container:
            return None
        for state in search.last_states([selection.name], also_living=True):
            if state.created == present.created and not state.is_late and self._differences(state):
                self.notes.append(f"{selection} was not deleted: its file has its content from {state.stored.source}")
                return Deleted(replace(state.stored, is_named=True), times=Times(state.times.content_at))
        return None

    def _made_again(self, source: Source) -> list[ObjectId]:
        """Return the other objects of a source that were deleted at about the same time, and made again since."""
        objects = self._objects()
        periods = periods_of(objects.values())
        existing = (missing for missing in self._missing.objects.values() if missing.exists)
        nearby = (
            missing.name for missing in existing if missing.source == source.name and missing.times.overlaps(periods)
        )
        start = min((deleted.revision for deleted in significant_deletions(objects.values())), default=0)
        others = ((name, self._cluster.version(name)) for name in nearby if name not in objects)
        return [name for name, present in others if present and present.created > start][:MOST_NEARBY]

    def _differences(self, deleted: Deleted) -> tuple[str, ...]:
        """Return the fields in which the present object of that name differs; none if one of them is unreadable."""
        former = deleted.stored
        (present,) = self._reader.objects(self._cluster, [(former.id, self._cluster.revision)])
        return differences(former.id, former.body, present.body) if former.body and present.body else ()

    def _accident(self, selection: Selection) -> dict[ObjectId, Deleted]:
        """Return the objects of a target. A target that is one resource does not stand for its namespace."""
        accident = dict(self._accidents[selection])
        if selection.resource:
            accident.pop(selection.name, None)
        return accident

    def _objects(self) -> dict[ObjectId, Deleted]:
        """Return the objects of all targets. If two have found a name, the one that wants it, or names it, counts."""
        deletions = [deleted for selection in self._accidents for deleted in self._accident(selection).values()]
        deletions = [*self._needed.values(), *deletions]
        deletions.sort(key=lambda deleted: (not deleted.stored.skipped, deleted.stored.is_named))
        return {deleted.stored.id: deleted for deleted in deletions}

    def _returning(self) -> list[Stored]:
        objects = (deleted.stored for deleted in self._objects().values())
        return [stored for stored in objects if stored.body and not stored.skipped and not stored.exists]

    def _lacking_containers(self) -> list[ObjectId]:
        """Return the namespaces and definitions without which the API would refuse objects."""
        if self._request.folder is not None:
            return []
        return self._lacking({container for stored in self._returning() for container in stored.id.containers})

    def _lacking(self, names: set[ObjectId]) -> list[ObjectId]:
        """Return those of some objects that neither exist nor come back."""
        wanted = {name for name, deleted in self._objects().items() if not deleted.stored.skipped}
        return sorted(name for name in names - wanted if self._cluster.version(name) is None)


def _shows_deletion(deletions: Iterable[Deleted]) -> bool:
    """Whether more was deleted than the Pods and Jobs that come and go all day."""
    return any(deleted.stored.is_named or not deleted.is_routine for deleted in deletions)


def _volumes_of(objects: Iterable[Stored]) -> set[ObjectId]:
    claims = (stored.body.get("spec", {}) for stored in objects if stored.id.resource == CLAIMS)
    return {ObjectId(VOLUMES, "", spec["volumeName"]) for spec in claims if spec.get("volumeName")}


def _is_retained(volume: Deleted) -> bool:
    """Whether the deletion of a PersistentVolume has left its storage."""
    return bool(volume.stored.body.get("spec", {}).get("persistentVolumeReclaimPolicy") == "Retain")

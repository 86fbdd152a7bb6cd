"""Lists the objects that etcd's history or a backup has, and the cluster no longer has. This needs no API server."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from nornir_etcd.apply.undelete.search.clock import RevisionClock
from nornir_etcd.apply.undelete.search.outline import Outline, is_routine, outline_of_value
from nornir_etcd.apply.undelete.search.source import ObjectSource
from nornir_etcd.apply.undelete.search.timeline import Coverage, Opener, RevisionTimeline
from nornir_etcd.exceptions import BackupError, argument
from nornir_etcd.model.objects import NAMESPACES, ObjectId
from nornir_etcd.plan.undelete.accident import LOOK_BACK, DeletionTimes
from nornir_etcd.plan.undelete.request import UndeleteRequest

MAX_LISTED_OBJECTS = 20_000


class ListedDeletion(NamedTuple):
    """The metadata of a deleted object, and the name of a source that has it. `exists` is true if it was recreated."""

    name: ObjectId
    source: str
    times: DeletionTimes
    outline: Outline
    exists: bool


@dataclass
class DeletionListing:
    """A collection of the last deletion of each object, limited to `MAX_LISTED_OBJECTS`.

    Attributes:
        check: a function that raises an error if the run is interrupted.
        objects: the deletions by object ID.
        is_truncated: whether deletions were dropped because of the limit.
    """

    check: Callable[[], None]
    objects: dict[ObjectId, ListedDeletion] = field(default_factory=dict)
    is_truncated: bool = False

    @property
    def still_missing(self) -> list[ListedDeletion]:
        """The deleted objects that were not recreated, sorted by ID."""
        return [missing for _, missing in sorted(self.objects.items()) if not missing.exists]

    def add(self, objects: Iterable[ListedDeletion]) -> None:
        """Add the deletions from the next older source, except for objects that a newer source has already supplied."""
        newer = set(self.objects)
        for missing in objects:
            self.check()
            if missing.name not in self.objects and len(self.objects) == MAX_LISTED_OBJECTS:
                self.is_truncated = True
                return
            if missing.name not in newer:
                self.objects[missing.name] = missing


def list_deleted(
    cluster: ObjectSource, request: UndeleteRequest, openers: Callable[[], Sequence[Opener]], check: Callable[[], None]
) -> tuple[list[ListedDeletion], list[str]]:
    """Return what was deleted in the last day, or else what was deleted last, and notes for the operator.

    Raises:
        BackupError: the backup that the operator has named cannot be read.
    """
    listing = DeletionListing(check)
    coverage = Coverage(cluster)
    notes = []
    if request.source is None:
        listing.add(missing_objects(coverage.extend(cluster, RevisionClock(cluster)), request.namespace))
    try:
        for open_source in openers():
            with open_source() as source:
                listing.add(missing_objects(coverage.extend(source, RevisionClock(source)), request.namespace))
            covers_last_day = coverage.reach and coverage.reach < cluster.opened_at - LOOK_BACK
            if listing.is_truncated or (listing.still_missing and covers_last_day):
                break
    except BackupError as error:
        if request.source is not None:
            raise
        notes.append(f"a backup was not searched: {error}")
    if listing.is_truncated:
        notes.append(f"only {MAX_LISTED_OBJECTS:,} are listed: select a namespace with {argument('namespace')}")
    return listing.still_missing, [f"compared with {coverage}", *notes]


def missing_objects(timeline: RevisionTimeline, namespace: str = "") -> Iterator[ListedDeletion]:
    """Yield the objects of a source that were deleted, except those that controllers delete by themselves.

    Namespaces come first. Of several objects with one name, the newest comes last.
    """
    source = timeline.source
    namespaces = (lifetime for lifetime in source.lifetimes(NAMESPACES) if namespace in {"", lifetime.name.name})
    other_objects = (lifetime for lifetime in source.lifetimes("", namespace) if lifetime.name.resource != NAMESPACES)
    for lifetime in filter(timeline.has_ended, chain(namespaces, other_objects)):
        intact, outline = source.last_intact_state(lifetime, outline_of_value)
        if not is_routine(lifetime.name, outline):
            exists = timeline.cluster.version(lifetime.name) is not None
            yield ListedDeletion(lifetime.name, source.name, timeline.times(intact, intact), outline, exists)

"""Searches one source for a deleted target, and for the objects that it contained or owned."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime
from functools import partial
from itertools import islice
from typing import NamedTuple

from nornir_etcd.apply.undelete.search.listing import missing_objects
from nornir_etcd.apply.undelete.search.outline import Outline, is_routine
from nornir_etcd.apply.undelete.search.reader import ObjectReader
from nornir_etcd.apply.undelete.search.source import Lifetime
from nornir_etcd.apply.undelete.search.timeline import RevisionTimeline
from nornir_etcd.etcd.encryption import ENCRYPTED
from nornir_etcd.exceptions import StepFailed, argument
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, ObjectId
from nornir_etcd.plan.undelete.accident import BEFORE_CONTAINER, DeletedObject, command_start
from nornir_etcd.plan.undelete.request import ResolvedTarget

MAX_OBJECTS = 50_000
"""The maximum number of objects that a search accepts in one namespace or of one CRD."""
_BATCH_OBJECTS = 256
"""The number of objects that are decrypted together."""


class _RestorePoint(NamedTuple):
    """An object at the revision from which it would be restored.

    Attributes:
        lifetime: the object's ID and range of revisions.
        intact: the last revision before the deletion of the object, or of its namespace, CRD or owner, began.
        revision: the revision of its content; earlier than `intact` if the operator has chosen an earlier time.
        outline: its metadata at that revision.
    """

    lifetime: Lifetime
    intact: int
    revision: int
    outline: Outline

    @property
    def is_routine(self) -> bool:
        return is_routine(self.lifetime.name, self.outline)


class SourceSearch:
    """A search for deleted objects in one source: etcd's history, a backup or a file.

    Args:
        timeline: the source.
        reader: turns its values into objects.
        at: only objects that were created up to this time are found, as they were then.

    Raises:
        StepFailed: the source shows no times, but `at` needs them.
    """

    def __init__(self, timeline: RevisionTimeline, reader: ObjectReader, at: datetime | None) -> None:
        self._timeline = timeline
        self._source = timeline.source
        self._cluster = timeline.cluster
        self._reader = reader
        self._at = at
        self._owned: dict[str, dict[str, list[Lifetime]]] = {}
        self._taken_along: set[Lifetime] = set()
        if at and not timeline.clock.time_of(self._source.revision):
            problem = f"{self._source.name} has no Lease of the control plane, so its times are unknown"
            raise StepFailed(problem, remedy=f"choose a backup with {argument('source')}, without {argument('at')}")
        until = timeline.clock.revision_at(at) if at else self._source.revision
        self._is_late = not until
        self._until = until or self._source.oldest

    def deletions(self, selection: ResolvedTarget, complete: Collection[int]) -> list[DeletedObject]:
        """Return each deleted state of a target, with the objects that it contained or owned.

        Objects that were deleted within a target that still exists are included.

        Args:
            selection: the target.
            complete: the create revisions of the target's states that a newer source has already supplied intact.
        """
        lifetimes = self._source.lifetimes_of(selection.name)
        gone = self._deleted_lifetimes(lifetimes)
        states = self._states_before_deletion(lifetime for lifetime in gone if lifetime.created not in complete)
        content = self._content(selection)
        for lifetime in set(lifetimes) - set(gone):
            within = [inner for inner in content if inner.last >= lifetime.created]
            if not selection.is_container:
                within = [
                    owned for state in self._states({lifetime: lifetime.last}) for owned in self._dependents(state)
                ]
            states += self._states_before_deletion(self._deleted_lifetimes(within))
        family = self._with_descendants(states, selection)
        earlier = self._states_before_deletion(
            self._deleted_lifetimes([inner for inner in content if inner not in family])
        )
        for container in (state for state in states if state.lifetime.name == selection.name):
            family |= self._with_descendants(self._deleted_by_same_command(container, earlier), selection)
        earlier = [state for state in earlier if state.lifetime not in family and not state.is_routine]
        deletions = self._read(list(family.values()), selection)
        deletions += [deleted.skip(BEFORE_CONTAINER) for deleted in self._read(earlier, selection)]
        return sorted(deletions, key=lambda deleted: -deleted.created)

    def last_states(self, names: Iterable[ObjectId], *, also_living: bool = False) -> list[DeletedObject]:
        """Return the last deleted state of each named object, without the objects that it contained or owned."""
        lifetimes = (lifetime for name in names for lifetime in self._source.lifetimes_of(name))
        states = self._states_before_deletion(lifetimes if also_living else filter(self._timeline.has_ended, lifetimes))
        return self._read(list({state.lifetime.name: state for state in states}.values()), None)

    def _content(self, selection: ResolvedTarget) -> list[Lifetime]:
        """Return the lifetimes of all objects in the selected namespace or of the selected CRD."""
        if selection.name.resource == NAMESPACES:
            return _list_within_limit(self._source.lifetimes(selection.resource, selection.name.name))
        if selection.name.resource == DEFINITIONS:
            return _list_within_limit(self._source.lifetimes(selection.name.name))
        return []

    def _deleted_by_same_command(self, container: _RestorePoint, earlier: list[_RestorePoint]) -> list[_RestorePoint]:
        """Return the objects of a namespace or CRD that the same command seems to have deleted just before it.

        Without them, a restored StatefulSet could create an empty claim. Cluster-scoped objects count as steps of the
        command, because kube-prometheus deletes its CRDs between its workloads and its namespace. Those of other
        namespaces do not: in a busy cluster, they would make one command of the whole history.
        """
        time_of = self._timeline.clock.time_of
        end = time_of(container.intact)
        if (
            end is None
            or not earlier
            or container.revision < container.intact
            or container.intact == self._source.revision
        ):
            return []
        within = (state for state in earlier if container.lifetime.created <= state.intact < container.intact)
        name = container.lifetime.name
        steps = (
            other.times.deleted_at
            for other in missing_objects(self._timeline)
            if name in other.name.prerequisites or not other.name.namespace
        )
        start = command_start(end, filter(None, steps))
        return [state for state in within if (time := time_of(state.intact)) and time >= start]

    def _deleted_lifetimes(self, lifetimes: list[Lifetime]) -> list[Lifetime]:
        """Return the lifetimes that have ended, or whose object only waits for its finalizers."""
        ended = set(filter(self._timeline.has_ended, lifetimes))
        living = [lifetime.name for lifetime in lifetimes if lifetime not in ended]
        now = self._cluster.revision
        # A deletionTimestamp is a change, so an object that was never changed need not be decrypted.
        changed = [name for name in living if (version := self._cluster.version(name)) and version.is_changed]
        outlines = self._reader.outlines(self._cluster, [(name, now) for name in changed])
        terminating = {name for name, outline in zip(changed, outlines, strict=True) if outline.is_terminating}
        return [lifetime for lifetime in lifetimes if lifetime in ended or lifetime.name in terminating]

    def _states_before_deletion(self, lifetimes: Iterable[Lifetime]) -> list[_RestorePoint]:
        lifetimes = list(lifetimes)
        # This decrypts the last versions in parallel. Few objects need an earlier one.
        self._reader.outlines(self._source, [(lifetime.name, lifetime.last) for lifetime in lifetimes])
        read = partial(self._reader.outline, self._source)
        return self._states({lifetime: self._source.last_intact_state(lifetime, read)[0] for lifetime in lifetimes})

    def _states(self, intact: dict[Lifetime, int]) -> list[_RestorePoint]:
        """Return each object's state at its given revision, or at the operator's time if that is earlier.

        Objects that were created after that time are skipped.
        """
        revisions = {lifetime: min(last, self._until) for lifetime, last in intact.items()}
        revisions = {lifetime: revision for lifetime, revision in revisions.items() if lifetime.created <= revision}
        outlines = self._reader.outlines(self._source, [(lifetime.name, at) for lifetime, at in revisions.items()])
        return [
            _RestorePoint(lifetime, intact[lifetime], revision, outline)
            for (lifetime, revision), outline in zip(revisions.items(), outlines, strict=True)
            if not (self._is_late and self._at and outline.created_at and outline.created_at > self._at)
        ]

    def _with_descendants(
        self, states: list[_RestorePoint], selection: ResolvedTarget
    ) -> dict[Lifetime, _RestorePoint]:
        """Return these states and, recursively, those of all objects that Kubernetes has deleted because of them."""
        family: dict[Lifetime, _RestorePoint] = {}
        while states:
            family |= {state.lifetime: state for state in states}
            children = (child for state in states for child in self._children(state, selection))
            states = list({child.lifetime: child for child in children if child.lifetime not in family}.values())
        return family

    def _children(self, parent: _RestorePoint, selection: ResolvedTarget) -> list[_RestorePoint]:
        """Return what an object contained or owned when its deletion began."""
        name = parent.lifetime.name
        scope = selection if name == selection.name else ResolvedTarget(name)
        children = self._states_at_parent_revision(parent, self._content(scope))
        if not scope.resource:
            owned = self._states_at_parent_revision(parent, self._dependents(parent))
            children += [child for child in owned if self._has_lost_owner(child, parent.outline.uid)]
        if parent.intact < self._source.revision or parent.outline.has_deletion_begun:
            self._taken_along.update(child.lifetime for child in children if child.intact == parent.intact)
        if parent.outline.has_deletion_begun:
            return children
        return [child for child in children if not child.outline.is_terminating]

    def _states_at_parent_revision(self, parent: _RestorePoint, lifetimes: list[Lifetime]) -> list[_RestorePoint]:
        existing = (lifetime for lifetime in lifetimes if lifetime.last >= parent.revision)
        return self._states({lifetime: min(parent.intact, lifetime.last) for lifetime in existing})

    def _has_lost_owner(self, child: _RestorePoint, owner: str) -> bool:
        """Whether an object had the owner with this UID, and has been deleted or orphaned since."""
        if owner not in child.outline.owners:
            return False
        if self._timeline.has_ended(child.lifetime):
            return True
        (present,) = self._reader.outlines(self._cluster, [(child.lifetime.name, self._cluster.revision)])
        # A controller adopts its orphaned Pods and ReplicaSets by itself.
        is_orphan = owner not in present.owners and not child.is_routine
        return present.is_terminating or is_orphan

    def _dependents(self, owner: _RestorePoint) -> list[Lifetime]:
        """Return an owner's dependents that were changed or deleted. A cluster-scoped owner can own any object."""
        namespace = owner.lifetime.name.namespace
        if namespace not in self._owned:
            self._owned[namespace] = self._index_by_owner(
                filter(self._is_touched, self._source.lifetimes("", namespace))
            )
        return self._owned[namespace].get(owner.outline.uid, [])

    def _is_touched(self, lifetime: Lifetime) -> bool:
        """Whether a deletion may have affected an object."""
        if self._source is self._cluster:
            return lifetime.modified > self._source.oldest or self._timeline.has_ended(lifetime)
        present = self._cluster.version(lifetime.name)
        if present is None or present.created != lifetime.created:
            return True
        # A new key for encryption changes all Secrets of the cluster, and to decrypt them all would take minutes.
        return present.modified > self._source.oldest and not present.value.startswith(ENCRYPTED)

    def _index_by_owner(self, lifetimes: Iterator[Lifetime]) -> dict[str, list[Lifetime]]:
        """Index objects by the UIDs of the owners that their first or last version names."""
        oldest = self._source.oldest
        owned: dict[str, list[Lifetime]] = defaultdict(list)
        while batch := list(islice(lifetimes, _BATCH_OBJECTS)):
            versions = [
                (lifetime, revision)
                for lifetime in batch
                for revision in {max(lifetime.created, oldest), max(lifetime.modified, oldest)}
            ]
            outlines = self._reader.outlines(self._source, [(lifetime.name, at) for lifetime, at in versions])
            for (lifetime, _), outline in zip(versions, outlines, strict=True):
                for owner in outline.owners:
                    if owned[owner][-1:] != [lifetime]:
                        owned[owner].append(lifetime)
        return owned

    def _read(self, states: list[_RestorePoint], selection: ResolvedTarget | None) -> list[DeletedObject]:
        objects = self._reader.objects(self._source, [(state.lifetime.name, state.revision) for state in states])
        return [
            DeletedObject(
                replace(
                    stored,
                    exists=self._cluster.version(stored.id) is not None,
                    is_named=bool(selection and selection.names_explicitly(stored.id)),
                ),
                state.lifetime.created,
                self._timeline.times(state.intact, state.revision),
                revision=state.revision,
                created_at=state.outline.created_at,
                is_routine=state.is_routine,
                is_stale=self._source is not self._cluster and state.revision == self._source.revision,
                is_terminating=state.outline.has_deletion_begun,
                is_late=self._is_late,
                is_taken_along=state.lifetime in self._taken_along,
            )
            for state, stored in zip(states, objects, strict=True)
        ]


def _list_within_limit(lifetimes: Iterator[Lifetime]) -> list[Lifetime]:
    first = list(islice(lifetimes, MAX_OBJECTS + 1))
    if len(first) > MAX_OBJECTS:
        raise StepFailed(f"there are more than {MAX_OBJECTS:,} objects", remedy="name one resource at a time")
    return first

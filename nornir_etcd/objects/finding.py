"""Chooses the source for each target: etcd's history, or else the newest backup that has it."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field

from nornir_etcd.exceptions import BackupError, StepFailed, argument
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Catalogue, ObjectId, Stored
from nornir_etcd.objects.search import Search, Wish
from nornir_etcd.objects.source import Source
from nornir_etcd.plan.objects.request import Request, Target

MOST_BACKUPS = 10
"""Backups that are searched unless one is named. Each is fetched and unpacked, also for a mistyped name."""
Opener = Callable[[], AbstractContextManager[Source]]


@dataclass
class Findings:
    """What the sources have had so far.

    Attributes:
        wishes: those that none has fulfilled.
        needed: the namespaces and definitions that none has had.
        objects: by name. The first source that has one counts.
        searched: the names of the sources.
        notes: for the operator.
    """

    wishes: list[Wish]
    needed: set[ObjectId] = field(default_factory=set)
    objects: dict[ObjectId, Stored] = field(default_factory=dict)
    searched: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def is_complete(self) -> bool:
        """Whether no further source is needed."""
        return not self.wishes and not self.needed

    def add(self, objects: Iterable[Stored]) -> None:
        """Take the objects that are not known yet, or were only noticed."""
        for stored in objects:
            if stored.id not in self.objects or self.objects[stored.id].is_older:
                self.objects[stored.id] = stored


def wish_for(target: Target, namespace: str, catalogue: Catalogue) -> Wish:
    """Return what a target stands for. The resource of a deleted definition needs its full name.

    Raises:
        StepFailed: its resource is unknown, or it lacks a namespace.
    """
    resource = catalogue.called(target.resource)
    if resource is None and target.resource.count(".") < 2:  # noqa: PLR2004 - a group has a dot
        remedy = "if its definition was deleted too, write it in full, such as widgets.example.com"
        raise StepFailed(f"the API server has no resource {target.resource}", remedy=remedy)
    name = resource.name if resource else target.resource.lower()
    if resource and resource.is_namespaced and not namespace:
        raise StepFailed(f"{target} is in a namespace", remedy=f"name that with {argument('namespace')}")
    if target.name:
        return Wish(ObjectId(name, namespace if resource is None or resource.is_namespaced else "", target.name))
    if resource and not resource.is_namespaced:
        raise StepFailed(f"{name} are in no namespace", remedy=f"name one, as in {target}/NAME")
    return Wish(ObjectId(NAMESPACES, "", namespace), name)


def find_objects(search: Search, request: Request, openers: Callable[[], Sequence[Opener]]) -> Findings:
    """Return the objects for a request, with the namespaces and definitions that they need.

    What does not exist is searched until a source has it. What exists may be incomplete, after a deletion within it
    or an interrupted run: it is compared with the history and the newest backup only.

    Args:
        search: looks into one source.
        request: the options.
        openers: returns a function for each backup or file that opens it, the newest first.

    Raises:
        StepFailed: no source has a target.
        NornirEtcdError: a source that is needed cannot be read.
    """
    wishes = [wish_for(target, request.namespace, search.reader.catalogue) for target in request.targets]
    alive = {wish.name: created for wish in wishes if (created := _created(search, wish.name))}
    findings = Findings(wishes)
    if request.source is None:
        _look_into(search.cluster, search, request, alive, findings)
    try:
        for opened in () if findings.is_complete else openers():
            with opened() as source:
                _look_into(source, search, request, alive, findings)
            if findings.is_complete:
                break
    except BackupError as error:
        if request.source is not None or any(wish.name not in alive for wish in findings.wishes):
            raise
        findings.notes.append(f"the backups were not searched: {error}")
    if lacking := [wish.name for wish in findings.wishes if wish.name not in alive or request.source is not None]:
        raise _not_found(lacking[0], findings.searched)
    findings.add(Stored(name, "", exists=True) for name in alive if name.resource != NAMESPACES)
    return findings


def _look_into(
    source: Source, search: Search, request: Request, alive: Mapping[ObjectId, int], findings: Findings
) -> None:
    """Add what a source has. `alive` has the targets that exist, each with the revision that has created it."""
    findings.searched.append(source.name)
    is_history = source is search.cluster
    for wish in list(findings.wishes):
        created = alive.get(wish.name, 0)
        if is_history and created and wish.is_namespace:
            findings.add(search.deleted_within(source, wish))
        objects = search.with_content(source, wish, created - 1 if is_history and created else source.revision)
        findings.add(objects or ())
        if objects is not None or (created and not is_history and request.source is None):
            findings.wishes.remove(wish)
    needed = set(_missing_containers(search, findings)) if request.folder is None else set()
    findings.add(moment.stored for moment in search.reader.before_deletion(source, needed, source.revision))
    findings.needed = needed - findings.objects.keys()


def _created(search: Search, name: ObjectId) -> int:
    """Return the revision that has created an object; 0 if it does not exist, or is being deleted."""
    cluster = search.cluster
    version = cluster.version(name.key(search.reader.prefix), cluster.revision)
    is_terminating = version and any(
        stored.is_terminating for stored in search.reader.at(cluster, [name], cluster.revision)
    )
    return version.created if version and not is_terminating else 0


def _missing_containers(search: Search, findings: Findings) -> Iterator[ObjectId]:
    """Yield the namespaces and definitions that objects need, and that neither exist nor were found."""
    wanted = [stored.id for stored in findings.objects.values() if stored.body]
    names = {ObjectId(NAMESPACES, "", name.namespace) for name in wanted if name.namespace}
    names |= {ObjectId(DEFINITIONS, "", name.resource) for name in wanted if name.is_custom}
    by_key = {name.key(search.reader.prefix): name for name in names - findings.objects.keys()}
    existing = search.cluster.existing(list(by_key))
    return (name for key, name in by_key.items() if key not in existing)


def _not_found(name: ObjectId, searched: Sequence[str]) -> StepFailed:
    where = f"{searched[0]} or {len(searched) - 1} backups" if len(searched) > 2 else " or ".join(searched)  # noqa: PLR2004 - a short list
    within = f" of namespace {name.namespace}" if name.namespace else ""
    remedy = f"`nornir-etcd undelete` lists what was deleted; name an older backup with {argument('source')}"
    return StepFailed(f"{name}{within} is not in {where}, from before its deletion", remedy=remedy)

"""Parses the arguments of `undelete`: the objects to restore, the time, and the exclusions, which it also applies."""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.exceptions import InventoryError, StepFailed, argument
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Catalogue, ObjectId
from nornir_etcd.plan.undelete.accident import DeletedObject
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.util.lists import split_items
from nornir_etcd.util.times import parse_timestamp

_NAMESPACE = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_RESOURCE = "[A-Za-z0-9][A-Za-z0-9.-]{0,316}"
_NAME = r"(?!\.\.?\Z)[^/%\x00-\x1f\x7f\ud800-\udfff]{1,253}"
"""The pattern of an object's name. It is Kubernetes' most permissive one, for roles (IsValidPathSegmentName)."""
_CLOCK_SKEW = timedelta(minutes=10)
EXCLUDED = "it is excluded"


class UndeleteTarget(NamedTuple):
    """An argument such as `secret/db`, as typed. Without a name, it means all such objects in the namespace."""

    resource: str
    name: str = ""

    def __str__(self) -> str:
        return f"{self.resource}/{self.name}".rstrip("/")


class UndeleteRequest(NamedTuple):
    """The options of `undelete`.

    Attributes:
        targets: the objects to restore; without any, the deleted objects are only listed.
        namespace: the namespace of the namespaced targets.
        source: the ID of a backup, `newest`, or a file; None to search the history, then the backups.
        folder: the folder to write the objects to; None to create them in the cluster.
        via: the host with the API server; empty to use a member's host.
        at: the time whose state is restored; None for the newest state.
        exclusions: the objects and resources to skip.
    """

    targets: tuple[UndeleteTarget, ...] = ()
    namespace: str = ""
    source: str | Path | None = None
    folder: Path | None = None
    via: str = ""
    at: datetime | None = None
    exclusions: tuple[UndeleteTarget, ...] = ()


class ResolvedTarget(NamedTuple):
    """A target of `undelete` whose resource has been resolved to its full name.

    Attributes:
        name: the selected object. A namespace or a CRD also selects its objects.
        resource: the only resource that is selected within a namespace; empty for all resources.
    """

    name: ObjectId
    resource: str = ""

    def __str__(self) -> str:
        if self.resource:
            return f"{self.resource} of namespace {self.name.name}"
        if self.is_container:
            return f"{self.name} or its objects"
        return f"{self.name} of namespace {self.name.namespace}" if self.name.namespace else str(self.name)

    @property
    def is_container(self) -> bool:
        """Whether the target is a namespace or a CRD, and so includes other objects."""
        return self.name.resource in {NAMESPACES, DEFINITIONS}

    def names_explicitly(self, name: ObjectId) -> bool:
        """Whether this target names the object or its resource explicitly, and not just its namespace or owner."""
        return name.resource == self.resource if self.resource else name == self.name


def parse_targets(objects: str | Iterable[str] | None, namespace: str) -> tuple[UndeleteTarget, ...]:
    """Parse the objects to restore. A word without a slash is a namespace, or a resource if `namespace` is given.

    Raises:
        InventoryError: some words are not valid targets; the error lists them all.
    """
    targets = []
    problems = []
    if namespace and not re.fullmatch(_NAMESPACE, namespace):
        problems.append(f"{argument('namespace')}: expected the name of a namespace, found {short_repr(namespace)}")
    for word in _words(objects):
        resource, slash, name = word.partition("/")
        if slash and re.fullmatch(_RESOURCE, resource) and re.fullmatch(_NAME, name):
            targets.append(UndeleteTarget(resource, name))
        elif namespace and word != namespace and re.fullmatch(_RESOURCE, word):
            targets.append(UndeleteTarget(word))
        elif re.fullmatch(_NAMESPACE, word):
            targets.append(UndeleteTarget(NAMESPACES, word))
        else:
            problems.append(f"expected a namespace, or an object such as secret/db, found {short_repr(word)}")
    if problems:
        raise InventoryError(*problems)
    return tuple(dict.fromkeys(targets))


def parse_exclusions(objects: str | Iterable[str] | None) -> tuple[UndeleteTarget, ...]:
    """Parse the values of `--exclude`, such as `rolebindings` or `secret/db`.

    Raises:
        InventoryError: a word is neither a resource nor an object.
    """
    targets = []
    for word in _words(objects or None):
        if not re.fullmatch(f"{_RESOURCE}(/{_NAME})?", word):
            expected = "a resource such as rolebindings, or an object such as secret/db"
            raise InventoryError(f"{argument('exclude')}: expected {expected}, found {short_repr(word)}")
        targets.append(UndeleteTarget(*word.split("/")))
    return tuple(targets)


def chosen_time(at: str | datetime | None, now: datetime) -> datetime | None:
    """Parse the value of `--at`; return None if it was not given.

    Raises:
        InventoryError: the value is not a time, or is in the future, as a local time without its zone often is.
    """
    if at is None:
        return None
    time = parse_timestamp(str(at))
    if time is None:
        expected = "a time such as 2027-01-02T09:30:00Z"
        raise InventoryError(f"{argument('at')}: expected {expected}, found {short_repr(str(at))}")
    if time > now + _CLOCK_SKEW:
        raise InventoryError(
            f"{argument('at')}: {short_repr(str(at))} is in the future; a time without a zone is in UTC"
        )
    return time


def resolve_target(target: UndeleteTarget, namespace: str, catalogue: Catalogue) -> ResolvedTarget:
    """Resolve a target's resource as kubectl does. The resource of a deleted CRD must be given by its full name.

    Raises:
        StepFailed: its resource is unknown, or it lacks a namespace.
    """
    resource = catalogue.by_kubectl_name(target.resource)
    if resource is None and target.resource.count(".") < 2:  # noqa: PLR2004 - a group has a dot
        remedy = "if its definition was deleted too, write it in full, such as widgets.example.com"
        raise StepFailed(f"the API server has no resource {target.resource}", remedy=remedy)
    name = resource.name if resource else target.resource.lower()
    if resource and resource.is_namespaced and not namespace:
        raise StepFailed(f"{target} is in a namespace", remedy=f"name that with {argument('namespace')}")
    if target.name:
        return ResolvedTarget(
            ObjectId(name, namespace if resource is None or resource.is_namespaced else "", target.name)
        )
    if resource and not resource.is_namespaced:
        raise StepFailed(f"{name} are in no namespace", remedy=f"name one, as in {target}/NAME")
    return ResolvedTarget(ObjectId(NAMESPACES, "", namespace), name)


def _words(objects: object) -> list[str]:
    if objects is None:
        return []
    texts = objects if isinstance(objects, Iterable) and not isinstance(objects, str) else [objects]
    return [word for text in map(str, texts) for word in _split(text)]


def _split(text: str) -> list[str]:
    """Split an argument into targets, but keep a role's or binding's name whole: it may contain spaces and commas."""
    resource, _, name = text.strip().partition("/")
    is_one_object = re.fullmatch(_RESOURCE, resource) and re.fullmatch(_NAME, name)
    if is_one_object and ("," not in name or "role" in resource.lower()):
        return [text.strip()]
    return split_items(text) or [text]


def apply_exclusions(
    objects: Mapping[ObjectId, DeletedObject], exclusions: Sequence[UndeleteTarget], catalogue: Catalogue
) -> dict[ObjectId, DeletedObject]:
    """Return all objects, with the excluded ones marked as skipped. A namespace or a CRD excludes its objects too.

    Raises:
        StepFailed: an exclusion matches nothing. Otherwise a typo would restore the object that it was to exclude.
    """
    definitions = (deleted.stored.body for name, deleted in objects.items() if name.resource == DEFINITIONS)
    catalogue = catalogue.with_definitions(filter(None, definitions))
    result = dict(objects)
    for target in exclusions:
        resource = catalogue.by_kubectl_name(target.resource)
        full_name = resource.name if resource else target.resource.lower()
        matches = [
            name
            for name in objects
            if any(
                part.resource == full_name and target.name in {"", part.name} for part in (name, *name.prerequisites)
            )
        ]
        if not matches:
            problem = f"{argument('exclude')}: {target} is not among the objects that were found"
            raise StepFailed(problem, remedy="correct or remove it; a dry run without it shows their names")
        result |= {name: objects[name].skip(EXCLUDED) for name in matches}
    return result

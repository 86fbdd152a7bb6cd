"""What the operator wants back."""

import re
from collections.abc import Iterable
from datetime import datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.exceptions import InventoryError, StepFailed, argument
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Catalogue, ObjectId
from nornir_etcd.settings.problems import shortened
from nornir_etcd.util.lists import items_in
from nornir_etcd.util.times import time_in

_NAMESPACE = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_RESOURCE = "[A-Za-z0-9][A-Za-z0-9.-]{0,316}"
_NAME = r"(?!\.\.?\Z)[^/%\x00-\x1f\x7f\ud800-\udfff]{1,253}"
"""The widest rule, that of roles (IsValidPathSegmentName in Kubernetes)."""
_CLOCK_SKEW = timedelta(minutes=10)


class Target(NamedTuple):
    """An object, as the operator has typed its resource; without a name, all of that resource in the namespace."""

    resource: str
    name: str = ""

    def __str__(self) -> str:
        return f"{self.resource}/{self.name}".rstrip("/")


class Request(NamedTuple):
    """The options of `undelete`.

    Attributes:
        targets: what to bring back; without any, what was deleted is only listed.
        namespace: of the targets that need one.
        source: the ID of a backup, `newest`, or a file; None: the history, then the backups.
        folder: where to write the objects; None: they are created.
        via: the host with the API server; empty: that of a member.
        at: what existed at this time comes back; None: the newest state.
        exclusions: what does not come back.
    """

    targets: tuple[Target, ...] = ()
    namespace: str = ""
    source: str | Path | None = None
    folder: Path | None = None
    via: str = ""
    at: datetime | None = None
    exclusions: tuple[Target, ...] = ()


class Selection(NamedTuple):
    """A target whose resource is resolved.

    Attributes:
        name: an object. A namespace or a definition stands for its content too.
        resource: of a namespace, only this resource is wanted; empty: all.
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
        """Whether it is a namespace or a definition."""
        return self.name.resource in {NAMESPACES, DEFINITIONS}

    def names(self, name: ObjectId) -> bool:
        """Whether the operator has named an object itself, or its resource."""
        return name.resource == self.resource if self.resource else name == self.name


def targets_in(objects: str | Iterable[str] | None, namespace: str) -> tuple[Target, ...]:
    """Return the targets that some words name. A single word is a namespace, or a resource if a namespace is given.

    Raises:
        InventoryError: with every word that is none.
    """
    targets = []
    problems = []
    if namespace and not re.fullmatch(_NAMESPACE, namespace):
        problems.append(f"{argument('namespace')}: expected the name of a namespace, found {shortened(namespace)}")
    for word in _words(objects):
        resource, slash, name = word.partition("/")
        if slash and re.fullmatch(_RESOURCE, resource) and re.fullmatch(_NAME, name):
            targets.append(Target(resource, name))
        elif namespace and word != namespace and re.fullmatch(_RESOURCE, word):
            targets.append(Target(word))
        elif re.fullmatch(_NAMESPACE, word):
            targets.append(Target(NAMESPACES, word))
        else:
            problems.append(f"expected a namespace, or an object such as secret/db, found {shortened(word)}")
    if problems:
        raise InventoryError(*problems)
    return tuple(dict.fromkeys(targets))


def exclusions_in(objects: str | Iterable[str] | None) -> tuple[Target, ...]:
    """Return the objects and resources that some words name.

    Raises:
        InventoryError: a word is neither.
    """
    targets = []
    for word in _words(objects or None):
        if not re.fullmatch(f"{_RESOURCE}(/{_NAME})?", word):
            expected = "a resource such as rolebindings, or an object such as secret/db"
            raise InventoryError(f"{argument('exclude')}: expected {expected}, found {shortened(word)}")
        targets.append(Target(*word.split("/")))
    return tuple(targets)


def chosen_time(at: str | datetime | None, now: datetime) -> datetime | None:
    """Return the time that the operator has chosen.

    Raises:
        InventoryError: it is no time, or is in the future, as a local time without its zone often is.
    """
    if at is None:
        return None
    time = time_in(str(at))
    if time is None:
        expected = "a time such as 2027-01-02T09:30:00Z"
        raise InventoryError(f"{argument('at')}: expected {expected}, found {shortened(str(at))}")
    if time > now + _CLOCK_SKEW:
        raise InventoryError(
            f"{argument('at')}: {shortened(str(at))} is in the future; a time without a zone is in UTC"
        )
    return time


def selection_for(target: Target, namespace: str, catalogue: Catalogue) -> Selection:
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
        return Selection(ObjectId(name, namespace if resource is None or resource.is_namespaced else "", target.name))
    if resource and not resource.is_namespaced:
        raise StepFailed(f"{name} are in no namespace", remedy=f"name one, as in {target}/NAME")
    return Selection(ObjectId(NAMESPACES, "", namespace), name)


def _words(objects: object) -> list[str]:
    if objects is None:
        return []
    texts = objects if isinstance(objects, Iterable) and not isinstance(objects, str) else [objects]
    return [word for text in map(str, texts) for word in _split(text)]


def _split(text: str) -> list[str]:
    """Return the items of a list. The name of a role or a binding may itself contain spaces and commas."""
    resource, _, name = text.strip().partition("/")
    is_one_object = re.fullmatch(_RESOURCE, resource) and re.fullmatch(_NAME, name)
    if is_one_object and ("," not in name or "role" in resource.lower()):
        return [text.strip()]
    return items_in(text) or [text]

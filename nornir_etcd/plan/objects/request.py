"""What the operator wants back. Pure: no I/O."""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.objects import NAMESPACES
from nornir_etcd.notation.lists import items_in
from nornir_etcd.settings.problems import shortened

_NAMESPACE = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_RESOURCE = "[A-Za-z0-9][A-Za-z0-9.-]{0,316}"
_NAME = r"(?!\.\.?\Z)[^/%\x00-\x1f\x7f\ud800-\udfff]{1,253}"
"""The widest rule, that of roles (IsValidPathSegmentName in Kubernetes)."""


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
    """

    targets: tuple[Target, ...] = ()
    namespace: str = ""
    source: str | Path | None = None
    folder: Path | None = None
    via: str = ""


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


def _words(objects: object) -> list[str]:
    if objects is None:
        return []
    texts = objects if isinstance(objects, Iterable) and not isinstance(objects, str) else [objects]
    return [word for text in map(str, texts) for word in items_in(text) or [text]]

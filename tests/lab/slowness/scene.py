"""What the function of a cause gets, and what it returns."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from contextlib import AbstractContextManager, ExitStack
    from random import Random

    from nornir_etcd.lab.node import Node
    from tests.lab.slowness.stage import Stage

RESOURCES = ("pods", "configmaps", "secrets", "events", "replicasets", "jobs")
NAMESPACES = ("shop", "billing", "monitoring", "staging", "search")
PROGRAMS = ("importer", "indexer", "transcoder", "log-shipper", "report-job")


class Expected(NamedTuple):
    """The code of the finding, and the facts that the first line must have."""

    code: str
    mentions: tuple[str, ...]
    may_be_harmless: bool = False
    """Whether requests may stay fast. The first line then names it after "not slow"."""


class Scene(NamedTuple):
    stage: Stage
    victim: str
    random: Random
    undo: ExitStack

    @property
    def node(self) -> Node:
        return self.stage.lab.node(self.victim)

    @property
    def pid(self) -> int:
        return self.stage.pid(self.victim)

    def keep[Value](self, change: AbstractContextManager[Value]) -> Value:
        """Make a change that lasts as long as the cause."""
        return self.undo.enter_context(change)

    def draw_prefix(self) -> str:
        """Return a prefix whose keys the next `settle` deletes."""
        prefix = f"/registry/{self.random.choice(RESOURCES)}/{self.random.choice(NAMESPACES)}/"
        self.stage.junk.add(prefix)
        return prefix

    def draw_peer(self) -> str:
        return self.random.choice(self.stage.peers(self.victim))

"""The output of a script in which each line has a kind, a space and a value."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple


class Rows(NamedTuple):
    """The values of the lines by their kind. The script describes the kinds."""

    values: Mapping[str, Sequence[str]]

    @classmethod
    def parse(cls, text: str) -> Rows:
        """Return the lines of a text."""
        values: dict[str, list[str]] = {}
        for line in text.split("\n"):
            kind, _, value = line.partition(" ")
            values.setdefault(kind, []).append(value)
        return cls(values)

    def all(self, kind: str) -> Sequence[str]:
        """Return the values of a kind."""
        return self.values.get(kind, ())

    def first(self, kind: str) -> str:
        """Return the first value of a kind; empty if there is none."""
        return next(iter(self.all(kind)), "")

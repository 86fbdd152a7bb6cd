"""Parses script output in which each line has the format `KIND VALUE`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple


class ScriptRows(NamedTuple):
    """The `KIND VALUE` lines of a script's output, grouped by kind. Each script documents its kinds."""

    values: Mapping[str, Sequence[str]]

    @classmethod
    def parse(cls, text: str) -> ScriptRows:
        """Group the lines of a script's output by their first word."""
        values: dict[str, list[str]] = {}
        for line in text.split("\n"):
            kind, _, value = line.partition(" ")
            values.setdefault(kind, []).append(value)
        return cls(values)

    def all(self, kind: str) -> Sequence[str]:
        """Return the values of all lines that begin with `kind`."""
        return self.values.get(kind, ())

    def first(self, kind: str) -> str:
        """Return the value of the first line that begins with `kind`; empty if there is none."""
        return next(iter(self.all(kind)), "")

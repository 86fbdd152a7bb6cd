"""A value that was not or could not be read. It never counts as absent or as good."""

from dataclasses import dataclass
from typing import TypeVar, Union

T = TypeVar("T")


@dataclass(frozen=True)
class Unknown:
    """A value that could not be read, and why."""

    reason: str


Maybe = Union[T, Unknown]  # noqa: UP007 - a generic alias with a TypeVar needs Union on Python 3.10

NOT_READ = Unknown("not read")
NOT_ASKED = "not asked"
"""The start of `MemberReport.ssh` if a host was deliberately not read. Stored reports have it, so it cannot change."""

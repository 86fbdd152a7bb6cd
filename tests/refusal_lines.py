"""Refusals as a user reads them."""

from collections.abc import Iterable


def as_lines(refusals: Iterable[object]) -> tuple[str, ...]:
    """Return the line of each refusal."""
    return tuple(map(str, refusals))

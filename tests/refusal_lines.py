"""Refusals as a user reads them."""

from collections.abc import Iterable


def as_lines(refusals: Iterable[object]) -> tuple[str, ...]:
    """Return the line of each refusal."""
    return tuple(map(str, refusals))


def as_line(refusal: object | None) -> str:
    """Return the line of a refusal or a fault; empty for None."""
    return "" if refusal is None else str(refusal)

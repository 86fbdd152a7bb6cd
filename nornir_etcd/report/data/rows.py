"""Rows of plain values."""

from collections.abc import Iterable, Sequence
from typing import Any


class Rows(list[dict[str, Any]]):
    """The content of a `Table`."""

    def __init__(
        self, title: str, columns: Sequence[str], rows: Iterable[Iterable[Any]], shown: Sequence[str] = ()
    ) -> None:
        super().__init__(dict(zip(columns, row, strict=True)) for row in rows)
        self.title = title
        self.columns = list(columns)
        self.shown = list(shown or columns)

"""The data of a table, which the formats can use without importing `Table`."""

from collections.abc import Iterable, Sequence
from typing import Any


class Rows(list[dict[str, Any]]):
    """The data of a `Table`: a dictionary for each row, with a title and the names of the columns."""

    def __init__(
        self, title: str, columns: Sequence[str], rows: Iterable[Iterable[Any]], shown: Sequence[str] = ()
    ) -> None:
        super().__init__(dict(zip(columns, row, strict=True)) for row in rows)
        self.title = title
        self.columns = list(columns)
        self.shown = list(shown or columns)

"""Rows of plain values, which also display themselves. Formats are found by name, as in `report.model`."""

from collections.abc import Iterable, Sequence
from pkgutil import resolve_name
from typing import Any


class Table(list[dict[str, Any]]):
    """A list with a dictionary for each row. Values are text, numbers, booleans, times, or None if they are unknown.

    `pandas.DataFrame`, `csv.DictWriter` and rich take it as it is. Terminals and notebooks show its main columns.

    Attributes:
        title: what it contains.
        columns: the keys of each row.
        shown: the main columns.
    """

    def __init__(
        self, title: str, columns: Sequence[str], rows: Iterable[Iterable[Any]], shown: Sequence[str] = ()
    ) -> None:
        super().__init__(dict(zip(columns, row, strict=True)) for row in rows)
        self.title = title
        self.columns = list(columns)
        self.shown = list(shown or columns)

    def __rich__(self) -> object:
        return resolve_name("nornir_etcd.report.console:table_view")(self)

    def __repr__(self) -> str:
        return str(resolve_name("nornir_etcd.report.console:table_text")(self))

    def _repr_html_(self) -> str:
        return str(resolve_name("nornir_etcd.report.html:to_cell")(self))

"""Rows of plain values, which also display themselves. Formats are imported when they are used."""

from nornir_etcd.report.data.rows import Rows


class Table(Rows):
    """A list with a dictionary for each row. Values are text, numbers, booleans, times, or None if they are unknown.

    `pandas.DataFrame`, `csv.DictWriter` and rich take it as it is. Terminals and notebooks show its main columns.

    Attributes:
        title: what it contains.
        columns: the keys of each row.
        shown: the main columns.
    """

    def __rich__(self) -> object:
        from nornir_etcd.report.console import table_view

        return table_view(self)

    def __repr__(self) -> str:
        from nornir_etcd.report.console import table_text

        return table_text(self)

    def _repr_html_(self) -> str:
        from nornir_etcd.report.html import to_cell

        return to_cell(self)

"""The result of `Report.table`: rows of plain values that terminals and notebooks can display."""

from nornir_etcd.report.data.rows import Rows


class Table(Rows):
    """A list with a dictionary for each row. Values are text, numbers, booleans, times, or None if they are unknown.

    `pandas.DataFrame`, `csv.DictWriter` and rich take it as it is. Terminals and notebooks show its main columns.

    Attributes:
        title: the name of the table, and the time of its report.
        columns: the keys of each row.
        shown: the main columns.
    """

    def __rich__(self) -> object:
        from nornir_etcd.report.console import table_view  # noqa: PLC0415 - loads rich

        return table_view(self)

    def __repr__(self) -> str:
        from nornir_etcd.report.console import table_text  # noqa: PLC0415 - loads rich

        return table_text(self)

    def _repr_html_(self) -> str:
        from nornir_etcd.report.html import to_cell  # noqa: PLC0415 - loads jinja2

        return to_cell(self)

"""Formats the values of `Report.table` for terminals and notebooks."""

from datetime import datetime

from nornir_etcd.report import figures
from nornir_etcd.report.diagnosis.text import FIGURES, figure_text
from nornir_etcd.report.task_output import shortened
from nornir_etcd.util.escape import escape_controls

_BYTE_COLUMNS = ("db_size", "db_size_in_use", "db_quota", "size", "former_size")


def cell_text(column: str, value: object) -> str:
    """Return a table's value as one readable line. The column's name decides the unit of a number."""
    if isinstance(value, datetime):
        return figures.moment(value)
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, int) and column in _BYTE_COLUMNS:
        return figures.size(value)
    if isinstance(value, float) and column in FIGURES:
        return figure_text(value, FIGURES[column][1])
    if isinstance(value, float):
        return figures.duration(value)  # Every other float in these tables is a number of seconds.
    if isinstance(value, str) and column == "output":
        value = shortened(value)
    return "-" if value is None else escape_controls(" ".join(str(value).split()))

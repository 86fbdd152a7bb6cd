"""The values of a table as text."""

from datetime import datetime

from nornir_etcd.report import figures
from nornir_etcd.report.task_output import shortened
from nornir_etcd.util.escape import harmless

_BYTES = ("db_size", "db_size_in_use", "db_quota", "size", "former_size")


def cell_text(column: str, value: object) -> str:
    """Return a value of a table for readers, in one line."""
    if isinstance(value, datetime):
        return figures.moment(value)
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, int) and column in _BYTES:
        return figures.size(value)
    if isinstance(value, float):
        return figures.duration(value)  # all are seconds
    if isinstance(value, str) and column == "output":
        value = shortened(value)
    return "-" if value is None else harmless(" ".join(str(value).split()))

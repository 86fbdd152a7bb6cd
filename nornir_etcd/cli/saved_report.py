"""Reads a saved report from a file or a pipe."""

from collections.abc import Callable
from pathlib import Path

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.document import from_json
from nornir_etcd.report.model import Report
from nornir_etcd.util import textfile

MAX_BYTES = 512 * textfile.MIB
"""`verify` writes 81 kB for each cluster of three members, and PowerShell saves twice as many."""


def read_report(path: Path, warn: Callable[[str], None]) -> Report:
    """Return the report in a file, see `from_json`.

    Args:
        path: the file.
        warn: called with a line for each kind of text that is left out.

    Raises:
        InventoryError: the file cannot be read, or has no report.
    """
    with textfile.errors_named(path):
        try:
            return from_json(_text(path), lambda note: warn(f"{path}: {note}"))
        except ValueError as error:
            raise InventoryError(f"{path}: expected a report of nornir-etcd, found {error}") from None
        except MemoryError:
            pass  # its traceback holds all that was read, and a message needs memory too
        raise MemoryError


def _text(path: Path) -> str:
    content = textfile.read_bytes(path, MAX_BYTES)
    if not content:
        raise ValueError("no JSON: the file is empty")
    return textfile.output_text(content, path)

"""Reads a saved report from a file or a pipe."""

from collections.abc import Callable
from pathlib import Path

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.document import from_json
from nornir_etcd.report.model import Report
from nornir_etcd.util import textfile

MAX_BYTES = 512 * textfile.MIB
"""The size limit for a saved report. `verify` writes 81 kB for a cluster of three, and PowerShell doubles that."""


def read_report(path: Path, warn: Callable[[str], None]) -> Report:
    """Read the report in a file. `from_json` describes what the file may contain.

    Args:
        path: the file or pipe.
        warn: a function that gets a warning if parts of the file are skipped.

    Raises:
        InventoryError: the file cannot be read, or has no report.
    """
    with textfile.convert_read_errors(path):
        try:
            return from_json(_read_text(path), lambda note: warn(f"{path}: {note}"))
        except ValueError as error:
            raise InventoryError(f"{path}: expected a report of nornir-etcd, found {error}") from None
        except MemoryError:
            pass  # The traceback holds all that was read. Raising a new error frees that memory for the message.
        raise MemoryError


def _read_text(path: Path) -> str:
    content = textfile.read_bytes(path, MAX_BYTES)
    if not content:
        raise ValueError("no JSON: the file is empty")
    return textfile.decode_output(content, path)

"""Reads a saved report from a file or a pipe."""

import codecs
import json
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
    # `json.loads` would take the bytes, but not several reports, nor other text around them.
    encoding = json.detect_encoding(content)
    try:
        # An incremental decoder drops the incomplete last character of a run that was killed.
        text = codecs.getincrementaldecoder(encoding)().decode(content)
    except UnicodeDecodeError:
        text = textfile.decode_text(content, path, encoding)  # It fails too, and names the line and the cause.
    # Concatenated files each have their own mark. After a crash, a file may end with blocks of zeros.
    return text.replace("\ufeff", "").rstrip("\0")

"""The work of `nornir-etcd report show`, `report diff` and `report schema`."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from traceback import clear_frames
from typing import Literal

from nornir_etcd.cli import prompts
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, one_line
from nornir_etcd.report.diff import differences, differences_to_json, got_worse, to_text
from nornir_etcd.report.document import report_schema
from nornir_etcd.report.model import Report
from nornir_etcd.report.saved import read_report
from nornir_etcd.util import textfile


def show_report(report: Path, *, verbose: bool) -> None:
    """Print the report that is saved at this path."""
    with _exit_on_any_error(report):
        _read_file_or_stdin(report).print(verbose=verbose)


def print_differences(before: Path, after: Path, output_format: Literal["text", "json"]) -> bool:
    """Print the differences between two saved reports, and return whether anything got worse."""
    with _exit_on_any_error(before, after):
        changes = differences(_read_file_or_stdin(before), _read_file_or_stdin(after))
        sys.stdout.write((differences_to_json if output_format == "json" else to_text)(changes))
        sys.stdout.flush()
    return got_worse(changes)


def print_schema() -> None:
    """Print the JSON Schema of a report."""
    print(json.dumps(report_schema(), indent=2))  # noqa: T201 - requested by the user


def _read_file_or_stdin(path: Path) -> Report:

    return read_report(textfile.STDIN if str(path) == "-" else path, prompts.warn)


@contextmanager
def _exit_on_any_error(*paths: Path) -> Iterator[None]:
    """Turn any error in the block into one line and exit code 2. Python would exit with 1, which means "got worse"."""
    with prompts.exit_on_error():
        try:
            yield
        except NornirEtcdError:
            raise
        except Exception as error:
            clear_frames(error.__traceback__)  # The frames hold the reports, and the message needs memory too.
            cause = "too little memory" if isinstance(error, MemoryError) else one_line(error)
            raise InventoryError(f"{' and '.join(map(str, paths))}: cannot be shown: {cause}") from error

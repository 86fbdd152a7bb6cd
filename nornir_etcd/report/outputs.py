"""Writes the report to files. The suffix selects the format. Each file is replaced atomically."""

import logging
import os
from collections.abc import Callable, Iterator, Sequence
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path
from typing import Any, TypeVar

from nornir_etcd.exceptions import InventoryError, NornirEtcdError, argument, one_line
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.util import textfile

logger = logging.getLogger(__name__)
_Report = TypeVar("_Report", bound=ReportData)
"""A user's format takes the public class, which imports this module."""


# Each format is imported when it is used, so that a run loads only those that it writes.
def _json(report: ReportData) -> str:
    from nornir_etcd.report.json_text import to_json  # noqa: PLC0415

    return to_json(report)


def _json_lines(report: ReportData) -> str:
    from nornir_etcd.report.json_text import to_json_lines  # noqa: PLC0415

    return to_json_lines(report)


def _markdown(report: ReportData) -> str:
    from nornir_etcd.report.markdown import to_markdown  # noqa: PLC0415

    return to_markdown(report)


def _html(report: ReportData) -> str:
    from nornir_etcd.report.html import to_html  # noqa: PLC0415

    return to_html(report)


def _junit(report: ReportData) -> str:
    from nornir_etcd.report.junit import to_junit  # noqa: PLC0415

    return to_junit(report)


def _prometheus(report: ReportData, path: Path | None = None) -> str:
    from nornir_etcd.report.metrics_folder import owners_beside  # noqa: PLC0415
    from nornir_etcd.report.prometheus import to_prometheus  # noqa: PLC0415

    return to_prometheus(report, owners_beside(path) if path else ())


FORMS: dict[str, Callable[[Any], str]] = {
    ".json": _json,
    ".jsonl": _json_lines,
    ".md": _markdown,
    ".html": _html,
    ".xml": _junit,
    ".prom": _prometheus,
}
"""Suffix -> format. `.xml` is JUnit; `.prom` is for the textfile collector of Prometheus' node exporter."""
_SHIPPED = dict(FORMS)
GROUP = "nornir_etcd.outputs"
"""Formats of other packages. The entry point's name is the suffix without its dot; it returns a `Report` as text.
They take precedence over those of this package, which may get more formats in later releases."""
PROM_MODE = 0o644
"""The node exporter runs as a different user. It must be able to read the file, regardless of the run's umask."""


def output(suffix: str) -> Callable[[Callable[[_Report], str]], Callable[[_Report], str]]:
    """Declare a function that returns a report as text, for files with this suffix.

    Args:
        suffix: such as `.csv`.
    """

    def declare(form: Callable[[_Report], str]) -> Callable[[_Report], str]:
        FORMS[suffix.lower()] = form
        return form

    return declare


def has_shipped_format(path: Path) -> bool:
    """Return whether a file gets a format of this package, and not that of a user or of another package."""
    suffix = path.suffix.lower()
    return suffix in _SHIPPED and FORMS[suffix] is _SHIPPED[suffix] and suffix not in _plugins()


def save_report(report: ReportData, path: Path, *, as_json: bool = False) -> None:
    """Write a report to one file.

    Args:
        report: the report.
        path: the file.
        as_json: write what `from_json` reads, whichever format a user has for the suffix.

    Raises:
        NornirEtcdError: there is no format for this suffix, or the file cannot be written.
    """
    if problem := _problem(path):
        raise InventoryError(problem)
    if error := _write(path, report, _json if as_json else None):
        raise NornirEtcdError(str(path), expected="a file that can be written", found=error)


def check_outputs(paths: Sequence[Path], name: str = "output") -> None:
    """Check before the run whether a report can be written to the paths in the argument with this name.

    Raises:
        InventoryError: with every path that cannot be used.
    """
    problems = [problem for path in paths if (problem := _problem(path))]
    if problems:
        raise InventoryError(*(f"{argument(name)}: {problem}" for problem in problems))


def write_outputs(paths: Sequence[Path], report: ReportData) -> Iterator[str]:
    """Write the report to all paths. Yield a line for each path that could not be written."""
    for path in paths:
        if error := _write(path, report):
            yield f"{argument('output')}: {path}: {error}"


def _write(path: Path, report: ReportData, form: Callable[[ReportData], str] | None = None) -> str:
    """Write one file. Return why it could not be written, or an empty string."""
    try:
        form = form or FORMS.get(path.suffix.lower(), FORMS[".json"])
        text = _prometheus(report, path) if form is _prometheus else form(report)
        if textfile.is_device(path):
            with os.fdopen(textfile.opened(path, os.O_WRONLY), "wb") as stream:
                stream.write(text.encode(errors="backslashreplace"))
        else:
            textfile.write(path, text, PROM_MODE if path.suffix.lower() == ".prom" else None)
    except OSError as error:
        return error.strerror or str(error)
    except Exception as error:  # an error in one format must not prevent the others
        logger.exception("output: %s", path)
        return f"internal error: {type(error).__name__}; see the log"
    return ""


def _problem(path: Path) -> str:
    try:
        with textfile.folder_of(path) as (folder, _):
            writable = os.access(".", os.W_OK | os.X_OK, dir_fd=folder)
    except PermissionError as error:
        return f"{path}: {error.strerror}"
    except OSError:
        writable = False
    if textfile.is_device(path):
        return "" if os.access(path, os.W_OK) else f"expected something that can be written to, found {path}"
    if path.is_dir() or not writable:
        return f"expected a file in a folder that can be written, found {path}"
    return _load_format(path)


def _plugins() -> dict[str, EntryPoint]:
    return {f".{entry.name.lower()}": entry for entry in entry_points(group=GROUP)}


def _load_format(path: Path) -> str:
    """Load the format of another package for a path, if there is one. Return the problem if the path has no format."""
    suffix = path.suffix.lower()
    if FORMS.get(suffix) is not _SHIPPED.get(suffix):  # it is loaded, or a program has declared it
        return ""
    plugins = _plugins()
    if suffix not in plugins:
        return "" if suffix in FORMS else f"expected a name that ends in {', '.join(FORMS | plugins)}, found {path}"
    try:
        FORMS[suffix] = plugins[suffix].load()
    except Exception as error:  # noqa: BLE001 - the module of another package may raise anything
        return f"{path}: {plugins[suffix].value} cannot be loaded: {type(error).__name__}: {one_line(error)}"
    return ""

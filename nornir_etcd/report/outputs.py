"""Writes the report to files. The suffix selects the format. Each file is replaced atomically."""

import logging
import os
from collections.abc import Callable, Iterator, Sequence
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path
from typing import Any

from nornir_etcd.exceptions import InventoryError, NornirEtcdError, argument, one_line
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.json_text import to_json, to_json_lines
from nornir_etcd.report.junit import to_junit
from nornir_etcd.util import textfile

logger = logging.getLogger(__name__)


def _markdown(report: ReportData) -> str:
    from nornir_etcd.report.markdown import to_markdown  # noqa: PLC0415 - loads rich

    return to_markdown(report)


def _html(report: ReportData) -> str:
    from nornir_etcd.report.html import to_html  # noqa: PLC0415 - loads jinja2

    return to_html(report)


def _prometheus(report: ReportData, path: Path | None = None) -> str:
    from nornir_etcd.report.metrics_folder import metrics_for_file  # noqa: PLC0415 - loads prometheus_client

    return metrics_for_file(report, path)


RENDERERS: dict[str, Callable[[Any], str]] = {
    ".json": to_json,
    ".jsonl": to_json_lines,
    ".md": _markdown,
    ".html": _html,
    ".xml": to_junit,
    ".prom": _prometheus,
}
"""The function that renders each format, by file suffix. `.xml` is JUnit; `.prom` is for the node exporter."""
_BUILT_IN_FORMATS = dict(RENDERERS)
GROUP = "nornir_etcd.outputs"
"""The entry point group for the formats of other packages.

An entry point's name is the suffix without its dot, and its function returns a `Report` as text. These formats take
precedence over the built-in formats, to which later releases may add.
"""
PROM_MODE = 0o644
"""The mode of .prom files. The node exporter runs as another user, and must read them whatever the umask is."""


def output[Report: ReportData](suffix: str) -> Callable[[Callable[[Report], str]], Callable[[Report], str]]:
    """Declare a function that returns a report as text, for files with this suffix.

    Args:
        suffix: such as `.csv`.
    """

    def declare(render: Callable[[Report], str]) -> Callable[[Report], str]:
        RENDERERS[suffix.lower()] = render
        return render

    return declare


def has_shipped_format(path: Path) -> bool:
    """Return whether a file's suffix selects a built-in format, and not the format of a user or another package."""
    suffix = path.suffix.lower()
    return suffix in _BUILT_IN_FORMATS and RENDERERS[suffix] is _BUILT_IN_FORMATS[suffix] and suffix not in _plugins()


def save_report(report: ReportData, path: Path, *, as_json: bool = False) -> None:
    """Write a report to one file.

    Args:
        report: the report.
        path: the file.
        as_json: write the built-in JSON format, even if a user has declared another format for the suffix.

    Raises:
        NornirEtcdError: there is no format for this suffix, or the file cannot be written.
    """
    if problem := _path_problem(path):
        raise InventoryError(problem)
    if error := _write(path, report, to_json if as_json else None):
        raise NornirEtcdError(str(path), expected="a file that can be written", found=error)


def check_outputs(paths: Sequence[Path], name: str = "output") -> None:
    """Check before a run that a report can be written to each path. `name` is the argument that errors mention.

    Raises:
        InventoryError: with every path that cannot be used.
    """
    problems = [problem for path in paths if (problem := _path_problem(path))]
    if problems:
        raise InventoryError(*(f"{argument(name)}: {problem}" for problem in problems))


def write_outputs(paths: Sequence[Path], report: ReportData) -> Iterator[str]:
    """Write the report to all paths. Yield a line for each path that could not be written."""
    for path in paths:
        if error := _write(path, report):
            yield f"{argument('output')}: {path}: {error}"


def _write(path: Path, report: ReportData, render: Callable[[ReportData], str] | None = None) -> str:
    """Write one file. Return why it could not be written, or an empty string."""
    try:
        render = render or RENDERERS.get(path.suffix.lower(), RENDERERS[".json"])
        text = _prometheus(report, path) if render is _prometheus else render(report)
        if textfile.is_device(path):
            with os.fdopen(textfile.open_safely(path, os.O_WRONLY), "wb") as stream:
                stream.write(text.encode(errors="backslashreplace"))
        else:
            textfile.write(path, text, PROM_MODE if path.suffix.lower() == ".prom" else None)
    except OSError as error:
        return error.strerror or str(error)
    except Exception as error:  # An error in one format must not prevent the other files.
        logger.exception("output: %s", path)
        return f"internal error: {type(error).__name__}; see the log"
    return ""


def _path_problem(path: Path) -> str:
    try:
        with textfile.open_parent_folder(path) as (folder, _):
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
    # The plugin is already loaded, or a program has declared a format.
    if RENDERERS.get(suffix) is not _BUILT_IN_FORMATS.get(suffix):
        return ""
    plugins = _plugins()
    if suffix not in plugins:
        return (
            ""
            if suffix in RENDERERS
            else f"expected a name that ends in {', '.join(RENDERERS | plugins)}, found {path}"
        )
    try:
        RENDERERS[suffix] = plugins[suffix].load()
    except Exception as error:  # noqa: BLE001 - the module of another package may raise anything
        return f"{path}: {plugins[suffix].value} cannot be loaded: {type(error).__name__}: {one_line(error)}"
    return ""

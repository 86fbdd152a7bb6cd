"""Makes Nornir's messages readable in a log: one line each, without the arguments of tasks, which fill pages."""

import logging
import sys
from collections.abc import Iterable

from nornir.core.exceptions import NornirSubTaskError

from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.util.escape import harmless

_FAILED_LOGS: set[str] = set()


class _HarmlessFormatter(logging.Formatter):
    """Escapes text from hosts, so that it cannot control the terminal that shows the log."""

    def __init__(self, formatter: logging.Formatter) -> None:
        super().__init__()
        self._formatter = formatter

    def format(self, record: logging.LogRecord) -> str:
        return harmless(self._formatter.format(record))


def make_readable(loggers: Iterable[str]) -> None:
    """Shorten and escape all lines of a workspace's log. If it cannot be written, that is reported once."""
    for handler in {handler for name in loggers for handler in logging.getLogger(name).handlers}:
        if readable not in handler.filters:
            _make_readable(handler)


def _make_readable(handler: logging.Handler) -> None:
    def report_failure(_record: logging.LogRecord) -> None:
        path = str(getattr(handler, "baseFilename", ""))  # each logger has its own handler for it
        if path not in _FAILED_LOGS:
            _FAILED_LOGS.add(path)
            error = sys.exc_info()[1]
            line = f"error: the log {path} cannot be written: {getattr(error, 'strerror', None) or error}"
            print(harmless(line), file=sys.stderr, flush=True)  # noqa: T201 - instead of logging's traceback

    handler.addFilter(readable)
    handler.handleError = report_failure  # type: ignore[assignment, method-assign]  # Nornir creates the handler
    if handler.formatter is not None:
        handler.setFormatter(_HarmlessFormatter(handler.formatter))


def shorten_our_tasks() -> None:
    """Shorten what Nornir logs about this package's tasks, however the log is configured. Other lines stay."""
    for name in ("nornir.core", "nornir.core.task"):
        logging.getLogger(name).addFilter(_readable_if_ours)  # only once


def _readable_if_ours(record: logging.LogRecord) -> bool:
    match record.args:
        case (str(), dict(arguments), int()):
            is_ours = any(type(value).__module__.startswith("nornir_etcd.") for value in arguments.values())
        case _:
            error = sys.exc_info()[1]
            while isinstance(error, NornirSubTaskError):
                error = error.result.exception
            is_ours = isinstance(error, NornirEtcdError)
    return not is_ours or readable(record)


def readable(record: logging.LogRecord) -> bool:
    """Shorten a record, and return whether to log it. A filter for loggers and their handlers.

    This program's own tasks are left out, because it logs its steps itself. The error of a subtask was already logged
    for that subtask. Only an internal error keeps its traceback.
    """
    match record.args:
        case (str(task), dict(arguments), int(hosts)) if record.name == "nornir.core":
            record.msg = "task %s: %d hosts"
            record.args = (task, hosts)
            return not task.startswith("_") and arguments.get("severity_level") != logging.DEBUG
        case (str(host), str(), str()) if record.name == "nornir.core.task":
            error = sys.exc_info()[1]
            if isinstance(error, NornirEtcdError):
                line = harmless(str(error))
                record.msg = "%s"
                record.args = (line if line.startswith(host) else f"{host}: {line}",)
            return not isinstance(error, NornirSubTaskError)
    return True

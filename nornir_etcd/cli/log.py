"""Makes Nornir's messages readable in a log: one line each, without the arguments of tasks, which fill pages."""

import logging
import sys

from nornir.core.exceptions import NornirSubTaskError

from nornir_etcd.cli import prompts
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.report.exit_codes import USAGE
from nornir_etcd.report.text import harmless

_FAILED_LOGS: set[str] = set()


class _HarmlessFormatter(logging.Formatter):
    """Escapes text from hosts, so that it cannot control the terminal that shows the log."""

    def __init__(self, formatter: logging.Formatter) -> None:
        super().__init__()
        self._formatter = formatter

    def format(self, record: logging.LogRecord) -> str:
        return harmless(self._formatter.format(record))


def make_readable(handler: logging.Handler) -> None:
    """Shorten and escape the lines of a log. If it cannot be written, that is reported once, without a traceback."""

    def report_failure(_record: logging.LogRecord) -> None:
        path = str(getattr(handler, "baseFilename", ""))  # each logger has its own handler for it
        if path not in _FAILED_LOGS:
            _FAILED_LOGS.add(path)
            error = sys.exc_info()[1]
            prompts.refuse(USAGE, f"the log {path} cannot be written: {getattr(error, 'strerror', None) or error}")

    handler.addFilter(readable)
    handler.handleError = report_failure  # type: ignore[assignment, method-assign]  # Nornir creates the handler
    if handler.formatter is not None:
        handler.setFormatter(_HarmlessFormatter(handler.formatter))


def readable(record: logging.LogRecord) -> bool:
    """Shorten a record, and return whether to log it. A filter for log handlers.

    This program's own tasks are left out, because it logs its steps itself. The error of a subtask was already logged
    for that subtask. Only an internal error keeps its traceback.
    """
    match record.args:
        case (str(task), dict(arguments), int(hosts)) if record.name == "nornir.core":
            record.msg, record.args = "task %s: %d hosts", (task, hosts)
            return not task.startswith("_") and arguments.get("severity_level") != logging.DEBUG
        case (str(host), str(), str()) if record.name == "nornir.core.task":
            error = sys.exc_info()[1]
            if isinstance(error, NornirEtcdError):
                line = str(error)
                record.msg, record.args = "%s", (line if line.startswith(host) else f"{host}: {line}",)
            return not isinstance(error, NornirSubTaskError)
    return True

"""Makes Nornir's messages readable in a log: one line each, without the arguments of tasks, which fill pages."""

import inspect
import logging
import sys
from collections.abc import Callable, Iterable
from functools import partial

from nornir.core.exceptions import NornirSubTaskError

from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.util.backlog import write_in_order
from nornir_etcd.util.escape import escape_controls

_FAILED_LOGS: set[str] = set()


class _EscapingFormatter(logging.Formatter):
    """A formatter that escapes control characters, so that text from hosts cannot control a reader's terminal."""

    def __init__(self, formatter: logging.Formatter) -> None:
        super().__init__()
        self._formatter = formatter

    def format(self, record: logging.LogRecord) -> str:
        return escape_controls(self._formatter.format(record))


def make_readable(loggers: Iterable[str]) -> None:
    """Make the handlers of these loggers shorten and escape all lines, and report a write error only once."""
    for handler in {handler for name in loggers for handler in logging.getLogger(name).handlers}:
        if shorten_record not in handler.filters:
            _make_readable(handler)


def _make_readable(handler: logging.Handler) -> None:
    def report_failure(_record: logging.LogRecord) -> None:
        path = str(getattr(handler, "baseFilename", ""))  # Several handlers may write to the same file.
        if path not in _FAILED_LOGS:
            _FAILED_LOGS.add(path)
            error = sys.exc_info()[1]
            line = f"error: the log {path} cannot be written: {getattr(error, 'strerror', None) or error}"
            write_in_order(partial(print, escape_controls(line), file=sys.stderr, flush=True))

    handler.addFilter(shorten_record)
    handler.handleError = report_failure  # type: ignore[assignment, method-assign]  # Nornir creates the handler
    if handler.formatter is not None:
        handler.setFormatter(_EscapingFormatter(handler.formatter))


def shorten_our_tasks() -> None:
    """Shorten what Nornir logs about this package's tasks, however the log is configured. Other lines stay."""
    for name in ("nornir.core", "nornir.core.task"):
        logging.getLogger(name).addFilter(_shorten_if_ours)  # Adding the same filter again has no effect.


def hide_arguments(task: Callable[..., object]) -> None:
    """Keep a task's arguments, which may be secret, out of Nornir's log, however the log is configured.

    A record has only the name of the call, which the caller may choose. So a call with another name is recognised by
    arguments that fit the task.
    """
    _, *parameters = inspect.signature(task).parameters.values()
    required = {parameter.name for parameter in parameters if parameter.default is parameter.empty}
    allowed = {"severity_level", *(parameter.name for parameter in parameters)}

    def shorten_call(record: logging.LogRecord) -> bool:
        match record.args:
            case (str(name), dict(arguments), int()):
                is_call = name == task.__name__ or required <= arguments.keys() <= allowed
                return not is_call or shorten_record(record)
        return True

    logging.getLogger("nornir.core").addFilter(shorten_call)


def _shorten_if_ours(record: logging.LogRecord) -> bool:
    match record.args:
        case (str(), dict(arguments), int()):
            is_ours = any(type(value).__module__.startswith("nornir_etcd.") for value in arguments.values())
        case _:
            error = record.exc_info[1] if record.exc_info else None
            while isinstance(error, NornirSubTaskError):
                error = error.result.exception
            is_ours = isinstance(error, NornirEtcdError)
    return not is_ours or shorten_record(record)


def shorten_record(record: logging.LogRecord) -> bool:
    """Shorten a record, and return whether to log it. This is a filter for loggers and their handlers.

    The start of an internal task is not logged, because the package logs its steps itself. Nor is the error of a task
    whose subtask has already logged it. Only an internal error keeps its traceback.
    """
    match record.args:
        case (str(task), dict(arguments), int(hosts)) if record.name == "nornir.core":
            record.msg = "task %s: %d hosts"
            record.args = (task, hosts)
            return not task.startswith("_") and arguments.get("severity_level") != logging.DEBUG
        case (str(host), str()) if record.name == "nornir.core.task" and record.exc_info:
            error = record.exc_info[1]
            if isinstance(error, NornirEtcdError):
                line = escape_controls(str(error))
                record.exc_info = None
                record.msg = "%s"
                record.args = (line if line.startswith(host) else f"{host}: {line}",)
            return not isinstance(error, NornirSubTaskError)
    return True

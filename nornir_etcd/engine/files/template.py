"""Renders a user's template with nornir-jinja2, and treats whitespace as Ansible's module `template` does."""

import re
import traceback
from collections.abc import Callable, ItemsView, Iterable, Iterator, KeysView, Mapping, ValuesView
from pathlib import Path
from typing import Any

import jinja2
from jinja2.runtime import Context
from jinja2.utils import missing
from nornir.core.inventory import Host
from nornir.core.task import Task
from nornir_jinja2.plugins.tasks import template_string

from nornir_etcd.engine.files.filters import FILTERS, TESTS
from nornir_etcd.engine.files.variables import AllHosts, BrokenVariable
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, one_line
from nornir_etcd.pki.keys import contains_key
from nornir_etcd.settings.layers import nearest_hint
from nornir_etcd.util import textfile

_HEADER = "#jinja2:"
_MAIN_FILE = "<template>"
"""The name that Jinja's tracebacks have for a template from a string."""


class _Undefined(jinja2.StrictUndefined):
    """An undefined value that also fails inside a list or a mapping, where Jinja would print "Undefined"."""

    def __repr__(self) -> str:
        return str(self)


class _IncludeLoader(jinja2.BaseLoader):
    """Reads included templates like all files of users, so a byte-order mark does not reach the host."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.paths: set[str] = set()

    def get_source(self, environment: jinja2.Environment, template: str) -> tuple[str, str, None]:  # noqa: ARG002 - Jinja's interface
        path = self._folder / template
        if not path.is_file():
            raise jinja2.TemplateNotFound(str(path))
        self.paths.add(str(path))
        return textfile.read(path), str(path), None


def render_template(
    task: Task,
    path: Path,
    arguments: Mapping[str, Any],
    filters: Mapping[str, Callable[..., Any]],
    *,
    secret: bool | None,
) -> str:
    """Render a template for the task's host.

    Raises:
        InventoryError: it cannot be read or rendered. The error only quotes values if `secret` is False.
    """
    if not all(isinstance(argument, Mapping) for argument in (arguments, filters)):
        raise InventoryError("variables, filters: expected a dictionary")
    source, options = _split_header(textfile.read(path), path)
    variables = AllHosts(task.nornir).variables_of(task.host, arguments)
    loader = _IncludeLoader(path.parent)
    environment = jinja2.Environment(loader=loader, undefined=_Undefined, finalize=_finalize, **options)  # noqa: S701 - no HTML
    environment.tests.update(TESTS)
    environment.context_class = _context_class(variables, task.host)
    try:
        # As a subtask, it would show the text to processors, and log an error with its traceback.
        text: str = template_string(task, source, {**FILTERS, **filters}, environment).result
    except Exception as error:  # noqa: BLE001 - a template may raise anything
        place = _error_place(error, path, loader.paths)
        raise InventoryError(f"{place}: {_error_cause(error, variables, secret=secret)}") from None
    if not text:
        return ""
    # Jinja drops the last newline of a template, and the one after a block.
    return text + "\n" * (_final_newlines(source) - _final_newlines(text))


def _final_newlines(text: str) -> int:
    return len(text) - len(text.rstrip("\n"))


def _split_header(source: str, path: Path) -> tuple[str, dict[str, Any]]:
    """Return the template and Jinja's options. Ansible's header becomes a comment, which keeps the line numbers."""
    options = {"trim_blocks": True}
    if not source.startswith(_HEADER):
        return source, options
    header, _, body = source.partition("\n")
    for entry in header.removeprefix(_HEADER).split(","):
        option = re.fullmatch(r"""\s*(trim_blocks|lstrip_blocks)\s*:\s*(?:(True|["'][Tt]rue["'])|False)\s*""", entry)
        if option is None:
            raise InventoryError(
                f"{path} line 1: {_HEADER} can only set trim_blocks and lstrip_blocks, to True or False"
            )
        options[option[1]] = bool(option[2])
    comment = "{##}\n" if options["trim_blocks"] else "{#\n#}"
    return comment + body, options


def _finalize(value: object) -> object:
    """Print None as nothing, and the result of a filter such as `map` as a list, as Ansible does."""
    if value is None:
        return ""
    return list(value) if isinstance(value, Iterator | KeysView | ValuesView | ItemsView) else value


def _context_class(variables: Mapping[str, Any], host: Host) -> type[Context]:
    """Return a class of contexts that look up only the variables that a template names."""

    class LazyContext(Context):
        def resolve_or_missing(self, key: str) -> Any:
            value = super().resolve_or_missing(key)
            # A user's variable may have the name of a predefined one, such as `namespace` or `host`.
            is_predefined = value is host or value is self.environment.globals.get(key, missing)
            return variables.get(key, value) if is_predefined else value

    return LazyContext


def _error_place(error: Exception, path: Path, included: set[str]) -> str:
    if isinstance(error, jinja2.TemplateSyntaxError):
        return f"{error.filename or path} line {error.lineno}"
    if isinstance(error, BrokenVariable):  # Jinja looks variables up before the line that uses them.
        return str(path)
    for frame in reversed(traceback.extract_tb(error.__traceback__)):
        if frame.filename in {_MAIN_FILE, *included}:
            return f"{path if frame.filename == _MAIN_FILE else frame.filename} line {frame.lineno}"
    return str(path)


def _error_cause(error: Exception, names: Iterable[str], *, secret: bool | None) -> str:
    """Return why a template has failed. Names are always shown, but other messages may quote a secret value."""
    message = one_line(error)
    if isinstance(error, NornirEtcdError):
        return message
    if isinstance(error, jinja2.TemplateError):
        if undefined := re.fullmatch(r"'(\w+)' is undefined", message):
            name = undefined[1]
            hint = "; Ansible's facts are not gathered" if name.startswith("ansible_") else nearest_hint(name, names)
            return f"{message}{hint}; set it in the inventory, or pass it in variables"
        if unknown := re.match(r"No (filter|test) named '[\w.]+'", message):
            remedy = "pass a function for it in filters" if unknown[1] == "filter" else "use Jinja's own tests"
            return f"{unknown[0]}; {remedy}"
        if isinstance(error, jinja2.TemplateSyntaxError | jinja2.TemplateNotFound) and not secret:
            return f"{type(error).__name__}: {message}"
    return _cause_with_values(error, secret=secret)


def _cause_with_values(error: Exception, *, secret: bool | None) -> str:
    message = one_line(error)
    problem = type(error).__name__
    if isinstance(error, BrokenVariable):
        name, message = error.args
        problem = f"the variable {name} cannot be rendered"
    if contains_key(message.encode(errors="replace")):
        return f"{problem}; its message has a private key"
    if secret is False:
        return f"{problem}: {message}"
    return f"{problem}; pass secret=False to see the message, which may quote values"

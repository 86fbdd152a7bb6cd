"""Variables in layers: determines which value applies to a host, and renders its Jinja references."""

import difflib
import functools
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple, NoReturn

from jinja2 import StrictUndefined, Template, TemplateSyntaxError, UndefinedError, meta
from jinja2.exceptions import SecurityError
from jinja2.runtime import Context
from jinja2.sandbox import ImmutableSandboxedEnvironment

from nornir_etcd.settings.problems import short_repr, shown_name
from nornir_etcd.util.quantities import parse_bytes

DEFAULTS = "the role's defaults"

_BARE_NAME = r"(?a)\{\{\s*([A-Za-z_]\w*)\s*\}\}"
_MAX_DEPTH = 8
_MAX_REFERENCES = 50
_MAX_POWER = 1024
_MAX_MESSAGE_LENGTH = 200
_DIGITS = r"[0-9]"
_WORD_SEPARATOR = r"[-_. ]"
_MAX_TYPOS = 2
_MAX_TYPO_RATE = 0.15


class HostVariables(NamedTuple):
    """A host in the inventory as plain data.

    Args:
        name: the host's name in the inventory.
        hostname: the address for Nornir's connections, if one is set.
        layers: the variables, nearest first: the host's, each group's in Nornir's order, and the defaults'. Each layer
            has a name for messages ("host master-1", "group etcd", "defaults"). The data is unchecked YAML: if it is
            not a mapping, that is reported as a problem of the host.
    """

    name: str
    hostname: str | None
    layers: tuple[tuple[str, object], ...]


class Unresolvable(Exception):
    """A variable cannot be rendered. The reason is recorded in `Variables.problems`."""


class _Sandbox(ImmutableSandboxedEnvironment):
    """Jinja's sandbox. It also rejects operators that can fill the memory or never end."""

    intercepted_binops = frozenset({"*", "**"})

    def call_binop(self, context: Context, operator: str, first: Any, second: Any) -> Any:
        are_numbers = isinstance(first, (int, float)) and isinstance(second, (int, float))
        if not are_numbers or (operator == "**" and max(abs(first), abs(second)) > _MAX_POWER):
            raise SecurityError(f"{operator} is for numbers, and for powers of small ones")
        return super().call_binop(context, operator, first, second)


_ENVIRONMENT = _Sandbox(undefined=StrictUndefined, keep_trailing_newline=True, autoescape=False)
_ENVIRONMENT.globals = {"range": _ENVIRONMENT.globals["range"]}  # This is the sandbox's `range`, whose size is limited.
_ENVIRONMENT.filters["bytes"] = parse_bytes


@functools.lru_cache(maxsize=1024)
def _compile(text: str) -> tuple[Template, frozenset[str]]:
    """Compile a Jinja template, and return it with the names of the variables that it uses."""
    return _ENVIRONMENT.from_string(text), frozenset(meta.find_undeclared_variables(_ENVIRONMENT.parse(text)))


class Variables:
    """The variables of one host, rendered on access.

    Args:
        layers: the name and the variables of each layer, the highest precedence first.
        facts: values for names that no layer sets. They are never rendered.

    Attributes:
        problems: (variable, text) for each variable that cannot be rendered.
        references: the names that each rendered variable uses.
    """

    def __init__(self, layers: Iterable[tuple[str, Mapping[Any, Any]]], facts: Mapping[str, Any]) -> None:
        self._raw: dict[str, Any] = {}
        self._sources: dict[str, str] = {}
        for source, data in layers:
            for key, value in data.items():
                if isinstance(key, str) and key not in self._raw:
                    self._raw[key] = value
                    self._sources[key] = source
        self._values: dict[str, Any] = {key: value for key, value in facts.items() if key not in self._raw}
        self._failed: set[str] = set()
        self._chain: list[str] = []  # The stack of variables that are being rendered; each refers to the next.
        self.problems: list[tuple[str, str]] = []
        self.references: dict[str, frozenset[str]] = {}

    def __contains__(self, key: str) -> bool:
        return key in self._raw or key in self._values

    def raw(self, key: str) -> Any:
        """Return a variable's value without rendering its Jinja."""
        return self._raw[key] if key in self._raw else self._values[key]

    def source(self, key: str) -> str:
        """Return the name of the layer that sets a variable; empty if no layer does."""
        return self._sources.get(key, "")

    def resolve(self, keys: Iterable[str]) -> dict[str, Any]:
        """Return the rendered values of these variables, skipping any that are unset or cannot be rendered."""
        values = {}
        for key in filter(self.__contains__, keys):
            with suppress(Unresolvable):
                values[key] = self.value(key)
        return values

    def value(self, key: str) -> Any:
        """Return a variable's rendered value.

        Raises:
            Unresolvable: the variable cannot be rendered. The reason is added to `problems` once.
        """
        if key in self._values:
            return self._values[key]
        if key in self._chain:
            cycle = [*self._chain[self._chain.index(key) :], key]
            self._fail(f"refers to itself: {' -> '.join(map(shown_name, cycle))}", key)
        if key in self._failed:
            raise Unresolvable(key)
        self._chain.append(key)
        try:
            if len(self._chain) > _MAX_REFERENCES:
                self._fail(f"refers to others that refer to others, more than {_MAX_REFERENCES} deep", self._chain[0])
            self._values[key] = self._render_value(self._raw[key], 0)
        except Unresolvable:
            self._failed.add(key)
            raise
        finally:
            self._chain.pop()
        return self._values[key]

    def _fail(self, text: str, key: str = "") -> NoReturn:
        self.problems.append((key or self._chain[-1], text))
        raise Unresolvable(key)

    def _render_value(self, value: Any, depth: int) -> Any:
        if depth > _MAX_DEPTH:
            self._fail(f"lists and mappings are nested more than {_MAX_DEPTH} deep")
        if isinstance(value, str) and any(mark in value for mark in ("{{", "{%", "{#")):
            return self._render_template(value)
        if isinstance(value, Mapping):
            return {key: self._render_value(item, depth + 1) for key, item in value.items()}
        return [self._render_value(item, depth + 1) for item in value] if isinstance(value, (list, tuple)) else value

    def _render_template(self, text: str) -> Any:
        try:
            template, names = _compile(text)
        except Exception as error:  # noqa: BLE001 - compiled Jinja code can raise anything
            reason = error.message if isinstance(error, TemplateSyntaxError) else type(error).__name__
            self._fail(f"{short_repr(text)} is not valid Jinja: {reason}")
        key = self._chain[-1]
        self.references[key] = self.references.get(key, frozenset()) | names
        reference = re.fullmatch(_BARE_NAME, text)
        if reference and reference[1] in self:
            return self.value(reference[1])  # A bare reference keeps the value's type: a list stays a list.
        values = {name: self.value(name) for name in sorted(names) if name in self}
        try:
            return template.render(values)
        except Exception as error:  # noqa: BLE001 - a template may raise anything
            self._fail(f"{short_repr(text)} {self._explain_error(error, names)}")

    def _explain_error(self, error: Exception, names: Iterable[str]) -> str:
        """Return a phrase that explains a rendering error. `names` are the variables that the template uses."""
        message = str(error)[:_MAX_MESSAGE_LENGTH]
        if isinstance(error, SecurityError):
            return f"is refused: {message}"
        if not isinstance(error, UndefinedError):
            return f"cannot be rendered: {type(error).__name__}: {message}"
        missing = next((name for name in names if error.message == f"'{name}' is undefined"), "")
        if not missing:
            return f"cannot be rendered: {message}"
        return (
            f"refers to {missing}, which is not defined{nearest_hint(missing, self._raw.keys() | self._values.keys())}"
        )


def nearest_hint(name: str, variables: Iterable[str]) -> str:
    """Return a hint with the most similar variable, for the end of a message; empty if there is none."""
    similar = difflib.get_close_matches(name, variables, 1)
    return f"; nearest is {shown_name(similar[0])}" if similar else ""


@functools.lru_cache(maxsize=4096)
def intended_variable(name: str, valid_names: tuple[str, ...]) -> str:
    """Return the variable that a misspelt name probably means, or an empty string.

    A name counts as misspelt if only case, dashes and underscores differ, or if it has the same number of words and at
    most two letters differ (one mistyped or two swapped). Names with a different word or digit do not count:
    etcd_backup_dir, etcdctl_version, registry2.
    """
    return (
        "" if name in valid_names else next((variable for variable in valid_names if _is_misspelt(name, variable)), "")
    )


def _is_misspelt(name: str, variable: str) -> bool:
    letters, expected = (re.sub(_WORD_SEPARATOR, "", text).lower() for text in (name, variable))
    if letters == expected:
        return True
    has_same_words = len(re.split(_WORD_SEPARATOR, name)) == len(re.split(_WORD_SEPARATOR, variable))
    has_same_digits = re.findall(_DIGITS, name) == re.findall(_DIGITS, variable)
    if not has_same_words or not has_same_digits or abs(len(letters) - len(expected)) > _MAX_TYPOS:
        return False
    blocks = difflib.SequenceMatcher(None, letters, expected, autojunk=False).get_matching_blocks()
    total = len(letters) + len(expected)
    return total - 2 * sum(block.size for block in blocks) <= min(_MAX_TYPOS, _MAX_TYPO_RATE * total)

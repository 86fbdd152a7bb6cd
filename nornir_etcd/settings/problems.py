"""Describes problems with the inventory's variables, and formats each problem as one line."""

import re
import reprlib
from collections.abc import Iterable
from typing import NamedTuple

from nornir_etcd.util.escape import printable

_MAX_NAME_LENGTH = 100


_SECRETS = (
    r"(?i)(AGE-SECRET-KEY-)\w+",
    r"(?s)(:/{1,2}[^/:\[]{0,256}:).{0,1024}(?=@)",
    r"(?s)(:/[^?]{0,1024}\?).+",
    r"(?i)((?:AccountKey|SharedAccessSignature|\bsig)=)[^;]+",
)
"""Patterns for what messages must never show: a private age key, the password or the token in a URL, and the key in a
connection string of Azure. The first group stays."""


class _RedactingRepr(reprlib.Repr):
    def repr_str(self, x: str, level: int) -> str:
        for secret in _SECRETS:
            x = re.sub(secret, r"\1...", x)
        return super().repr_str(x, level)

    def repr_int(self, x: int, level: int) -> str:
        str(x)  # This raises ValueError if x is too long, for which Python would show a memory address.
        return super().repr_int(x, level)


_REPR = _RedactingRepr()
_REPR.maxstring = _REPR.maxother = _REPR.maxlong = 80
_REPR.maxlevel = 3


class InvalidValue(ValueError):
    """A variable's value is invalid.

    Args:
        expected: the allowed values.
        remedy: what the operator can do, if it does not follow from `expected`.
    """

    def __init__(self, expected: str, remedy: str = "") -> None:
        self.expected = expected
        self.remedy = remedy
        super().__init__(expected, remedy)

    def message_for(self, value: str) -> str:
        """Return the message "expected X, found VALUE; REMEDY" for the invalid value."""
        if value == "None":
            return f"expected {self.expected}, found no value; set one, or remove the variable"
        return f"expected {self.expected}, found {value}" + (f"; {self.remedy}" if self.remedy else "")


def short_repr(value: object) -> str:
    """Return a short, one-line repr of any value for a message, with secrets hidden."""
    try:
        return " ".join(_REPR.repr(value).split())
    except ValueError, RecursionError:  # An integer is too long to convert, or a list contains itself.
        return f"a value of type {type(value).__name__}"


def shown_value(value: object) -> str:
    """Return the `short_repr` of a value that must be one line. It names a line break, which is easy to overlook."""
    has_line_break = isinstance(value, str) and re.search("[\r\n]", value)
    return f"{short_repr(value)} with a line break" if has_line_break else short_repr(value)


def shown_name(name: object) -> str:
    """Return the name of a host, variable or layer for a message."""
    plain = (
        isinstance(name, str) and name.isprintable() and name == name.strip() != "" and len(name) <= _MAX_NAME_LENGTH
    )
    return str(name) if plain else short_repr(name)


class VariableProblem(NamedTuple):
    """A problem or warning about an inventory variable of a host or of a whole cluster."""

    subject: str  # name of the host, or "cluster NAME"
    key: str  # the variable
    text: str
    source: str = ""  # the layer that set the variable: "group etcd"; empty if none did


def problem_lines(problems: Iterable[VariableProblem]) -> tuple[str, ...]:
    """Return problems as lines. If hosts have the same problem from the same layer, one line names the layer."""
    groups: dict[tuple[str, str, str], list[VariableProblem]] = {}
    for problem in dict.fromkeys(problems):
        # Without a layer, the hosts have no common source.
        key = (problem.source or problem.subject, problem.key, problem.text)
        groups.setdefault(key, []).append(problem)
    return tuple(_format_problem(group[0], len(group)) for group in groups.values())


def _format_problem(problem: VariableProblem, host_count: int) -> str:
    text = f"{shown_name(problem.key)}: {problem.text}" if problem.key else problem.text
    if host_count > 1:
        line = f"{shown_name(problem.source)} ({host_count} hosts): {text}"
    elif problem.source in {"", f"host {problem.subject}"}:
        line = f"{shown_name(problem.subject)}: {text}"
    else:
        line = f"{shown_name(problem.subject)}: {text} (set in {shown_name(problem.source)})"
    # The line may contain control characters from a template.
    return printable(" ".join(line.split()), "?")

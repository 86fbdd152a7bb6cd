"""Problems with an inventory, each in one line."""

import re
import reprlib
from collections.abc import Iterable
from typing import NamedTuple

from nornir_etcd.util.escape import printable

_MAX_NAME = 100


_PRIVATE_KEY = r"(?i)(AGE-SECRET-KEY-)\w+"
"""In place of a public key, for example. It must not get into a message or log."""


class _Short(reprlib.Repr):
    def repr_str(self, x: str, level: int) -> str:
        return super().repr_str(re.sub(_PRIVATE_KEY, r"\1...", x), level)

    def repr_int(self, x: int, level: int) -> str:
        str(x)  # raises ValueError if x is too long; Python 3.14 would show an address in memory
        return super().repr_int(x, level)


_REPR = _Short()
_REPR.maxstring = _REPR.maxother = _REPR.maxlong = 80
_REPR.maxlevel = 3


class Unwanted(ValueError):
    """A value is not allowed.

    Args:
        expected: the allowed values.
        remedy: what the operator can do, if it does not follow from `expected`.
    """

    def __init__(self, expected: str, remedy: str = "") -> None:
        self.expected = expected
        self.remedy = remedy
        super().__init__(expected, remedy)

    def against(self, value: str) -> str:
        """Return the problem as text: expected, found, remedy."""
        if value == "None":
            return f"expected {self.expected}, found no value; set one, or remove the variable"
        return f"expected {self.expected}, found {value}" + (f"; {self.remedy}" if self.remedy else "")


def shortened(value: object) -> str:
    """Return any value for a message, shortened and on one line."""
    try:
        return " ".join(_REPR.repr(value).split())
    except (ValueError, RecursionError):  # an integer too long for Python to convert; a list that contains itself
        return f"a value of type {type(value).__name__}"


def shown_name(name: object) -> str:
    """Return the name of a host, variable or layer for a message."""
    plain = isinstance(name, str) and name.isprintable() and name == name.strip() != "" and len(name) <= _MAX_NAME
    return str(name) if plain else shortened(name)


class VariableProblem(NamedTuple):
    """A problem or warning for a host or a whole cluster."""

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
    return tuple(_line(group[0], len(group)) for group in groups.values())


def _line(problem: VariableProblem, hosts: int) -> str:
    text = f"{shown_name(problem.key)}: {problem.text}" if problem.key else problem.text
    if hosts > 1:
        line = f"{shown_name(problem.source)} ({hosts} hosts): {text}"
    elif problem.source in {"", f"host {problem.subject}"}:
        line = f"{shown_name(problem.subject)}: {text}"
    else:
        line = f"{shown_name(problem.subject)}: {text} (set in {shown_name(problem.source)})"
    # It may contain text from a template.
    return printable(" ".join(line.split()), "?")

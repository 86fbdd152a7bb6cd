"""Describes the errors of PyYAML and ruamel.yaml in one line.

Their own messages quote lines of the file, which may hold a password.
"""

import re
from typing import Any

TOO_DEEP = "lists or mappings are nested too deeply"
_QUOTED = r"""(?s)( with value| from|(?<=alias)|(?<=anchor)|(?<=handle)|(?<=tag)) ['"].*"""
"""The end of a parser's sentence that quotes a value. A password may begin with *, & or !, like an alias or a tag."""
_NO_BREAK_SPACE = r"(^ *|:)\xa0"


def describe_error(error: Any, label: str = "") -> str:
    """Return the line and column of an error, and the parser's sentence: what it was reading, and what it found.

    Args:
        error: what the library has raised.
        label: a text to put between the position and the sentence.
    """
    if isinstance(error, RecursionError):
        return label + TOO_DEEP
    if not hasattr(error, "problem_mark"):
        return f"{label}a character, an escape, a %YAML line or a value with a tag cannot be read"
    mark = error.problem_mark or error.context_mark
    context = _without_values(error.context)
    problem = _without_values(error.problem)
    if mark is None:
        return label + problem
    if context and error.context_mark and error.context_mark.index != mark.index:
        context += f" that begins at {_position(error.context_mark)}"
    sentence = ", ".join(filter(None, (context, problem)))
    return f"{_position(mark)}: {label}{sentence}{_remedy(problem, mark)}"


def _position(mark: Any) -> str:
    return f"line {mark.line + 1}, column {mark.column + 1}"


def _without_values(text: str | None) -> str:
    return " ".join(re.sub(_QUOTED, "", text or "").split())


def _remedy(problem: str, mark: Any) -> str:
    """Return what to do if the parser's sentence does not suggest it; otherwise empty."""
    if r"character '\t'" in problem:
        return "; YAML does not allow a tab here, so indent with spaces"
    if problem.endswith(("undefined alias", "for the tag", "undefined tag handle")):
        return "; put the value in quotes if it is text"
    # The parser only notices a no-break space on the following line.
    lines = (getattr(mark, "buffer", None) or "")[: mark.index + 1].split("\n")
    for number, line in list(enumerate(lines, 1))[-2:]:
        if re.search(_NO_BREAK_SPACE, line):
            return f"; replace the no-break space in line {number} with a space"
    return ""

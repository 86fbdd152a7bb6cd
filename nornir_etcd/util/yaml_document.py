"""Loads users' YAML within size limits, and reports the line and the cause of a problem."""

import re
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.constructor import ConstructorError
from ruamel.yaml.error import MarkedYAMLError
from ruamel.yaml.nodes import Node
from ruamel.yaml.reader import ReaderError

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util.yaml_limits import ERRORS_WITHOUT_POSITION, check_limits

_QUOTED = r"(alias|anchor|from|handle|tag|value) ['\"].*"
"""The part of a parser's message that quotes the file. It is removed, since a password may begin with *, & or !."""
_TAB = r"character '\t' that cannot start"
_INVALID_KEY = "the document that begins here has a key that is repeated, or is not text"
_SECRET = r"(?i)pass|pwd|secret|token|credential|key"  # noqa: S105 - no secret
"""A pattern for the names of keys whose values must not appear in a message."""


def load(text: str, source: object, kind: str = "safe") -> Any:
    """Return the content of a YAML document.

    Args:
        text: the document.
        source: the document's name in messages, such as its path.
        kind: ruamel's `typ`: safe, or rt to keep tags and quotes.

    Raises:
        InventoryError: the document is invalid. The message has the line and the cause, but no secret values.
    """
    yaml = YAML(typ=kind, pure=True)  # ruamel's optional C parser only knows YAML 1.1.
    yaml.preserve_quotes = True  # For Ansible, "no" is only a string if it keeps its quotes.
    yaml.Constructor = type("Constructor", (_Constructor, yaml.Constructor), {})
    try:
        check_limits(text, source)
        return yaml.load(text)
    except _RefusedValue as error:
        position = error.node.start_mark.index
        problem = _describe_invalid_value(error.node, text)
    except MarkedYAMLError as error:
        position, problem = _describe_syntax_error(
            str(error.problem), error.problem_mark.index if error.problem_mark else 0, text
        )
    except ReaderError as error:
        position = error.position
        problem = f"the control character U+{error.character:04X} is not allowed; remove it"
    except MemoryError:
        raise InventoryError(f"{source}: not enough memory to read it") from None
    except ERRORS_WITHOUT_POSITION:
        raise InventoryError(f"{source}: not valid YAML: a %YAML line or an escape cannot be read") from None
    line = text.count("\n", 0, position) + 1
    raise InventoryError(f"{source}: line {line}: {problem}")


class _RefusedValue(Exception):
    """A value cannot be converted to the type that YAML infers for it, such as the date 2026-13-01."""

    def __init__(self, node: Node) -> None:
        self.node = node
        super().__init__()


class _Constructor:
    """A mixin for ruamel's constructors that adds the value's position to their errors."""

    def construct_object(self, node: Node, deep: bool = False) -> Any:
        try:
            return super().construct_object(node, deep)  # type: ignore[misc]  # a mixin
        except ERRORS_WITHOUT_POSITION:
            raise _RefusedValue(node) from None

    def construct_document(self, node: Node) -> Any:
        """Build the document, and catch errors in collections, which are filled after `construct_object` returns."""
        try:
            return super().construct_document(node)  # type: ignore[misc]  # a mixin
        except ERRORS_WITHOUT_POSITION:
            raise ConstructorError(problem=_INVALID_KEY, problem_mark=node.start_mark) from None


def _describe_syntax_error(cause: str, position: int, text: str) -> tuple[int, str]:
    """Return the position and the description of a syntax error.

    The parser only notices a no-break space on the following line, so the previous line is searched too.
    """
    if _TAB in cause:
        return position, "YAML does not allow a tab here; indent with spaces"
    begin = text.rfind("\n", 0, max(text.rfind("\n", 0, position), 0)) + 1
    if space := re.search(r"(?m)(^ *|:)\xa0", text[begin : position + 1]):
        return begin + space.start(), "YAML does not allow a no-break space here; replace it with a space"
    cause = re.sub(_QUOTED, r"\1", " ".join(cause.split()))
    return position, f"not valid YAML: {cause}"


def _describe_invalid_value(node: Node, text: str) -> str:
    """Return the message for a value that does not fit its type.

    The value is only quoted if its key is on the same line and does not suggest a secret.
    """
    kinds = {"timestamp": "a date that exists", "int": "a number", "float": "a number"}
    expected = kinds.get(str(node.tag).rpartition(":")[2], "a value that fits its tag")
    name, is_named, _ = text[: node.start_mark.index].rpartition("\n")[2].rpartition(":")
    value = repr(node.value)[:40] if is_named and not re.search(_SECRET, name) else "something else"
    return f"expected {expected}, found {value}; put it in quotes if it is text"

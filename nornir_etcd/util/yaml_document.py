"""Loads the YAML of users within limits, and names the line and the cause of a problem."""

import re
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.constructor import ConstructorError
from ruamel.yaml.error import MarkedYAMLError
from ruamel.yaml.nodes import Node
from ruamel.yaml.reader import ReaderError

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util.yaml_limits import UNMARKED, check_limits

_QUOTED = r"(alias|anchor|from|handle|tag|value) ['\"].*"
"""The part of YAML's messages that quotes the file: an unquoted password may begin with `*`, `&` or `!`."""
_TAB = r"character '\t' that cannot start"
_ODD_KEY = "the document that begins here has a key that is repeated, or is not text"
_SECRET = r"(?i)pass|pwd|secret|token|credential|key"  # noqa: S105 - no secret
"""Part of a name whose value no message shows."""


def load(text: str, source: object, kind: str = "safe") -> Any:
    """Return the content of a YAML document.

    Args:
        text: the document.
        source: what a message calls it, such as its path.
        kind: ruamel's `typ`: safe, or rt to keep tags and quotes.

    Raises:
        InventoryError: it cannot be read; with the line and the cause, but without values, because they may be secrets.
    """
    yaml = YAML(typ=kind, pure=True)  # its parser in C, if that is installed, only knows YAML 1.1
    yaml.preserve_quotes = True  # for Ansible, "no" is a string only with them
    yaml.Constructor = type("Constructor", (_Constructor, yaml.Constructor), {})
    try:
        check_limits(text, source)
        return yaml.load(text)
    except _RefusedValue as error:
        at = error.node.start_mark.index
        problem = _refused(error.node, text)
    except MarkedYAMLError as error:
        at, problem = _syntax(str(error.problem), error.problem_mark.index if error.problem_mark else 0, text)
    except ReaderError as error:
        at = error.position
        problem = f"the control character U+{error.character:04X} is not allowed; remove it"
    except MemoryError:
        raise InventoryError(f"{source}: not enough memory to read it") from None
    except UNMARKED:
        raise InventoryError(f"{source}: not valid YAML: a %YAML line or an escape cannot be read") from None
    line = text.count("\n", 0, at) + 1
    raise InventoryError(f"{source}: line {line}: {problem}")


class _RefusedValue(Exception):
    """A value is not what YAML takes it for, such as a date."""

    def __init__(self, node: Node) -> None:
        self.node = node
        super().__init__()


class _Constructor:
    """Adds the value's place to the errors of a YAML constructor."""

    def construct_object(self, node: Node, deep: bool = False) -> Any:
        try:
            return super().construct_object(node, deep)  # type: ignore[misc]  # a mixin
        except UNMARKED:
            raise _RefusedValue(node) from None

    def construct_document(self, node: Node) -> Any:
        """Lists and mappings are filled after `construct_object` has returned them."""
        try:
            return super().construct_document(node)  # type: ignore[misc]  # a mixin
        except UNMARKED:
            raise ConstructorError(problem=_ODD_KEY, problem_mark=node.start_mark) from None


def _syntax(cause: str, at: int, text: str) -> tuple[int, str]:
    """Return the position of a syntax error, and why it is one. A no-break space is only noticed on the next line."""
    if _TAB in cause:
        return at, "YAML does not allow a tab here; indent with spaces"
    begin = text.rfind("\n", 0, max(text.rfind("\n", 0, at), 0)) + 1
    if space := re.search(r"(?m)(^ *|:)\xa0", text[begin : at + 1]):
        return begin + space.start(), "YAML does not allow a no-break space here; replace it with a space"
    cause = re.sub(_QUOTED, r"\1", " ".join(cause.split()))
    return at, f"not valid YAML: {cause}"


def _refused(node: Node, text: str) -> str:
    """Return why a value is refused. It is only shown if its name is on the same line and is not that of a secret."""
    kinds = {"timestamp": "a date that exists", "int": "a number", "float": "a number"}
    expected = kinds.get(str(node.tag).rpartition(":")[2], "a value that fits its tag")
    name, is_named, _ = text[: node.start_mark.index].rpartition("\n")[2].rpartition(":")
    value = repr(node.value)[:40] if is_named and not re.search(_SECRET, name) else "something else"
    return f"expected {expected}, found {value}; put it in quotes if it is text"

"""Loads users' YAML, limits what its aliases expand to, and reports the position and the cause of a problem."""

from pathlib import Path
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.constructor import ConstructorError
from ruamel.yaml.error import YAMLError
from ruamel.yaml.nodes import MappingNode, Node, ScalarNode
from ruamel.yaml.reader import ReaderError

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util.textfile import convert_read_errors, decode_text, read_bytes
from nornir_etcd.util.yaml_errors import TOO_DEEP, describe_error

MAX_VALUES = 2_000_000
MAX_CHARACTERS = 200_000_000
"""The maximum size of a document with its aliases expanded, which is also how `MAX_VALUES` counts.

Ten lines of aliases can expand to a billion values.
"""
_ERRORS_WITHOUT_POSITION = (ArithmeticError, AssertionError, AttributeError, LookupError, TypeError, ValueError)
"""The built-in errors, without a position, that ruamel.yaml raises for some invalid documents."""
_EXPECTED = {"timestamp": "a date that exists", "int": "a number", "float": "a number"}


def read(path: Path, kind: str = "safe") -> Any:
    """Return the content of a user's YAML file (see `load`).

    Raises:
        InventoryError: the file is unreadable or invalid.
    """
    with convert_read_errors(path):
        return load(read_bytes(path), path, kind)


def load(content: str | bytes, source: object, kind: str = "safe") -> Any:
    """Return the content of a YAML document.

    Args:
        content: the document. Bytes may be UTF-8, or UTF-16 with a byte-order mark.
        source: the document's name in messages, such as its path.
        kind: ruamel's `typ`: safe, or rt to keep tags and quotes.

    Raises:
        InventoryError: the document is invalid. The message has the position and the cause, but no values.
    """
    yaml = YAML(typ=kind, pure=True)  # ruamel's optional C parser only knows YAML 1.1.
    yaml.preserve_quotes = True  # For Ansible, "no" is only a string if it keeps its quotes.
    yaml.composer.warn_double_anchors = False  # YAML allows them, and the warning quotes their values.
    yaml.Constructor = type("Constructor", (_Constructor, yaml.Constructor), {})
    try:
        return yaml.load(content)
    except ReaderError as error:
        text = content if isinstance(content, str) else decode_text(content, source)  # It reports a wrong encoding.
        line = text.partition(chr(error.character))[0].count("\n") + 1
        problem = f"line {line}: the control character U+{error.character:04X} is not allowed; remove it"
    except _ExpandsTooFar as error:
        problem = f"more than {error} once aliases are expanded"
    except RecursionError:
        problem = f"{TOO_DEEP}, or an alias refers to a value that contains it"
    except MemoryError:
        problem = "not enough memory to read it"
    except (YAMLError, *_ERRORS_WITHOUT_POSITION) as error:
        problem = describe_error(error, "not valid YAML: ")
    raise InventoryError(f"{source}: {problem}")


class _ExpandsTooFar(Exception):
    """A document exceeds a limit, which is the argument."""


class _Constructor:
    """A mixin for ruamel's constructors that limits a document's size, and adds a position to their errors."""

    _values = 0
    _characters = 0

    def construct_document(self, node: Node) -> Any:
        """Build the document, and catch errors in collections, which are filled after `construct_object` returns."""
        self._count(node)
        try:
            return super().construct_document(node)  # type: ignore[misc]  # a mixin
        except _ERRORS_WITHOUT_POSITION:
            problem = "the document that begins here has a key that is repeated, or is not text"
            raise ConstructorError(problem=problem, problem_mark=node.start_mark) from None

    def construct_object(self, node: Node, deep: bool = False) -> Any:
        """Build a value, which may not fit the type that YAML infers for it, such as the date 2026-13-01."""
        try:
            return super().construct_object(node, deep)  # type: ignore[misc]  # a mixin
        except _ERRORS_WITHOUT_POSITION:
            expected = _EXPECTED.get(str(node.tag).rpartition(":")[2], "a value that fits its tag")
            problem = f"expected {expected}; put the value in quotes if it is text"
            raise ConstructorError(problem=problem, problem_mark=node.start_mark) from None

    def _count(self, node: Node) -> None:
        """Count a node and all that it contains. An alias is the node of its anchor, which then counts again."""
        self._values += 1
        if self._values > MAX_VALUES:
            raise _ExpandsTooFar(f"{MAX_VALUES:,} values")
        if isinstance(node, ScalarNode):
            self._characters += len(node.value)
            if self._characters > MAX_CHARACTERS:
                raise _ExpandsTooFar(f"{MAX_CHARACTERS:,} characters")
        elif isinstance(node, MappingNode):
            for key, value in node.value:
                self._count(key)
                self._count(value)
        else:
            for item in node.value:
                self._count(item)

"""Edits YAML as text, so that a file keeps its comments and layout.

A manifest may belong to another tool or be maintained by hand, so changing one flag should change one line. No
library's dump does that: ruamel.yaml's round trip rewrites `null`, folds long lines and moves the dashes of lists.

The invariant is that all bytes outside of an edit stay the same. A parser only finds the positions (`compose`), the
functions here return an `Edit` for a position in the original text, and `apply_edits` applies them all at once:

>>> from nornir_etcd.util.yaml_text import apply_edits, compose, mapping_entry, replace_scalar
>>> text = "image:   'etcd:3.5.16'  # pinned"
>>> key, value = mapping_entry(compose(text), "image")
>>> print(apply_edits(text, [replace_scalar(value, "etcd:3.5.33")]))
image:   'etcd:3.5.33'  # pinned

YAML has more notations than these functions handle. So callers must parse the result again, and check it with
`require_expected`.
"""

import re
from collections.abc import Iterable
from typing import Any, NamedTuple

import yaml

from nornir_etcd.util.yaml_errors import describe_error
from nornir_etcd.util.yaml_writer import quoted, scalar, single_quoted

LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""PyYAML's safe loader in C if it is available, which is seven times as fast as the loader in Python."""
YAML_ERRORS = (yaml.YAMLError, ValueError, TypeError, LookupError, AttributeError, ArithmeticError, RecursionError)
"""PyYAML's exceptions for invalid YAML, or for a value that does not match its tag, such as `!!bool x`."""
_MAX_NODES = 5000
"""The maximum number of values in a manifest, which normally has about a hundred.

Malicious keys can force a comparison of every key with every other key.
"""

_DASH = r"[ \t]*-[ \t]+"
_NULL = "tag:yaml.org,2002:null"
_MERGE = "tag:yaml.org,2002:merge"


def complexity_problem(text: str) -> str:
    """Return why a document may need far more memory or time than its size suggests; empty if it does not.

    Raises:
        yaml.YAMLError: the text is not valid YAML.
    """
    for count, event in enumerate(yaml.parse(text, LOADER)):
        if isinstance(event, yaml.AliasEvent):  # nested aliases can expand beyond all memory
            return "it has a YAML alias, which is not supported"
        if count > _MAX_NODES:
            return f"it has more than {_MAX_NODES} values"
    return ""


class Edit(NamedTuple):
    """A replacement of the characters from `start` up to `end` by `text`."""

    start: int
    end: int
    text: str


def compose(text: str) -> yaml.MappingNode:
    """Parse a YAML mapping into a tree of nodes, each with its position in the text.

    Raises:
        ValueError: the text is not a YAML mapping, exceeds a limit, or has aliases, which make positions ambiguous. The
            message has one line.
    """
    try:
        problem = complexity_problem(text)
        node = None if problem else yaml.compose(text, Loader=yaml.SafeLoader)
    except (yaml.YAMLError, RecursionError) as error:
        raise ValueError(f"not valid YAML: {describe_error(error)}") from None
    if problem:
        raise ValueError(problem)
    if not isinstance(node, yaml.MappingNode):
        raise ValueError("not a YAML mapping")  # noqa: TRY004 - the text is wrong, not the call
    return node


def untyped_content(node: yaml.Node) -> Any:
    """Return the content of a node, with each scalar as its text, or None if it is null.

    Parsers disagree about the types of scalars. PyYAML even fails on some strings that Go writes without quotes, such
    as `=` and `2026-13-01`.

    Raises:
        ValueError: a key is not a name.
    """
    if isinstance(node, yaml.ScalarNode):
        return None if node.tag == _NULL else node.value
    if isinstance(node, yaml.SequenceNode):
        return [untyped_content(item) for item in node.value]
    for key, _ in node.value:
        if not isinstance(key, yaml.ScalarNode) or key.tag == _MERGE:
            raise ValueError(f"cannot edit line {key.start_mark.line + 1}: its key is not a plain name")
    return {key.value: untyped_content(value) for key, value in node.value}


def mapping_entry(node: yaml.Node, *keys: str) -> tuple[yaml.Node, yaml.Node] | None:
    """Follow a path of keys through nested mappings, and return the nodes of the last key and its value, or None."""
    pair = None
    for key in keys:
        pairs = node.value if isinstance(node, yaml.MappingNode) else ()
        # If a key is there several times, the last one counts.
        pair = next((entry for entry in reversed(pairs) if getattr(entry[0], "value", None) == key), None)
        if pair is None:
            return None
        node = pair[1]
    return pair


def replace_scalar(node: yaml.Node, value: str, *, flow: bool = False) -> Edit:
    """Return the edit that changes a scalar's value and keeps its style of quotes.

    Args:
        node: the scalar.
        value: its new value.
        flow: whether the scalar is inside `[...]` or `{...}`, where a comma ends an unquoted value.

    Raises:
        ValueError: the node is not a scalar, or spans several lines.
    """
    line = node.start_mark.line
    if not isinstance(node, yaml.ScalarNode) or line != node.end_mark.line:
        raise ValueError(f"cannot edit line {line + 1}: its value is not a string on one line")
    if node.style == "'":
        text = single_quoted(value)
    elif node.style is None and not (flow and "," in value):
        text = scalar(value)
    else:
        text = quoted(value)
    return _replace(node, text)


def replace_value(text: str, node: yaml.Node, value: object) -> Edit:
    """Return the edit that replaces a scalar of any style, or a collection in brackets, with a value as JSON."""
    written = text[node.start_mark.index : node.end_mark.index]
    # A scalar that begins with | or > includes its last line breaks.
    line_ends = written[len(written.rstrip("\r\n")) :]
    return _replace(node, quoted(value) + line_ends)


def _replace(node: yaml.Node, text: str) -> Edit:
    start = node.start_mark.index
    end = node.end_mark.index
    return Edit(start, end, text if start < end else f" {text}")  # an empty value directly follows its colon


def append_mapping(text: str, sequence: yaml.SequenceNode, entries: dict[str, Any]) -> Edit:
    """Return the edit that adds a mapping to the end of a list."""
    if not sequence.value:
        return replace_value(text, sequence, [entries])
    position = _item_end(text, sequence, len(sequence.value) - 1)
    if sequence.flow_style:
        return Edit(position, position, f", {quoted(entries)}")
    newline = _newline(text)
    indent = " " * sequence.start_mark.column
    item = f"{newline}{indent}  ".join(f"{scalar(key)}: {scalar(value)}" for key, value in entries.items())
    is_new_line = text[position - 1] == "\n"
    return Edit(position, position, f"{indent}- {item}{newline}" if is_new_line else f"{newline}{indent}- {item}")


def remove_later_item(text: str, sequence: yaml.SequenceNode, index: int) -> Edit:
    """Return the edit that removes a list item other than the first, even if the item spans several lines."""
    return Edit(_item_end(text, sequence, index - 1), _item_end(text, sequence, index), "")


def _item_end(text: str, sequence: yaml.SequenceNode, index: int) -> int:
    """Return the position after a list item: directly after it in `[...]`, and otherwise after its last line."""
    node = sequence.value[index]
    if sequence.flow_style:
        return int(node.end_mark.index)
    # For the parser, a block collection extends over the comments before the next value. So use its last nested value.
    while isinstance(node, yaml.CollectionNode) and not node.flow_style:
        node = node.value[-1][1] if isinstance(node, yaml.MappingNode) else node.value[-1]
    return text.find("\n", node.end_mark.index - 1) + 1 or len(text)


def append_items(text: str, sequence: yaml.SequenceNode, values: Iterable[str], *, after: int = -1) -> Edit:
    """Return the edit that adds strings to a list, which must not be empty.

    Args:
        text: the document.
        sequence: the list in the document.
        values: the new strings.
        after: the index of the item after which the strings are added.

    Raises:
        ValueError: this item spans several lines, or does not follow a dash.
    """
    last = sequence.value[after]
    end = last.end_mark.index
    if sequence.flow_style:
        return Edit(end, end, "".join(f", {quoted(value)}" for value in values))
    prefix = _item_prefix(text, last)
    position = _line_end(text, end)
    return Edit(position, position, "".join(f"{_newline(text)}{prefix}{scalar(value)}" for value in values))


def remove_item(text: str, sequence: yaml.SequenceNode, index: int) -> Edit:
    """Return the edit that removes a one-line list item. In `[...]`, the first item cannot be removed.

    Raises:
        ValueError: the item spans several lines, or does not follow a dash.
    """
    item = sequence.value[index]
    start = item.start_mark.index
    end = item.end_mark.index
    if sequence.flow_style:
        if not index:
            raise ValueError(
                f"cannot edit line {item.start_mark.line + 1}: the first item of its list cannot be removed"
            )
        return Edit(sequence.value[index - 1].end_mark.index, end, "")
    return Edit(start - len(_item_prefix(text, item)), text.find("\n", end) + 1 or len(text), "")


def _item_prefix(text: str, item: yaml.Node) -> str:
    """Return the text before a list's item in its line: spaces and a dash."""
    start = item.start_mark.index
    prefix = text[text.rfind("\n", 0, start) + 1 : start]
    if item.start_mark.line != item.end_mark.line or not re.fullmatch(_DASH, prefix):
        line = item.start_mark.line + 1
        raise ValueError(f"cannot edit line {line}: its item is not on one line after a dash")
    return prefix


def insert_entries(text: str, pair: tuple[yaml.Node, yaml.Node], entries: dict[str, Any]) -> Edit:
    """Return the edit that adds entries to the beginning of a mapping, which may be empty.

    Args:
        text: the document.
        pair: the mapping's key, and the mapping.
        entries: strings, lists or mappings, by new keys.

    Raises:
        ValueError: the node is neither a mapping nor empty, or begins in an unexpected form.
    """
    key, node = pair
    start = node.start_mark.index
    if isinstance(node, yaml.ScalarNode) and node.tag == _NULL:
        return _replace(node, quoted(entries))
    if not isinstance(node, yaml.MappingNode):
        line = node.start_mark.line + 1
        raise ValueError(f"cannot edit line {line}: its value is not a mapping")  # noqa: TRY004 - wrong input
    if node.flow_style:
        if text[start] != "{":
            raise ValueError(f"cannot edit line {node.start_mark.line + 1}: its mapping does not begin with a brace")
        return Edit(start + 1, start + 1, quoted(entries)[1:-1] + (", " if node.value else ""))
    first = node.value[0][0].start_mark
    position = _line_end(text, key.end_mark.index)
    if first.index <= position:
        raise ValueError(f"cannot edit line {first.line + 1}: its mapping does not begin below its key")
    start = f"{_newline(text)}{' ' * first.column}"
    return Edit(
        position, position, "".join(f"{start}{scalar(name)}: {quoted(value)}" for name, value in entries.items())
    )


def insert_section(text: str, document: yaml.MappingNode, key: str, entries: dict[str, Any]) -> Edit:
    """Return the edit that adds a mapping to the beginning of a document.

    Raises:
        ValueError: the document is in braces.
    """
    if document.flow_style:
        raise ValueError("cannot add a section: the whole document is in braces")
    first = document.value[0][0].start_mark
    return Edit(first.index, first.index, f"{scalar(key)}: {quoted(entries)}{_newline(text)}{' ' * first.column}")


def apply_edits(text: str, edits: Iterable[Edit]) -> str:
    """Return a text with edits applied. Edits must not overlap."""
    for edit in sorted(edits, reverse=True):
        text = text[: edit.start] + edit.text + text[edit.end :]
    return text


def require_expected(content: object, expected: object, noun: str) -> None:
    """Check that an edit changed exactly the intended values.

    Args:
        content: the parsed content of the edited text.
        expected: the content that the edit should produce.
        noun: a phrase for the edited file, for the error message.

    Raises:
        ValueError: the content differs from the expected content.
    """
    if content != expected:
        raise ValueError(f"cannot edit {noun} in which the edit would also change other values")


def _newline(text: str) -> str:
    return "\r\n" if text[: text.find("\n") + 1].endswith("\r\n") else "\n"


def _line_end(text: str, position: int) -> int:
    """Return the position of the end of a line, before its newline characters."""
    end = text.find("\n", position)
    if end < 0:
        return len(text)
    return end - 1 if text[position:end].endswith("\r") else end

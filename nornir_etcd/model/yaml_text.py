"""Edits YAML as text. All bytes outside of an edit stay the same. Pure: no I/O.

No library's dump does this: ruamel.yaml's round trip rewrites `null`, folds long lines and moves the dashes of lists.
Here, a parser only finds the positions. Callers must parse the result again and check it, because YAML has more forms
than these functions handle.
"""

import json
import re
from collections.abc import Iterable
from typing import Any, NamedTuple

import yaml

from nornir_etcd.exceptions import one_line

LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""Seven times as fast as SafeLoader, if PyYAML was built with libyaml."""
BROKEN = (yaml.YAMLError, ValueError, TypeError, LookupError, AttributeError, ArithmeticError, RecursionError)
"""PyYAML's exceptions for invalid YAML, or for a value that does not match its tag, such as `!!bool x`."""
_MOST_NODES = 5000
"""Maximum values in a manifest, which has about a hundred. Malicious keys can force a comparison of each with all
others."""
_DEEPEST = 100

# Text that every YAML parser reads as a string without quotes: a flag, a path or an image, and an annotation's key.
_PLAIN = r"(?a)(?:--|/|[A-Za-z][\w.-]*(?::\d+)?/)[\w./=@%+-]+(?:[:,][\w./=@%+-]+)*"
_PLAIN_KEY = r"(?a)annotations|imageTag|[A-Za-z][\w.-]*/[\w.-]*\w"
_UNPRINTABLE = "[\x7f-\xa0\u2028\u2029\ud800-\udfff\ufeff\ufffe\uffff]"
_DASH = r"[ \t]*-[ \t]+"


def odd_shape(text: str) -> str:
    """Return why a document may need far more memory or time than its size suggests; empty if it does not.

    Raises:
        yaml.YAMLError: it is not valid YAML.
    """
    depth = 0
    for count, event in enumerate(yaml.parse(text, LOADER)):
        if isinstance(event, yaml.AliasEvent):  # nested aliases can expand beyond all memory
            return "expected no alias, found one"
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if count > _MOST_NODES or depth > _DEEPEST:
            return f"expected at most {_MOST_NODES} values, {_DEEPEST} deep, found more"
    return ""


class Edit(NamedTuple):
    """A part of a text and its replacement."""

    start: int
    end: int
    text: str


def quoted(value: object) -> str:
    """Return a value as a JSON string, or a mapping as JSON. YAML reads any such text as the same value."""
    text = json.dumps(value if isinstance(value, dict) else str(value), ensure_ascii=False)
    return re.sub(_UNPRINTABLE, lambda match: f"\\u{ord(match[0]):04x}", text)


def compose(text: str) -> yaml.MappingNode:
    """Return the positions of all nodes in a document that is a mapping.

    Raises:
        ValueError: it is not a mapping, or has aliases, so positions are ambiguous; the message has one line.
    """
    try:
        odd = odd_shape(text)
        node = None if odd else yaml.compose(text, Loader=yaml.SafeLoader)
    except (yaml.YAMLError, RecursionError) as error:
        raise ValueError(f"expected YAML, found {one_line(error)}") from error
    if odd:
        raise ValueError(odd)
    if not isinstance(node, yaml.MappingNode):
        raise ValueError("expected a mapping, found something else")  # noqa: TRY004 - the text is wrong, not the call
    return node


def mapping_entry(node: yaml.Node, *keys: str) -> tuple[yaml.Node, yaml.Node] | None:
    """Return the node of a key and the node of its value, if necessary below other keys. None if a key is missing."""
    pair = None
    for key in keys:
        pairs = node.value if isinstance(node, yaml.MappingNode) else ()
        # If a key is there several times, the last one counts.
        pair = next((each for each in reversed(pairs) if getattr(each[0], "value", None) == key), None)
        if pair is None:
            return None
        node = pair[1]
    return pair


def replace_scalar(node: yaml.Node, value: str, *, flow: bool = False) -> Edit:
    """Return the edit that changes a scalar's value and keeps its style of quotes.

    Args:
        node: the scalar.
        value: its new value.
        flow: whether it is inside `[...]` or `{...}`, where a comma ends an unquoted value.

    Raises:
        ValueError: it is not a scalar, or spans several lines.
    """
    line = node.start_mark.line
    if not isinstance(node, yaml.ScalarNode) or line != node.end_mark.line:
        raise ValueError(f"expected a string on one line, found something else in line {line + 1}")
    if node.style == "'" and value.isprintable():
        text = "'" + value.replace("'", "''") + "'"
    elif node.style is None and re.fullmatch(_PLAIN, value) and not (flow and "," in value):
        text = value
    else:
        text = quoted(value)
    return Edit(node.start_mark.index, node.end_mark.index, text)


def append_items(text: str, sequence: yaml.SequenceNode, values: Iterable[str], *, after: int = -1) -> Edit:
    """Return the edit that adds strings to a list, which must not be empty.

    Args:
        text: the document.
        sequence: the list in the document.
        values: the new strings.
        after: index of the item that they follow.

    Raises:
        ValueError: this item spans several lines, or does not follow a dash.
    """
    last = sequence.value[after]
    end = last.end_mark.index
    if sequence.flow_style:
        return Edit(end, end, "".join(f", {quoted(value)}" for value in values))
    before, at = _before(text, last), _line_end(text, end)
    return Edit(at, at, "".join(f"{_newline(text)}{before}{_plain(value)}" for value in values))


def remove_item(text: str, sequence: yaml.SequenceNode, at: int) -> Edit:
    """Return the edit that removes an item from a list, with its line. The first item must stay in `[...]`.

    Raises:
        ValueError: the item spans several lines, or does not follow a dash.
    """
    item = sequence.value[at]
    start, end = item.start_mark.index, item.end_mark.index
    if sequence.flow_style:
        if not at:
            raise ValueError(f"expected to keep the first item in line {item.start_mark.line + 1}")
        return Edit(sequence.value[at - 1].end_mark.index, end, "")
    return Edit(start - len(_before(text, item)), text.find("\n", end) + 1 or len(text), "")


def _before(text: str, item: yaml.Node) -> str:
    """Return the text before a list's item in its line: spaces and a dash."""
    start = item.start_mark.index
    before = text[text.rfind("\n", 0, start) + 1 : start]
    if item.start_mark.line != item.end_mark.line or not re.fullmatch(_DASH, before):
        line = item.start_mark.line + 1
        raise ValueError(f"expected an item behind a dash and on one line, found something else in line {line}")
    return before


def insert_entries(text: str, pair: tuple[yaml.Node, yaml.Node], entries: dict[str, Any]) -> Edit:
    """Return the edit that adds entries to the beginning of a mapping, which may be empty.

    Args:
        text: the document.
        pair: the mapping's key, and the mapping.
        entries: strings, or mappings of strings, by new keys.

    Raises:
        ValueError: it is neither a mapping nor empty, or begins in an unexpected form.
    """
    key, node = pair
    start, end = node.start_mark.index, node.end_mark.index
    if isinstance(node, yaml.ScalarNode) and node.tag == "tag:yaml.org,2002:null":
        return Edit(start, end, f"{' ' if start == end else ''}{quoted(entries)}")
    if not isinstance(node, yaml.MappingNode):
        line = node.start_mark.line + 1
        raise ValueError(f"expected a mapping, found something else in line {line}")  # noqa: TRY004 - see above
    if node.flow_style:
        if text[start] != "{":
            raise ValueError(f"expected a brace, found something else in line {node.start_mark.line + 1}")
        return Edit(start + 1, start + 1, quoted(entries)[1:-1] + (", " if node.value else ""))
    first, at = node.value[0][0].start_mark, _line_end(text, key.end_mark.index)
    if first.index <= at:
        raise ValueError(f"expected a mapping below its key, found something else in line {first.line + 1}")
    start = f"{_newline(text)}{' ' * first.column}"
    keys = {name: name if re.fullmatch(_PLAIN_KEY, name) else quoted(name) for name in entries}
    return Edit(at, at, "".join(f"{start}{keys[name]}: {quoted(value)}" for name, value in entries.items()))


def apply_edits(text: str, edits: Iterable[Edit]) -> str:
    """Return a text with edits applied. Edits must not overlap."""
    for edit in sorted(edits, reverse=True):
        text = text[: edit.start] + edit.text + text[edit.end :]
    return text


def require_expected(content: object, expected: object, noun: str) -> None:
    """Refuse an edit after which the content is not the expected one.

    Args:
        content: of the edited text.
        expected: what it should be.
        noun: what was edited.

    Raises:
        ValueError: they differ.
    """
    if content != expected:
        raise ValueError(f"expected {noun} that can be edited line by line, found one that would change elsewhere too")


def _plain(value: str) -> str:
    return value if re.fullmatch(_PLAIN, value) else quoted(value)


def _newline(text: str) -> str:
    return "\r\n" if text[: text.find("\n") + 1].endswith("\r\n") else "\n"


def _line_end(text: str, at: int) -> int:
    """Return the position of the end of a line, before its newline characters."""
    end = text.find("\n", at)
    if end < 0:
        return len(text)
    return end - 1 if text[at:end].endswith("\r") else end

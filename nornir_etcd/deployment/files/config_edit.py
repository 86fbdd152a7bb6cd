"""Changes flags in etcd's --config-file. Every other byte stays the same."""

import re
from collections.abc import Mapping
from typing import Any

import yaml

from nornir_etcd.deployment.files.config_file import Loader, composed, config_flags, key_name
from nornir_etcd.deployment.files.config_keys import as_read, has_key, is_read_by_all, place, stored
from nornir_etcd.util import yaml_text, yaml_writer
from nornir_etcd.util.yaml_text import Edit

_Entry = tuple[yaml.Node, yaml.Node]
_ALIAS = "alias"
_MOST_REPEATS = 10
"""Of one key in a file. The last one counts, so all must be removed."""


class _Positions(Loader):
    """Gives an alias its own position, and not that of the value for which it stands."""

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node | None:
        if not self.check_event(yaml.AliasEvent):
            return super().compose_node(parent, index)
        alias = self.get_event()
        return yaml.ScalarNode(_ALIAS, "", alias.start_mark, alias.end_mark)


def edited_config(content: str, changes: Mapping[str, str | None]) -> str:
    """Return the file with these flags; None or an empty value removes one.

    Raises:
        ValueError: it has a form that cannot be edited, or no key for a flag; the message has one line.
    """
    flags = config_flags(content)
    for flag, value in changes.items():
        expected = {name: each for name, each in (flags | {flag: value and as_read(flag, value)}).items() if each}
        if expected != flags:
            content = _with_flag(content, flag, value) if value else _without_flag(content, flag)
            _require_flags(content, expected, flag)
            flags = expected
    return content


def config_line(flag: str, value: str) -> str:
    """Return how a flag is written in the file, without its section.

    Raises:
        ValueError: the value does not have the flag's type.
    """
    return f"{place(flag)[-1]}: {_written(flag, value)}"


def _require_flags(content: str, expected: Mapping[str, str], flag: str) -> None:
    try:
        is_right = config_flags(content) == expected
    except ValueError:
        is_right = False
    if not is_right:
        raise ValueError(f"cannot edit {flag}: an alias shares it, or it is written in an unusual way")


def _written(flag: str, value: str) -> str:
    """Return a value as JSON, which is also YAML."""
    return yaml_writer.inline(stored(flag, value))


def _with_flag(content: str, flag: str, value: str) -> str:
    if not is_read_by_all(flag):
        readers = "older releases ignore" if has_key(flag) else "etcd ignores"
        raise ValueError(f"cannot set {flag}, which {readers} in this file")
    document = composed(content, _Positions)
    *section, key = place(flag)
    written = _written(flag, value)
    parent = _entry(document, section[0]) if section else None
    mapping = parent[1] if parent else document
    if mapping.tag == _ALIAS:
        raise ValueError(f"cannot edit {section[0]}: it is an alias in {_line(mapping)}")
    if section and (parent is None or not isinstance(mapping, yaml.MappingNode)):
        entries = yaml_writer.inline({key: stored(flag, value)})
        edit = _replacement(content, parent, entries) if parent else _addition(content, document, section[0], entries)
    elif entry := _entry(mapping, key):
        edit = _replacement(content, entry, written)
    else:
        edit = _addition(content, mapping, key, written)
    return yaml_text.apply_edits(content, [edit])


def _without_flag(content: str, flag: str) -> str:
    *section, key = place(flag)
    for _ in range(_MOST_REPEATS):
        document = composed(content, _Positions)
        parent = _entry(document, section[0]) if section else None
        mapping = parent[1] if parent else document
        if not (entry := _entry(mapping, key)):
            break
        edits = [_removal(content, mapping, entry)]
        if _is_block(mapping) and len(mapping.value) == 1:
            # Without entries it would be null: "invalid peer-transport-security" (configFromFile of 3.6).
            at = _behind_colon(content, parent[0]) if parent else edits[0].end
            edits.append(Edit(at, at, " {}" if parent else "{}"))
        content = yaml_text.apply_edits(content, edits)
    return content


def _entry(mapping: yaml.Node, name: str) -> _Entry | None:
    """Return the last entry with a key, which is the one that counts."""
    pairs = mapping.value if isinstance(mapping, yaml.MappingNode) else []
    return next((pair for pair in reversed(pairs) if key_name(pair[0]) == name), None)


def _replacement(content: str, entry: _Entry, written: str) -> Edit:
    key, value = entry
    # A list with dashes may begin in the column of its key.
    start = _behind_colon(content, key) if _is_block(value) else value.start_mark.index
    return Edit(start, _end(content, value), written if content[start - 1] in " \t" else f" {written}")


def _addition(content: str, mapping: yaml.Node, key: str, written: str) -> Edit:
    """Return the edit that adds an entry after the last one of a mapping, in its style."""
    if not mapping.value:
        end = mapping.end_mark.index - 1
        return Edit(end, end, f"{yaml_writer.inline(key)}: {written}")
    last_key, last_value = mapping.value[-1]
    newline = "\r\n" if "\r\n" in content else "\n"
    start = last_key.start_mark.index
    indent = content[start - last_key.start_mark.column : start]
    end = _end(content, last_value)
    if not _is_block(mapping):
        space = " " if indent.strip() else f"{newline}{indent}"
        return Edit(end, end, f",{space}{yaml_writer.inline(key)}: {written}")
    end += len(re.split(r"\r?\n", content[end:], maxsplit=1)[0])
    return Edit(end, end, f"{newline}{indent}{yaml_writer.scalar(key)}: {written}")


def _removal(content: str, mapping: yaml.Node, entry: _Entry) -> Edit:
    """Return the edit that removes an entry, with its lines or with its comma."""
    key, value = entry
    start = key.start_mark.index
    end = _end(content, value)
    if _is_block(mapping):
        return Edit(start - key.start_mark.column, content.find("\n", end) + 1 or len(content), "")
    if comma := re.match(r"\s*,[ \t]*", content[end:]):
        end += comma.end()
        alone = re.search(r"\r?\n[ \t]*\Z", content[:start]) if content[end] in "\r\n" else None
        return Edit(alone.start() if alone else start, end, "")
    if len(mapping.value) == 1:
        return Edit(start, end, "")
    before = _end(content, mapping.value[mapping.value.index(entry) - 1][1])
    between = content[before:start]
    return Edit(before, end, between.replace(",", "", 1) if "#" in between else "")


def _behind_colon(content: str, key: yaml.Node) -> int:
    colon = re.compile(r"\s*:").match(content, key.end_mark.index)
    if colon is None:
        raise ValueError(f"the key in {_line(key)} has no colon after it")
    return colon.end()


def _line(node: yaml.Node) -> str:
    return f"line {node.start_mark.line + 1}"


def _is_block(node: yaml.Node) -> bool:
    return isinstance(node, yaml.CollectionNode) and not node.flow_style


def _end(content: str, node: yaml.Node) -> int:
    """Return the position behind a value. For PyYAML, one without brackets ends behind the comments after it."""
    while _is_block(node):
        node = node.value[-1][1] if isinstance(node, yaml.MappingNode) else node.value[-1]
    if isinstance(node, yaml.ScalarNode) and node.style in {"|", ">"}:  # it ends behind the empty lines after it
        return len(content[: node.end_mark.index].rstrip())
    return int(node.end_mark.index)

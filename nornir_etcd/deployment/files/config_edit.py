"""Changes flags in etcd's --config-file. Every other byte stays the same."""

import re
from collections.abc import Mapping
from typing import Any

import yaml

from nornir_etcd.deployment.files.config_file import Loader, compose_document, config_flags, key_name
from nornir_etcd.deployment.files.config_keys import (
    config_key_path,
    has_key,
    is_read_by_all_releases,
    round_trip_value,
    typed_value,
)
from nornir_etcd.util import yaml_text, yaml_writer
from nornir_etcd.util.yaml_text import Edit

_Entry = tuple[yaml.Node, yaml.Node]
_ALIAS = "alias"
_MAX_DUPLICATE_KEYS = 10
"""The maximum number of duplicates of a key that are removed. The last duplicate wins, so all of them have to go."""


class _AliasPositionLoader(Loader):
    """A YAML loader that reports the position of an alias itself, instead of the position of its anchor."""

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node:
        if not self.check_event(yaml.AliasEvent):
            return super().compose_node(parent, index)
        alias = self.get_event()
        return yaml.ScalarNode(_ALIAS, "", alias.start_mark, alias.end_mark)


def edited_config(content: str, changes: Mapping[str, str | None]) -> str:
    """Return the content of a configuration file with `changes` applied. None or an empty value removes a flag.

    Raises:
        ValueError: the file's syntax cannot be edited, or a flag has no key in such files; the message has one line.
    """
    flags = config_flags(content)
    for flag, value in changes.items():
        expected = {
            name: setting
            for name, setting in (flags | {flag: value and round_trip_value(flag, value)}).items()
            if setting
        }
        if expected != flags:
            content = _with_flag(content, flag, value) if value else _without_flag(content, flag)
            _require_flags(content, expected, flag)
            flags = expected
    return content


def config_line(flag: str, value: str) -> str:
    """Return the `key: value` line that sets a flag in a configuration file, without its section.

    Raises:
        ValueError: the value does not have the flag's type.
    """
    return f"{config_key_path(flag)[-1]}: {_json_value(flag, value)}"


def _require_flags(content: str, expected: Mapping[str, str], flag: str) -> None:
    try:
        is_right = config_flags(content) == expected
    except ValueError:
        is_right = False
    if not is_right:
        raise ValueError(f"cannot edit {flag}: an alias shares it, or it is written in an unusual way")


def _json_value(flag: str, value: str) -> str:
    """Return a flag's value as JSON, which is also valid YAML."""
    return yaml_writer.inline(typed_value(flag, value))


def _with_flag(content: str, flag: str, value: str) -> str:
    if not is_read_by_all_releases(flag):
        readers = "older releases ignore" if has_key(flag) else "etcd ignores"
        raise ValueError(f"cannot set {flag}, which {readers} in this file")
    document = compose_document(content, _AliasPositionLoader)
    *section, key = config_key_path(flag)
    written = _json_value(flag, value)
    parent = _entry(document, section[0]) if section else None
    mapping = parent[1] if parent else document
    if mapping.tag == _ALIAS:
        raise ValueError(f"cannot edit {section[0]}: it is an alias in {_line_label(mapping)}")
    if section and (parent is None or not isinstance(mapping, yaml.MappingNode)):
        entries = yaml_writer.inline({key: typed_value(flag, value)})
        edit = _replacement(content, parent, entries) if parent else _addition(content, document, section[0], entries)
    elif entry := _entry(mapping, key):
        edit = _replacement(content, entry, written)
    else:
        edit = _addition(content, mapping, key, written)
    return yaml_text.apply_edits(content, [edit])


def _without_flag(content: str, flag: str) -> str:
    *section, key = config_key_path(flag)
    for _ in range(_MAX_DUPLICATE_KEYS):
        document = compose_document(content, _AliasPositionLoader)
        parent = _entry(document, section[0]) if section else None
        mapping = parent[1] if parent else document
        if not (entry := _entry(mapping, key)):
            break
        edits = [_removal(content, mapping, entry)]
        if _is_block(mapping) and len(mapping.value) == 1:
            # An empty block would be null, which etcd rejects: "invalid peer-transport-security" (configFromFile of
            # 3.6).
            at = _offset_after_colon(content, parent[0]) if parent else edits[0].end
            edits.append(Edit(at, at, " {}" if parent else "{}"))
        content = yaml_text.apply_edits(content, edits)
    return content


def _entry(mapping: yaml.Node, name: str) -> _Entry | None:
    """Return the last entry of a mapping with the key `name`, because the last duplicate wins."""
    pairs = mapping.value if isinstance(mapping, yaml.MappingNode) else []
    return next((pair for pair in reversed(pairs) if key_name(pair[0]) == name), None)


def _replacement(content: str, entry: _Entry, written: str) -> Edit:
    key, value = entry
    # A list with dashes may begin in the column of its key.
    start = _offset_after_colon(content, key) if _is_block(value) else value.start_mark.index
    return Edit(start, _end_offset(content, value), written if content[start - 1] in " \t" else f" {written}")


def _addition(content: str, mapping: yaml.Node, key: str, written: str) -> Edit:
    """Return the edit that appends an entry to a mapping, in the mapping's block or flow style."""
    if not mapping.value:
        end = mapping.end_mark.index - 1
        return Edit(end, end, f"{yaml_writer.inline(key)}: {written}")
    last_key, last_value = mapping.value[-1]
    newline = "\r\n" if "\r\n" in content else "\n"
    start = last_key.start_mark.index
    indent = content[start - last_key.start_mark.column : start]
    end = _end_offset(content, last_value)
    if not _is_block(mapping):
        space = " " if indent.strip() else f"{newline}{indent}"
        return Edit(end, end, f",{space}{yaml_writer.inline(key)}: {written}")
    end += len(re.split(r"\r?\n", content[end:], maxsplit=1)[0])
    return Edit(end, end, f"{newline}{indent}{yaml_writer.scalar(key)}: {written}")


def _removal(content: str, mapping: yaml.Node, entry: _Entry) -> Edit:
    """Return the edit that removes an entry, with its lines or with its comma."""
    key, value = entry
    start = key.start_mark.index
    end = _end_offset(content, value)
    if _is_block(mapping):
        return Edit(start - key.start_mark.column, content.find("\n", end) + 1 or len(content), "")
    if comma := re.match(r"\s*,[ \t]*", content[end:]):
        end += comma.end()
        line_start = re.search(r"\r?\n[ \t]*\Z", content[:start]) if content[end] in "\r\n" else None
        return Edit(line_start.start() if line_start else start, end, "")
    if len(mapping.value) == 1:
        return Edit(start, end, "")
    before = _end_offset(content, mapping.value[mapping.value.index(entry) - 1][1])
    between = content[before:start]
    return Edit(before, end, between.replace(",", "", 1) if "#" in between else "")


def _offset_after_colon(content: str, key: yaml.Node) -> int:
    colon = re.compile(r"\s*:").match(content, key.end_mark.index)
    if colon is None:
        raise ValueError(f"the key in {_line_label(key)} has no colon after it")
    return colon.end()


def _line_label(node: yaml.Node) -> str:
    return f"line {node.start_mark.line + 1}"


def _is_block(node: yaml.Node) -> bool:
    return isinstance(node, yaml.CollectionNode) and not node.flow_style


def _end_offset(content: str, node: yaml.Node) -> int:
    """Return the offset at which a value ends. PyYAML's end mark of a block includes the comments that follow."""
    while _is_block(node):
        node = node.value[-1][1] if isinstance(node, yaml.MappingNode) else node.value[-1]
    if isinstance(node, yaml.ScalarNode) and node.style in {"|", ">"}:  # Its end mark includes trailing empty lines.
        return len(content[: node.end_mark.index].rstrip())
    return int(node.end_mark.index)

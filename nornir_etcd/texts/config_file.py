"""Reads and edits etcd's --config-file, in YAML or JSON. With it, etcd ignores all flags and variables. Pure: no I/O.

Its keys are named after the flags (configYAML in server/embed/config.go). etcd ignores a key that it does not know.
"""

import json
import re
from collections.abc import Mapping
from typing import Any

import yaml

from nornir_etcd.etcd.flags import BOOLEAN, value_form
from nornir_etcd.exceptions import one_line
from nornir_etcd.texts import yaml_text
from nornir_etcd.texts.yaml_text import Edit

FLAG = "config-file"

_TLS = (
    *("cert-file", "key-file", "trusted-ca-file"),
    *("client-cert-auth", "client-cert-file", "client-key-file", "auto-tls"),
)
_PLACES = {
    **{key: ("client-transport-security", key) for key in _TLS},
    **{f"peer-{key}": ("peer-transport-security", key) for key in _TLS},
    "socket-reuse-port": ("socket-options", "reuse-port"),
    "socket-reuse-address": ("socket-options", "reuse-address"),
}
"""The section and the key of the flags that are not at the top of the file."""
_FLAGS_ONLY = r"crl-file|allowed-(?:cn|hostname)|skip-client-san|^raft-|^discovery-(?!srv|proxy|fallback)|catch-?up"
"""Flags that have no key in the file, or not the same one in all releases."""
_LISTS = ("cipher-suites", "log-outputs")
_TEXTS = ("name", "auto-compaction-retention", "initial-cluster-token")
"""Their values are text, also if they look like numbers."""
_DURATION = r"(?<!heartbeat)(?<!election)-(?:interval|time|timeout|duration)$"
_NANOSECONDS = {"h": 3600 * 10**9, "m": 60 * 10**9, "s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
"""The file has durations as Go stores them: as a number of nanoseconds."""
_TRUE = ("true", "yes", "on", "y")
_FALSE = ("false", "no", "off", "n")
"""etcd reads YAML 1.1."""
_MARK = "\ufeff"


def config_flags(content: str) -> dict[str, str]:
    """Return the settings in the file as flags, by name without dashes.

    Raises:
        ValueError: it cannot be read; the message has one line.
    """
    settings = _loaded(content)
    for flag, (section, key) in _PLACES.items():
        entries = settings.get(section)
        settings[flag] = entries.get(key) if isinstance(entries, dict) else None
    flags = {name: _flag_value(name, value) for name, value in settings.items() if isinstance(value, str | list)}
    return {name: value for name, value in flags.items() if value}


def as_read(flag: str, value: str) -> str:
    """Return the value of a flag as `config_flags` returns it once the file has it. `1m` is read as `60s`."""
    stored = _stored(flag, value)
    return _flag_value(flag, stored if isinstance(stored, str | list) else json.dumps(stored))


def edited_config(content: str, changes: Mapping[str, str | None]) -> str:
    """Return the file with these flags; None removes one. Every other byte stays the same.

    Raises:
        ValueError: it has a form that cannot be edited, or no key for a flag; the message has one line.
    """
    expected = config_flags(content) | {flag: as_read(flag, value) if value else "" for flag, value in changes.items()}
    for flag, value in changes.items():
        if value and re.search(_FLAGS_ONLY, flag):
            raise ValueError(f"expected a flag that etcd reads from its --config-file, found --{flag}")
        if config_flags(content).get(flag, "") != expected[flag]:
            content = yaml_text.apply_edits(content, [_edit(content, flag, value or None)])
    yaml_text.require_expected(
        config_flags(content), {flag: value for flag, value in expected.items() if value}, "a file"
    )
    return content


def config_line(flag: str, value: str) -> str:
    """Return how a flag is written in the file."""
    *section, key = _PLACES.get(flag, (flag,))
    line = f"{key}: {json.dumps(_stored(flag, value), ensure_ascii=False)}"
    return f"{section[0]}: {{{line}}}" if section else line


def _without_tabs(content: str) -> str:
    """JSON may be indented with tabs, which Go accepts and PyYAML does not."""
    return content.replace("\t", " ") if content.lstrip(f"{_MARK} \t\r\n").startswith("{") else content


def _loaded(content: str) -> dict[str, Any]:
    """Return the entries of a file, each value as text. Both sections for TLS may be the same one, by an alias."""
    try:
        document = yaml.compose(_without_tabs(content), Loader=yaml.SafeLoader)
        settings = _entries(document)
    except yaml_text.BROKEN as error:
        raise ValueError(f"expected etcd's configuration as YAML or JSON, found {one_line(error)}") from None
    if not settings:
        raise ValueError("expected etcd's configuration as YAML or JSON, found no settings")
    sections = {name: _entries(node) for name, node in settings.items()}
    values = {name: {key: _value(node) for key, node in entries.items()} for name, entries in sections.items()}
    return {name: values[name] or _value(node) for name, node in settings.items()}


def _entries(node: yaml.Node | None) -> dict[str, yaml.Node]:
    """Return the values of a mapping by key, with those that it merges from another one; none for other nodes."""
    pairs = node.value if isinstance(node, yaml.MappingNode) else []
    merged = [
        each
        for key, value in pairs
        if key.value == "<<" and isinstance(value, yaml.MappingNode)
        for each in value.value
    ]
    return {key.value: value for key, value in (*merged, *pairs) if isinstance(key.value, str)}


def _value(node: yaml.Node) -> str | list[str] | None:
    if isinstance(node, yaml.SequenceNode):
        return [item.value for item in node.value if isinstance(item, yaml.ScalarNode)]
    return node.value.strip() if isinstance(node, yaml.ScalarNode) and not node.tag.endswith(":null") else None


def _flag_value(flag: str, value: str | list[str]) -> str:
    if isinstance(value, list):
        return ",".join(value)
    if _is_boolean(flag) and value.lower() in _TRUE + _FALSE:
        return "true" if value.lower() in _TRUE else "false"
    if re.search(_DURATION, flag) and re.fullmatch("[0-9]{1,20}", value) and int(value):
        unit = next(unit for unit in ("s", "ms", "ns") if int(value) % _NANOSECONDS[unit] == 0)
        return f"{int(value) // _NANOSECONDS[unit]}{unit}"
    return value


def _is_boolean(flag: str) -> bool:
    return value_form(flag) is BOOLEAN or flag.endswith(("client-cert-auth", "force-new-cluster"))


def _stored(flag: str, value: str) -> str | int | bool | list[str]:
    """Return the value of a flag with the type that it has in the file."""
    if flag in _TEXTS:
        return value
    if flag in _LISTS:
        return value.split(",")
    if _is_boolean(flag) or value in {"true", "false"}:
        return value.lower() in {"true", "t", "1"}
    amount = r"([0-9]{1,12}(?:\.[0-9]{1,9})?)(ns|us|ms|s|m|h)"
    if re.search(_DURATION, flag) and re.fullmatch(f"(?:{amount})+", value):
        return sum(round(float(number) * _NANOSECONDS[unit]) for number, unit in re.findall(amount, value))
    return int(value) if re.fullmatch("0|[1-9][0-9]{0,18}", value) else value


def _edit(content: str, flag: str, value: str | None) -> Edit:
    """Return the edit that changes, adds or removes one flag."""
    document = yaml_text.compose(_without_tabs(content))
    *section, key = _PLACES.get(flag, (flag,))
    entry = yaml_text.mapping_entry(document, *section)
    mapping = entry[1] if entry else document
    present = yaml_text.mapping_entry(document, *section, key)
    if value is None and present is not None:
        return _removal(content, mapping, present)
    written = json.dumps(_stored(flag, value or ""), ensure_ascii=False)
    if present is not None:
        start = present[1].start_mark.index
        end = _end(present[1])
        if _is_block(present[1]):  # a list with dashes may begin in the column of its key
            start = content.index(":", present[0].end_mark.index) + 1
        return Edit(start, end, written if content[start - 1] in " \t" else f" {written}")
    if section and entry is None:
        return _addition(content, document, section[0], f'{{"{key}": {written}}}')
    return _addition(content, mapping, key, written)


def _addition(content: str, mapping: yaml.Node, key: str, written: str) -> Edit:
    """Return the edit that adds an entry after the last one of a mapping, in its style."""
    if not isinstance(mapping, yaml.MappingNode) or not mapping.value:
        raise ValueError(f"expected other settings beside {key}, found none in line {mapping.start_mark.line + 1}")
    last_key, last_value = mapping.value[-1]
    newline = "\r\n" if "\r\n" in content else "\n"
    indent = content[content.rfind("\n", 0, last_key.start_mark.index) + 1 : last_key.start_mark.index].lstrip(_MARK)
    end = _end(last_value)
    if mapping.flow_style:
        space = " " if indent.strip() else f"{newline}{indent}"
        return Edit(end, end, f',{space}"{key}": {written}')
    end = _line_end(content, end)
    return Edit(end, end, f"{newline}{indent}{key}: {written}")


def _removal(content: str, mapping: yaml.Node, entry: tuple[yaml.Node, yaml.Node]) -> Edit:
    """Return the edit that removes an entry, with its lines or with its comma."""
    key, value = entry
    start = key.start_mark.index
    if _is_block(mapping):
        return Edit(start - key.start_mark.column, content.find("\n", _end(value)) + 1 or len(content), "")
    position = [each for each, _ in mapping.value].index(key)
    if position:
        return Edit(_end(mapping.value[position - 1][1]), _end(value), "")
    return Edit(start, mapping.value[1][0].start_mark.index if mapping.value[1:] else _end(value), "")


def _is_block(node: yaml.Node) -> bool:
    return isinstance(node, yaml.CollectionNode) and not node.flow_style


def _end(node: yaml.Node) -> int:
    """Return the position behind a value. For PyYAML, one without brackets ends behind the comments after it."""
    while _is_block(node):
        node = node.value[-1][1] if isinstance(node, yaml.MappingNode) else node.value[-1]
    is_folded = isinstance(node, yaml.ScalarNode) and node.style in {"|", ">"}  # it ends behind its line
    return int(node.end_mark.index) - is_folded


def _line_end(content: str, at: int) -> int:
    return at + len(re.split(r"\r?\n", content[at:], maxsplit=1)[0])

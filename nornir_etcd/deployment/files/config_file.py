"""Parses etcd's --config-file, in YAML or JSON. If etcd has such a file, it ignores all flags and variables."""

from collections.abc import Iterator
from typing import Any

import yaml

from nornir_etcd.deployment.files.config_keys import KEY_PATHS, flag_value, has_key
from nornir_etcd.util import yaml_text
from nornir_etcd.util.yaml_errors import describe_error

FLAG = "config-file"

MAX_VALUES = 5000
"""The maximum number of YAML values in a configuration file. etcd has about 150 settings. PyYAML takes seconds for a
file that is full of values, and each plan parses the file many times.
"""
_MAX_MERGES = 100


class Loader(yaml.SafeLoader):
    """A YAML loader that gives up after `MAX_VALUES` values."""

    _events = 0

    def get_event(self) -> Any:
        """Return the parser's next event, and raise an error if there have been too many."""
        self._events += 1
        if self._events > MAX_VALUES:
            raise yaml.MarkedYAMLError(problem=f"more than the limit of {MAX_VALUES:,} values")
        return super().get_event()  # type: ignore[no-untyped-call]


def config_flags(content: str) -> dict[str, str]:
    """Return the settings in a configuration file as flags, by name without dashes. Empty values are skipped.

    Raises:
        ValueError: the file cannot be parsed; the message has one line.
    """
    settings = _entries(compose_document(content))
    nodes = {key: node for key, node in settings.items() if has_key(key) and key not in KEY_PATHS}
    for flag, (*section, key) in KEY_PATHS.items():
        if section and key in (entries := _entries(settings.get(section[0]))):
            nodes[flag] = entries[key]
        elif not section and key in nodes:
            nodes[flag] = nodes.pop(key)
    flags = {flag: flag_value(flag, _value(node)) for flag, node in nodes.items()}
    return {flag: value for flag, value in flags.items() if value}


def compose_document(content: str, loader: type[Loader] = Loader) -> yaml.MappingNode:
    """Return the YAML node tree of the file's first document. etcd reads no further documents.

    Raises:
        ValueError: the file cannot be parsed; the message has one line.
    """
    try:
        # Go accepts tabs between words and in JSON, and PyYAML does not.
        document = next(yaml.compose_all(content.replace("\t", " "), Loader=loader), None)
    except yaml_text.YAML_ERRORS as error:
        raise ValueError(f"etcd's configuration is not valid YAML or JSON: {describe_error(error)}") from None
    if not isinstance(document, yaml.MappingNode):
        raise ValueError("etcd's configuration has no settings in YAML or JSON")  # noqa: TRY004 - the text is wrong
    return document


def key_name(key: yaml.Node) -> str:
    """Return a YAML key in lower case. etcd reads YAML through Go's JSON decoder, which ignores the case of keys."""
    return key.value.lower() if isinstance(key.value, str) else ""


def _entries(node: yaml.Node | None) -> dict[str, yaml.Node]:
    """Return a mapping's values by key, including keys merged with `<<`; empty if the node is not a mapping."""
    entries: dict[str, yaml.Node] = {}
    for mapping in _merged_mappings(node):
        entries = {key_name(key): value for key, value in mapping.value} | entries
    return {name: value for name, value in entries.items() if name not in {"", "<<"}}


def _merged_mappings(node: yaml.Node | None) -> Iterator[yaml.MappingNode]:
    """Yield a mapping and the mappings that it merges with `<<`, by precedence. A limit ends circular merges."""
    waiting = [node]
    for _ in range(_MAX_MERGES):
        if waiting and isinstance(mapping := waiting.pop(0), yaml.MappingNode):
            yield mapping
            for merged in (value for key, value in mapping.value if key.value == "<<"):
                waiting[:0] = merged.value if isinstance(merged, yaml.SequenceNode) else [merged]


def _value(node: yaml.Node) -> str | list[str]:
    if isinstance(node, yaml.SequenceNode):
        return [item.value for item in node.value if isinstance(item, yaml.ScalarNode)]
    if not isinstance(node, yaml.ScalarNode) or node.tag.endswith(":null"):
        return ""
    return str(node.value.strip() if node.style in {"|", ">"} else node.value)

"""Reads etcd's --config-file, in YAML or JSON. With it, etcd ignores all flags and variables."""

from collections.abc import Iterator
from typing import Any

import yaml

from nornir_etcd.deployment.files.config_keys import PLACES, flag_value, has_key
from nornir_etcd.exceptions import one_line
from nornir_etcd.util import yaml_text

FLAG = "config-file"

MOST_VALUES = 5000
"""etcd has some 150 settings. PyYAML takes seconds for a file that is full of values, and each plan reads it often."""
_MOST_MERGES = 100


class Loader(yaml_text.FewBrackets, yaml.SafeLoader):
    """Ends at `MOST_VALUES`, and at too many open brackets."""

    _events = 0

    def get_event(self) -> Any:
        """Return the next value, or the beginning or end of a list or mapping."""
        self._events += 1
        if self._events > MOST_VALUES:
            raise ValueError(f"more than the limit of {MOST_VALUES:,} values")
        return super().get_event()  # type: ignore[no-untyped-call]


def config_flags(content: str) -> dict[str, str]:
    """Return the settings in the file as flags, by name without dashes. An empty one is not set.

    Raises:
        ValueError: it cannot be read; the message has one line.
    """
    settings = _entries(composed(content))
    nodes = {key: node for key, node in settings.items() if has_key(key) and key not in PLACES}
    for flag, (*section, key) in PLACES.items():
        if section and key in (entries := _entries(settings.get(section[0]))):
            nodes[flag] = entries[key]
        elif not section and key in nodes:
            nodes[flag] = nodes.pop(key)
    flags = {flag: flag_value(flag, _value(node)) for flag, node in nodes.items()}
    return {flag: value for flag, value in flags.items() if value}


def composed(content: str, loader: type[Loader] = Loader) -> yaml.MappingNode:
    """Return the nodes of the first document, which is the only one that etcd reads.

    Raises:
        ValueError: it cannot be read; the message has one line.
    """
    try:
        # Go accepts tabs between words and in JSON, and PyYAML does not.
        document = next(yaml.compose_all(content.replace("\t", " "), Loader=loader), None)
    except yaml_text.BROKEN as error:
        raise ValueError(f"etcd's configuration is not valid YAML or JSON: {_problem(error)}") from None
    if not isinstance(document, yaml.MappingNode):
        raise ValueError("etcd's configuration has no settings in YAML or JSON")  # noqa: TRY004 - the text is wrong
    return document


def key_name(key: yaml.Node) -> str:
    """Return the name of a key. Go's decoder for JSON, through which etcd also reads YAML, ignores its case."""
    return key.value.lower() if isinstance(key.value, str) else ""


def _problem(error: Exception) -> str:
    """PyYAML's own message quotes the line, which may have a password."""
    if isinstance(error, yaml.MarkedYAMLError) and error.problem_mark:
        return f"an error in line {error.problem_mark.line + 1}: {error.problem}"
    return "too many levels" if isinstance(error, RecursionError) else one_line(error)


def _entries(node: yaml.Node | None) -> dict[str, yaml.Node]:
    """Return the values of a mapping by key, with those that it merges from others; none for other nodes."""
    entries: dict[str, yaml.Node] = {}
    for mapping in _with_merged(node):
        entries = {key_name(key): value for key, value in mapping.value} | entries
    return {name: value for name, value in entries.items() if name not in {"", "<<"}}


def _with_merged(node: yaml.Node | None) -> Iterator[yaml.MappingNode]:
    """Yield a mapping and those that it merges with `<<`, in the order of their precedence. One may merge itself."""
    waiting = [node]
    for _ in range(_MOST_MERGES):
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

"""Changes to one value at any path of a JSON or YAML document. Text that is none gets a rough change instead."""

from __future__ import annotations

import json
import re
from itertools import pairwise
from typing import TYPE_CHECKING, Any

import yaml

from nornir_etcd.util.yaml_text import LOADER
from tests.unit.parsers.mutations import NUMBERS, WIDE_EDGES, WORDS, many, of_text, rough

if TYPE_CHECKING:
    from collections.abc import Sequence
    from random import Random

    from tests.unit.parsers.reader import Mutation

_MARK = "@@here@@"
_LONGEST = 150_000
"""Of a document that is parsed to be changed."""
_OTHER_TYPES = ("null", "true", "false", "0", "-1", "1.5", '""', '"x"', "[]", "{}", "[null]", "[[]]", "[{}]", '{"a":1}')
_NUMBERS = (
    *map(str, WIDE_EDGES),
    "-1",
    "-9223372036854775809",
    "1e-320",
    "1e308",
    "1e999",
    "NaN",
    "9" * 400,
    "9" * 5000,
)
_TIMES = (
    *("0001-01-01T00:00:00+23:59", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59-23:59", "9999-12-31T23:59:59Z"),
    *("2026-01-02T03:04:05", "2026-01-02", "1969-12-31T23:59:59Z", "2026-02-30T00:00:00Z"),
)
_LAUGHS = ", ".join(f"&{b} [{', '.join([f'*{a}'] * 9)}]" for a, b in pairwise("abcdefghijkl"))
_MERGES = ", ".join(f"&{b} {{<<: [{', '.join([f'*{a}'] * 9)}]}}" for a, b in pairwise("abcdefghijkl"))
_ONLY_YAML = (
    *(f"[&a [x, x], {_LAUGHS}]", f"[&a {{x: y}}, {_MERGES}]", "&a [*a]", "&a {<<: *a}", "&a {a: *a}", "*a", "&a x"),
    *(
        "{<<: 1}",
        "{<<: [1]}",
        "{[a]: b}",
        "{{a: b}: c}",
        "{[[a]]: b}",
        "{a: 1, a: 2}",
        "{1: 2, null: 3}",
        "=",
        "<<",
        "~",
    ),
    *("!!binary x", "!!binary eA==", "!!set {a}", "!!omap [a: 1, a: 2]", "!!pairs [a]", "!!int x", "!!int ''", "!x y"),
    *("!!float x", "!!bool x", "!!timestamp x", "!!str [a]", "!!map a", "!!seq a", "!!python/none ''", "0x_", "0o9"),
    *("2026-01-02", "2026-13-01", "9999-12-31 23:59:59.9999999", "2026-01-02 03:04:05 +99", f"1{':59' * 400}.5"),
    *(".nan", "-.inf", "yes", '"\\ud800"', '"\\U99999999"', '"\\0"', "|\n", ">9\n", "? a"),
)
YAML_WORDS = ("&a ", "*a", "<<: ", "- ", "? ", ": ", "|", ">-", "!!", "'", '"', "[", "{", " #", "\n---\n", "  ")
YAML_LINES = ("---", "...", "%YAML 1.1\n---", "%YAML 1.3\n---", "%YAML 2.0\n---", "%TAG ! a\n---", "<<: *a", "? [a]")


def _other(old: Any, chance: Random, texts: Sequence[str]) -> str:
    """Return JSON for the place of a value. Most have its type, so that they get past a schema."""
    if chance.randrange(3) == 0 or old is None or isinstance(old, bool):
        depth = chance.choice((9, 9, 99, 101, 101, chance.choice((9, 400, 3000))))
        nested = chance.choice(("[" * depth + "]" * depth, '{"a":' * depth + "1" + "}" * depth))
        return chance.choice((*_OTHER_TYPES, nested, chance.choice(_NUMBERS)))
    if isinstance(old, (int, float)):
        return chance.choice(_NUMBERS)
    if isinstance(old, str) and re.match(r"\d{4}-\d\d-\d\dT", old):
        return json.dumps(chance.choice(_TIMES))
    if isinstance(old, str):
        word = chance.choice((*WORDS, "\ud800", chance.choice(NUMBERS), many(b"a ", chance).decode()))
        at = chance.randint(0, len(old))
        return json.dumps(chance.choice((word, old[:at] + word + old[at:], old[:at], chance.choice(texts or [""]))))
    if isinstance(old, list):
        items = json.dumps(old[:1])[1:-1] or "0"
        return chance.choice(("[]", json.dumps(old[::-1]), f"[{many(f'{items},'.encode(), chance).decode()}{items}]"))
    gone = chance.choice([*old, ""])
    renamed = {chance.choice((*WORDS, *NUMBERS)): old.get(gone)} if chance.randrange(3) == 0 else {}
    return json.dumps({key: value for key, value in old.items() if key != gone} | renamed)


def json_value(content: bytes, chance: Random) -> bytes:
    """Change one value of a document, or of one of the lines that have one."""
    rows = content.splitlines(keepends=True)
    if (changed := _changed_json(content, chance)) is not None:
        return changed
    if rows and (changed := _changed_json(rows[at := chance.randrange(len(rows))], chance)) is not None:
        return b"".join([*rows[:at], changed.replace(b"\n", b""), b"\n", *rows[at + 1 :]])
    return rough(content, chance)


def _changed_json(content: bytes, chance: Random) -> bytes | None:
    try:
        root = [json.loads(content[:_LONGEST])]
        places = [(root, 0)]
        for parent, key in places:
            value = parent[key]
            keys = value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ()
            places += [(value, inner) for inner in keys]
        # By name first: a report has hundreds of findings, and one backup.
        name = chance.choice(list(dict.fromkeys(key if isinstance(key, str) else 0 for _, key in places)))
        parent, key = chance.choice(
            [place for place in places if (place[1] if isinstance(place[1], str) else 0) == name]
        )
        texts = [value for holder, at in places if isinstance(value := holder[at], str)]
        new = _other(parent[key], chance, texts)
        parent[key] = _MARK
        return json.dumps(root[0]).replace(f'"{_MARK}"', new).encode()
    except ValueError, RecursionError:
        return None


def yaml_value(content: bytes, chance: Random) -> bytes:
    """Replace one key or value where it is, so that the style of the rest stays."""
    text = content[:_LONGEST].decode(errors="replace")
    spans = []
    starts = []
    try:
        for _, event in zip(range(2000), yaml.parse(text, LOADER), strict=False):
            if isinstance(event, yaml.ScalarEvent):
                spans.append((event.start_mark.index, event.end_mark.index, event.value))
            elif isinstance(event, yaml.CollectionStartEvent):
                starts.append(event.start_mark.index)
            elif isinstance(event, yaml.CollectionEndEvent):
                start = starts.pop()
                spans.append((start, start + len(text[start : event.end_mark.index].rstrip()), None))
    except yaml.YAMLError:
        spans = []
    if not spans:
        return rough(content, chance)
    start, end, old = chance.choice(spans)
    texts = [value for _, _, value in spans if value]
    new = chance.choice(_ONLY_YAML) if chance.randrange(3) == 0 else _other(old, chance, texts)
    indent = "  " if old is None and text.startswith("- ", start) else ""
    return f"{text[:start]}{indent}{new}{text[end:]}".encode()


def of_json() -> tuple[Mutation, ...]:
    return (*of_text(), *[json_value] * 18)


def of_yaml(*special: str) -> tuple[Mutation, ...]:
    return (*of_text((*YAML_WORDS, *special), YAML_LINES), *[yaml_value] * 12)

"""Writes all YAML that other programs read.

Each library only quotes what its own parser would misread. But Ansible reads YAML 1.1, where `no` and `1:30` are not
strings. Nornir reads YAML 1.2, where `0o17` and `1e3` are not. Kubernetes and etcd use go-yaml, which also converts
`n` and `08`. So here a string is quoted unless it has a form that all of them read as a string.
"""

import io
import json
import math
import re
from collections.abc import Iterator, Mapping

_INDENT = "  "
_KEYWORDS = frozenset({"y", "n", "yes", "no", "on", "off", "true", "false", "null"})
_STRING_START = r"[A-Za-z/]|--[A-Za-z]|[0-9]+\.[0-9]+\.[0-9]|[0-9]+(?:[mshk]|[KMGT]i?)$"
"""The beginnings that no parser reads as a number or date: a word, path, flag, address, version or quantity."""
_PLAIN_CHARACTERS = r"[\w./=@%+,:() -]*[\w./=@%+)-]"
_UNPRINTABLE = "[\x7f-\xa0\u2028\u2029\ud800-\udfff\ufeff\ufffe\uffff]"
_MAX_KEY_BYTES = 1000
"""The maximum size of a key without `?`. Parsers seek its colon only within 1,024 characters (YAML 1.2, 7.4.2)."""


def document(content: object) -> str:
    """Return a YAML document in kubectl's layout. Keys keep their order, and no line is folded.

    Raises:
        TypeError: a value has a type that JSON lacks.
    """
    lines = _lines(content) if _has_entries(content) else [scalar(content)]
    return "".join(f"{line}\n" for line in lines)


def scalar(value: object) -> str:
    """Return a key or value as one line of YAML for use outside of brackets, quoted only if it may need quotes."""
    if isinstance(value, str) and is_plain(value):
        return value
    return inline(value)


def is_plain(text: str) -> bool:
    """Return whether every YAML parser reads a text as that same string if it is unquoted and outside of brackets."""
    if text.lower() in _KEYWORDS or ": " in text:
        return False
    return bool(re.match(_STRING_START, text) and re.fullmatch(_PLAIN_CHARACTERS, text))


def inline(value: object) -> str:
    """Return a value as one line of YAML that is valid anywhere. It is also JSON, if JSON can express the value."""
    if isinstance(value, Mapping):
        entries = ", ".join(f"{inline(key)}: {inline(entry)}" for key, entry in value.items())
        return f"{{{entries}}}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(inline, value))}]"
    if isinstance(value, float):
        return _format_float(value)
    text = json.dumps(value, ensure_ascii=False)  # JSON's escapes use surrogate pairs, which YAML rejects.
    return re.sub(_UNPRINTABLE, lambda match: f"\\u{ord(match[0]):04x}", text)


def quoted(value: object) -> str:
    """Return a mapping or list in one line, and any other value as a string in double quotes.

    Templates use this for members' manifests and units. So if a release changes its output, members get restarted.
    """
    return inline(value if isinstance(value, dict | list) else str(value))


def single_quoted(text: str) -> str:
    """Return a string in single quotes, or in double quotes if it needs an escape."""
    if not text.isprintable():
        return inline(text)
    return "'" + text.replace("'", "''") + "'"


def dump_round_trip(content: object) -> str:
    """Return YAML for content that was loaded in ruamel's round-trip mode, with its original tags and quotes.

    So the program that the file is meant for still decides what `yes` or `!vault` means.
    """
    from ruamel.yaml import YAML  # noqa: PLC0415 - ruamel.yaml is slow to import

    stream = io.StringIO()
    writer = YAML(typ="rt")
    writer.width = 2**31
    writer.dump(content, stream)
    return stream.getvalue()


def _format_float(number: float) -> str:
    if not math.isfinite(number):
        return repr(number).replace("inf", ".inf").replace("nan", ".nan")
    text = repr(number)
    return text if "." in text else text.replace("e", ".0e")  # YAML 1.1 requires a decimal point in a float.


def _has_entries(value: object) -> bool:
    return isinstance(value, Mapping | list | tuple) and bool(value)


def _lines(value: object) -> Iterator[str]:
    """Yield the lines of YAML for a value. The caller indents all lines but the first."""
    if isinstance(value, Mapping) and value:
        for key, entry in value.items():
            yield from _entry_lines(scalar(key), entry)
    elif isinstance(value, list | tuple) and value:
        for item in value:
            yield from _prefixed_lines("- ", item)
    elif isinstance(value, str) and _fits_block(value):
        yield "|" if value.endswith("\n") else "|-"
        yield from value.removesuffix("\n").split("\n")
    else:
        yield scalar(value)


def _entry_lines(key: str, value: object) -> Iterator[str]:
    if len(key.encode()) > _MAX_KEY_BYTES:
        yield f"? {key}"
        yield from _prefixed_lines(": ", value)
    elif not _has_entries(value):
        yield from _prefixed_lines(f"{key}: ", value)
    elif isinstance(value, Mapping):
        yield f"{key}:"
        yield from map(_indent, _lines(value))
    else:
        yield f"{key}:"
        yield from _lines(value)


def _prefixed_lines(start: str, value: object) -> list[str]:
    first, *later_lines = _lines(value)
    return [start + first, *map(_indent, later_lines)]


def _indent(line: str) -> str:
    return _INDENT + line if line else ""


def _fits_block(text: str) -> bool:
    """Return whether a text can be written as a `|` block: printable lines, with no space at the text's ends.

    A parser would take such space for layout.
    """
    inner = text.removesuffix("\n")
    if "\n" not in text or not inner or inner != inner.strip():
        return False
    return re.sub("[\n\t]", "", inner).isprintable()

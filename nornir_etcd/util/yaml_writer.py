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
"""How no number or date begins: a word, a path, a flag, an address or version, and a quantity with its unit."""
_PLAIN_CHARACTERS = r"[\w./=@%+,:() -]*[\w./=@%+)-]"
_UNPRINTABLE = "[\x7f-\xa0\u2028\u2029\ud800-\udfff\ufeff\ufffe\uffff]"
_LONGEST_KEY = 1000
"""In bytes. A parser looks for the colon of a key only within 1,024 characters (YAML 1.2, section 7.4.2)."""


def document(content: object) -> str:
    """Return the text of a file, in the layout of kubectl. Keys keep their order, and no line is folded.

    Raises:
        TypeError: a value has a type that JSON lacks.
    """
    lines = _lines(content) if _has_entries(content) else [scalar(content)]
    return "".join(f"{line}\n" for line in lines)


def scalar(value: object) -> str:
    """Return a key or value in one line, for a place outside of brackets. It only has quotes if it may need them."""
    if isinstance(value, str) and is_plain(value):
        return value
    return inline(value)


def is_plain(text: str) -> bool:
    """Whether every parser reads a text without quotes as that string, outside of brackets."""
    if text.lower() in _KEYWORDS or ": " in text:
        return False
    return bool(re.match(_STRING_START, text) and re.fullmatch(_PLAIN_CHARACTERS, text))


def inline(value: object) -> str:
    """Return a value in one line, for any place. It is also JSON, if JSON has such a value."""
    if isinstance(value, Mapping):
        entries = ", ".join(f"{inline(key)}: {inline(entry)}" for key, entry in value.items())
        return f"{{{entries}}}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(inline, value))}]"
    if isinstance(value, float):
        return _float(value)
    text = json.dumps(value, ensure_ascii=False)  # YAML rejects the pairs of surrogates that JSON's escapes have
    return re.sub(_UNPRINTABLE, lambda match: f"\\u{ord(match[0]):04x}", text)


def quoted(value: object) -> str:
    """Return a mapping or list in one line, and any other value as a string in double quotes.

    Templates use this for the definitions of members. If its output changes, an update restarts them.
    """
    return inline(value if isinstance(value, dict | list) else str(value))


def single_quoted(text: str) -> str:
    """Return a string in single quotes, or in double quotes if it needs an escape."""
    if not text.isprintable():
        return inline(text)
    return "'" + text.replace("'", "''") + "'"


def as_written(content: object) -> str:
    """Return a part of a user's file that was loaded with the kind `rt`, with the tags and quotes that it has there.

    So the program that the file is meant for still decides what `yes` or `!vault` means.
    """
    from ruamel.yaml import YAML  # noqa: PLC0415 - only playbooks need it

    stream = io.StringIO()
    writer = YAML(typ="rt")
    writer.width = 2**31
    writer.dump(content, stream)
    return stream.getvalue()


def _float(number: float) -> str:
    if not math.isfinite(number):
        return repr(number).replace("inf", ".inf").replace("nan", ".nan")
    text = repr(number)
    return text if "." in text else text.replace("e", ".0e")  # YAML 1.1 needs the point


def _has_entries(value: object) -> bool:
    return isinstance(value, Mapping | list | tuple) and bool(value)


def _lines(value: object) -> Iterator[str]:
    """Yield the lines of a value. The caller indents all but the first."""
    if isinstance(value, Mapping) and value:
        for key, entry in value.items():
            yield from _entry(scalar(key), entry)
    elif isinstance(value, list | tuple) and value:
        for item in value:
            yield from _behind("- ", item)
    elif isinstance(value, str) and _fits_block(value):
        yield "|" if value.endswith("\n") else "|-"
        yield from value.removesuffix("\n").split("\n")
    else:
        yield scalar(value)


def _entry(key: str, value: object) -> Iterator[str]:
    if len(key.encode()) > _LONGEST_KEY:
        yield f"? {key}"
        yield from _behind(": ", value)
    elif not _has_entries(value):
        yield from _behind(f"{key}: ", value)
    elif isinstance(value, Mapping):
        yield f"{key}:"
        yield from map(_indented, _lines(value))
    else:
        yield f"{key}:"
        yield from _lines(value)


def _behind(start: str, value: object) -> list[str]:
    first, *others = _lines(value)
    return [start + first, *map(_indented, others)]


def _indented(line: str) -> str:
    return _INDENT + line if line else ""


def _fits_block(text: str) -> bool:
    """Whether a text has lines that can stand below `|`. Space at its ends would be taken for layout."""
    inner = text.removesuffix("\n")
    if "\n" not in text or not inner or inner != inner.strip():
        return False
    return re.sub("[\n\t]", "", inner).isprintable()

"""Parses a unit's EnvironmentFile as systemd does.

The rules are those of parse_env_file_internal in systemd's src/basic/env-file.c. CR and LF each end a line, unless a
backslash comes before them. Quotes are only special at the start of a value. An unclosed quote takes the rest of the
file.
"""

import re
from collections.abc import Iterator

NAME = r"[A-Za-z_][A-Za-z0-9_]*"
"""The pattern of a valid variable name. systemd drops a variable with any other name, such as `export A`."""
SINGLE_LINE_COMMENTS_SINCE = 254
"""The first systemd release in which a trailing backslash does not continue a comment on the next line."""
_IN_QUOTES = r""""((?:\\[\s\S]|[^"\\])*)"?|'([^']*)'?"""
_REST = r"(?:\\[\s\S]|[^\\\r\n])*"
_LINE = rf"(?P<name>[^\r\n][^=\r\n]*)(?:=(?P<quoted>(?:[ \t]*(?:{_IN_QUOTES}))*)(?P<plain>{_REST}))?"


def assignments(content: str, systemd: int) -> Iterator[tuple[int, int, str]]:
    """Yield (start offset, end offset, NAME=VALUE) for each variable that release `systemd` finds in a file."""
    comment = _REST if systemd < SINGLE_LINE_COMMENTS_SINCE else r"[^\r\n]*"
    for line in re.finditer(rf"[ \t]*(?:[#;]{comment}|{_LINE})", content):
        name = (line["name"] or "").rstrip(" \t")
        if line["plain"] is not None and re.fullmatch(NAME, name):
            yield line.start(), line.end(), f"{name}={_unquote(line['quoted'])}{_unescape(line['plain'])}"


def _unquote(text: str) -> str:
    """Remove the quotes from the quoted start of a value, which may consist of several quoted strings."""
    pairs = re.findall(_IN_QUOTES, text)
    return "".join(single or re.sub(r'\\(?:([\\"`$])|\n)', r"\1", double) for double, single in pairs)


def _unescape(text: str) -> str:
    """Resolve the backslashes in the unquoted rest of a value, in which quotes are ordinary characters."""
    text = text.lstrip(" \t")
    end = len(text.rstrip(" \t"))
    backslashes = end - len(text[:end].rstrip("\\"))
    text = text[: end + backslashes % 2]  # An escaped trailing space is part of the value.
    return re.sub(r"\\([\s\S])", lambda escaped: escaped[1].strip("\r\n"), text)

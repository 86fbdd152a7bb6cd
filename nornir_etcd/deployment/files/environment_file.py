"""Reads a file that EnvironmentFile names, as systemd reads it.

The rules are those of parse_env_file_internal in systemd's src/basic/env-file.c. CR and LF each end a line, and a
backslash drops that end. Quotes are only special before other text. One that is not closed takes the rest of the file.
"""

import re
from collections.abc import Iterator

NAME = r"[A-Za-z_][A-Za-z0-9_]*"
"""systemd drops a variable with any other name, such as `export A`."""
SINGLE_LINE_COMMENTS_SINCE = 254
"""In earlier releases of systemd, a backslash also continues a comment."""
_IN_QUOTES = r""""((?:\\[\s\S]|[^"\\])*)"?|'([^']*)'?"""
_REST = r"(?:\\[\s\S]|[^\\\r\n])*"
_LINE = rf"(?P<name>[^\r\n][^=\r\n]*)(?:=(?P<quoted>(?:[ \t]*(?:{_IN_QUOTES}))*)(?P<plain>{_REST}))?"


def assignments(content: str, systemd: int) -> Iterator[tuple[int, int, str]]:
    """Yield the start, the end and NAME=VALUE of each variable that this release of systemd finds in a file."""
    comment = _REST if systemd < SINGLE_LINE_COMMENTS_SINCE else r"[^\r\n]*"
    for line in re.finditer(rf"[ \t]*(?:[#;]{comment}|{_LINE})", content):
        name = (line["name"] or "").rstrip(" \t")
        if line["plain"] is not None and re.fullmatch(NAME, name):
            yield line.start(), line.end(), f"{name}={_unquoted(line['quoted'])}{_unescaped(line['plain'])}"


def _unquoted(text: str) -> str:
    """Return the start of a value, which may be in several pairs of quotes."""
    pairs = re.findall(_IN_QUOTES, text)
    return "".join(single or re.sub(r'\\(?:([\\"`$])|\n)', r"\1", double) for double, single in pairs)


def _unescaped(text: str) -> str:
    """Return the rest of a value, in which quotes are ordinary characters."""
    text = text.lstrip(" \t")
    end = len(text.rstrip(" \t"))
    backslashes = end - len(text[:end].rstrip("\\"))
    text = text[: end + backslashes % 2]  # a space behind a backslash stays
    return re.sub(r"\\([\s\S])", lambda escaped: escaped[1].strip("\r\n"), text)

"""Escapes text from hosts and files, so that it cannot control a terminal."""

import re

_CONTROLS = "[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028\u2029\u202a-\u202e\u2066-\u2069\ud800-\udfff]"
"""Control characters, characters that change the text direction, and surrogates, which UTF-8 cannot encode."""


def escape_controls(text: str) -> str:
    """Return a text with control characters, direction marks and surrogates escaped. Newlines and tabs stay."""
    if text.isprintable():  # Most texts are printable, and this test is much faster than the pattern.
        return text
    return re.sub(_CONTROLS, lambda match: ascii(match[0])[1:-1], text)


def printable(name: str, replacement: str = "") -> str:
    """Return a name, key or path in which every character is visible, on one line.

    Each unprintable character becomes `replacement`, or by default its escape sequence in Python's notation.
    """
    if name.isprintable():
        return name
    return "".join(letter if letter.isprintable() else replacement or ascii(letter)[1:-1] for letter in name)

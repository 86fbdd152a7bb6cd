"""Makes text from hosts and files harmless, so that it cannot control a terminal."""

import re

_HARMFUL = "[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028\u2029\u202a-\u202e\u2066-\u2069\ud800-\udfff]"
"""Control characters, characters that change the text direction, and surrogates, which UTF-8 cannot encode."""


def harmless(text: str) -> str:
    """Return the text with all harmful characters as visible escapes. Line breaks and tabs stay."""
    if text.isprintable():  # most are, and this is much faster
        return text
    return re.sub(_HARMFUL, lambda match: ascii(match[0])[1:-1], text)


def printable(name: str, replacement: str = "") -> str:
    """Return a name, key or path in which every character is visible, on one line.

    Each unprintable character becomes `replacement`, or by default its escape sequence in Python's notation.
    """
    if name.isprintable():
        return name
    return "".join(letter if letter.isprintable() else replacement or ascii(letter)[1:-1] for letter in name)

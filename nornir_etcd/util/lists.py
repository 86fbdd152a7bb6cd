"""Reads a list from text."""

import re


def items_in(*texts: str, start: str = "") -> list[str]:
    """Return the items of some texts, in their order. Commas, spaces and line breaks separate items.

    Args:
        texts: for example, the values of an option that was repeated.
        start: a pattern for how every item begins, if items may contain commas or spaces themselves.
    """
    separator = rf"(?<![,\s])[,\s]+(?={start}|\Z)"
    return [item for text in texts for item in re.split(separator, re.sub(r"^[,\s]+", "", text)) if item]

"""Splits a text into the items of a list."""

import re


def split_items(*texts: str, start: str = "") -> list[str]:
    """Split texts at commas, spaces and line breaks, and return all items in order.

    Args:
        texts: for example, the values of an option that was repeated.
        start: a pattern for how every item begins, if items may contain commas or spaces themselves.
    """
    separator = rf"(?<![,\s])[,\s]+(?={start}|\Z)"
    return [item for text in texts for item in re.split(separator, re.sub(r"^[,\s]+", "", text)) if item]

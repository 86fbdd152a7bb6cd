"""Compares a message by the facts in it, so that rewording the message breaks no test."""

import re
from collections.abc import Iterable


class Mentions:
    """Equals every text that contains all the parts, in any order. Like `pytest.approx`, it also works inside a list.

        assert (refusal.code, refusal.remedy) == ("confirm.repair", Mentions("--repair"))

    A part counts only as whole words, so "node-1" is not in "node-10".

    Args:
        parts: what the text must contain, such as a host, a path or a command.
        without: what the text must not contain.
        lines: how many lines the text must have; any number if None.
    """

    __hash__ = None

    def __init__(self, *parts: object, without: Iterable[str] = (), lines: int | None = None) -> None:
        self.parts = [str(part) for part in parts]
        self.without = [without] if isinstance(without, str) else list(without)
        self.lines = lines
        assert self.parts, "every text would be equal"
        assert all(self.parts), "every text contains an empty part"

    def __eq__(self, text: object) -> bool:
        return (
            isinstance(text, str)
            and all(_contains(text, part) for part in self.parts)
            and not any(_contains(text, part) for part in self.without)
            and self.lines in (None, len(text.splitlines()))
        )

    def __repr__(self) -> str:
        return f"Mentions({', '.join(map(repr, self.parts))}, without={self.without}, lines={self.lines})"


def _contains(text: str, part: str) -> bool:
    before = r"(?<!\w)" if part[0].isalnum() else ""
    after = r"(?!\w)" if part[-1].isalnum() else ""
    return re.search(before + re.escape(part) + after, text) is not None

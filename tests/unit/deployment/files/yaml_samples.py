"""Seeded values on which the parsers of YAML disagree."""

import random
from typing import Any

WORDS = (
    *"08 0o17 0x1F 0b1 -0b1 1234e56 1e-3 1_000 _1 1:30 .5 1. +1 .inf .NaN 2026-01-02 2026-1-2T3:04:05Z".split(),  # noqa: SIM905 - a long list
    *"y Y n N no On OFF true Null ~ << = --- ... --a 1.2.3 100m 1Gi 1E e3 a a/b http://a:1".split(),  # noqa: SIM905 - a long list
    *"-?:,[]{}#&*!|>'\"%@`\\()._ \t\n\r\0\x1b\x7f\x85\xa0\u2028\ufeff\uffffé٣😀",
    *("", ": ", " #", "a\n", "\na", "a\n\n b\n", "a\n\tb", "a \n  \nb", "a\n---\nb"),
)
OTHERS = (None, True, False, 0, -7, 2**63 - 1, 0.5, 1e-7, 1e22, [], {})


def text(chance: random.Random) -> str:
    return "".join(chance.choices(WORDS, k=chance.randint(1, 4)))


def value(chance: random.Random, depth: int = 3) -> Any:
    kind = chance.random() if depth else 1
    if kind < 0.15:
        return {text(chance): value(chance, depth - 1) for _ in range(2)}
    if kind < 0.3:
        return [value(chance, depth - 1) for _ in range(2)]
    return chance.choice(OTHERS) if kind < 0.4 else text(chance)


def sample(seed: int, count: int) -> dict[str, Any]:
    chance = random.Random(seed)  # noqa: S311 - test data
    return {text(chance): value(chance) for _ in range(count)} | {word: word for word in WORDS} | {"all": [*OTHERS]}

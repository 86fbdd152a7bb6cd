"""Any input that others wrote gives a result or one line: no traceback, hang, excess of memory or blind change."""

from __future__ import annotations

from collections import Counter
from importlib import import_module
from random import Random

import pytest
from hypothesis import Phase, given, note, settings
from hypothesis import strategies as st

from tests.effort import TRIES
from tests.unit.parsers.reader import attempt, mutated
from tests.unit.parsers.table import PARSERS, Parser

EVERY = {"few": 400, "some": 200, "all": 1}[TRIES]
"""One of so many examples is tried."""
LEAST = 4
ACCEPTED = 0.05
"""The least share of inputs that a parser accepts. With fewer, the mutations would only try its first lines."""
SEEDS = st.binary(min_size=16, max_size=16)
"""Of all choices for one example. If hypothesis drew each of them, it would take longer than most parsers do."""


# cryptography warns and reads on. Only pytest would make an exception of that.
@pytest.mark.costly
@pytest.mark.filterwarnings("ignore:Parsed a serial number which wasn't positive")
@pytest.mark.parametrize("parser", PARSERS, ids=[parser.readers for parser in PARSERS])
def test_any_input_is_read_or_refused(parser: Parser, request: pytest.FixtureRequest) -> None:
    module, function = parser.readers.split(".")
    readers = getattr(import_module(f"tests.unit.parsers.{module}"), function)()
    samples = [(reader, sample) for reader in readers for sample in reader.samples]
    for reader in readers:
        reader.read(reader.samples[0])  # what it imports is not the memory for an input
    if TRIES == "all":
        assert all(attempt(reader, sample, Random(0)) for reader, sample in samples), "a sample is not valid"  # noqa: S311
    wanted = max(LEAST, parser.examples // EVERY)
    accepted = Counter[bool]()

    # A seed has no smaller form, so shrinking would only repeat a slow failure.
    @settings(max_examples=wanted, phases=(Phase.explicit, Phase.reuse, Phase.generate))
    @given(SEEDS)
    def tried(seed: bytes) -> None:
        chance = Random(seed + parser.readers.encode())  # noqa: S311 - test data
        reader, sample = chance.choice(samples)
        content = mutated(reader, sample, chance)
        note(f"{len(content)} bytes: {content[:4000]!r}")
        accepted[attempt(reader, content, chance)] += 1

    tried()
    request.node.user_properties += [("input", parser.kind), ("examples", accepted.total())]
    assert accepted.total() >= wanted
    assert TRIES != "all" or accepted[True] >= ACCEPTED * wanted


def test_the_table_has_the_examples_that_the_manual_promises() -> None:
    assert sum(parser.examples for parser in PARSERS) >= 100_000
    assert len({parser.name for parser in PARSERS}) == len({parser.readers for parser in PARSERS}) == len(PARSERS)

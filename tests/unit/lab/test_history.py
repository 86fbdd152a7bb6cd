"""The judge of linearizability, against a search through all orders."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.effort import examples
from tests.lab.history import ABSENT, Found, Operation, violations

if TYPE_CHECKING:
    from collections.abc import Sequence

A = Found("a", 2, 1)
B = Found("b", 3, 2)
WRITE_A = Operation("swap", "key", "one", 0, 1, "a", 0, 2, A)
WRITE_B = Operation("swap", "key", "two", 2, 3, "b", 2, 3, B)
UNANSWERED_B = replace(WRITE_B, revision=0, seen=ABSENT)


def read(began: float, revision: int, seen: Found) -> Operation:
    return Operation("read", "key", "three", began, began + 0.5, revision=revision, seen=seen)


RIGHT = {
    "in turn": [WRITE_A, WRITE_B, read(4, 3, B)],
    "a read beside a write sees either": [WRITE_A, WRITE_B, read(2.1, 2, A), read(2.2, 3, B)],
    "a write without an answer is lost": [WRITE_A, UNANSWERED_B, read(4, 2, A)],
    "a write without an answer comes late": [WRITE_A, UNANSWERED_B, read(4, 2, A), read(5, 3, B)],
    "a swap meets another state": [WRITE_A, replace(WRITE_B, expected=0, revision=2, seen=A)],
}
WRONG = {
    "a stale read": ([WRITE_A, WRITE_B, read(4, 2, A)], "began after"),
    "a lost write, with revisions that go on": ([WRITE_A, WRITE_B, read(4, 1000, A)], "instead of"),
    "a value that nobody wrote": ([WRITE_A, read(4, 3, B)], "instead of"),
    "a write that was seen is gone": ([WRITE_A, UNANSWERED_B, read(4, 3, B), read(5, 3, A)], "instead of"),
    "a write is seen before it began": ([WRITE_A, read(1.1, 3, B), UNANSWERED_B], "began after"),
    "two swaps of one state": ([WRITE_A, replace(WRITE_B, expected=0)], "expected revision 0"),
    "two writes at one revision": ([WRITE_A, replace(WRITE_A, key="other")], "have both written"),
    "a swap that should have written": ([WRITE_A, replace(WRITE_B, revision=2, seen=A)], "has not written"),
}


@pytest.mark.parametrize("name", RIGHT)
def test_a_right_history_passes(name: str) -> None:
    assert violations(RIGHT[name]) == []


@pytest.mark.parametrize("name", WRONG)
def test_a_wrong_history_fails_with_its_reason(name: str) -> None:
    history, reason = WRONG[name]
    assert any(reason in violation for violation in violations(history))


@st.composite
def histories(draw: st.DrawFn) -> list[Operation]:
    """What clients see of a store that works, with calls that overlap and answers that are lost."""
    states = [ABSENT]
    revision = 1
    history = []
    for moment in range(draw(st.integers(1, 5))):
        value = draw(st.sampled_from(["", f"value {moment}"]))
        expected = draw(st.sampled_from(states[-2:])).revision
        if value and expected == states[-1].revision:
            revision += 1
            states.append(Found(value, revision, len(states)))
        began = moment - draw(st.sampled_from([0.1, 1.1, 2.1]))
        ended = moment + draw(st.sampled_from([0.1, 1.1]))
        call = Operation("swap" if value else "read", "key", "one", began, ended, value, expected)
        history.append(replace(call, revision=revision, seen=states[-1]) if draw(st.integers(0, 4)) else call)
    return history


def has_order(history: Sequence[Operation]) -> bool:
    """Whether any order explains the values that were seen. Calls without an answer can go last, where none shows."""
    return any(_respects_time(order) and _explains(order, history) for order in permutations(history))


def _respects_time(order: Sequence[Operation]) -> bool:
    return not any(
        later.revision and later.ended < call.began for place, call in enumerate(order) for later in order[place + 1 :]
    )


def _explains(order: Sequence[Operation], history: Sequence[Operation]) -> bool:
    revision_of = {call.seen.value: call.seen.revision for call in history} | {"": 0}
    value = ""
    for call in order:
        if call.value and call.expected == revision_of.get(value):
            value = call.value
        if call.revision and call.seen.value != value:
            return False
    return True


@pytest.mark.costly
@examples(1000)
@given(histories(), st.data())
def test_it_passes_no_history_for_which_no_order_exists(history: list[Operation], data: st.DataObject) -> None:
    if {call.expected for call in history if call.value} <= {0, *(call.seen.revision for call in history)}:
        assert violations(history) == [], "as of clients that only expect what they have seen"
    place = data.draw(st.integers(0, len(history) - 1))
    other = data.draw(st.sampled_from(history))
    history[place] = replace(history[place], revision=other.revision, seen=other.seen)
    assert violations(history) or has_order(history)

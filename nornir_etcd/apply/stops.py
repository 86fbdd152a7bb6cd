"""The points at which a command can wait, so that a user's runbook can run its own tasks there.

A command's work is a generator that yields a `Stop` before each piece. A built-in command runs it to its end.
"""

from collections.abc import Generator
from typing import NamedTuple

from nornir_etcd.apply.applied import Applied


class Stop(NamedTuple):
    """The point before a wave, a reading or a check.

    Attributes:
        ahead: the actions, readings or checks that are due before a member's turn begins or ends, or the plan ends.
        turn: the member that this work disturbs; empty between two turns.
        applied: the steps so far; None unless a plan is being carried out. If the caller adds a failed step, or sets
            `stopped`, no further wave starts.
    """

    ahead: tuple[object, ...]
    turn: str = ""
    applied: Applied | None = None


def run_to_end[Result](stops: Generator[object, None, Result]) -> Result:
    """Run a generator to its end without waiting at its stops, and return its return value."""
    try:
        while True:
            next(stops)
    except StopIteration as end:
        result: Result = end.value
        return result

"""The points at which a command can wait, so that a user's runbook can run its own tasks there.

A command's work is a generator that yields a `Stop` before each piece. A command without a runbook runs it to its end.
"""

from collections.abc import Generator
from typing import NamedTuple

from nornir_etcd.apply.applied import Applied
from nornir_etcd.plan.step import Waves


class Stop(NamedTuple):
    """The point before a wave, a reading or a check. To leave a check out, the caller sends True to the generator.

    Attributes:
        ahead: the readings or checks that are left, the next one first.
        waves: the waves that the plan has left, including those that it only forecasts.
        turn: the member whose turn has begun; empty between two turns.
        applied: the steps so far; None unless a plan is being carried out. If the caller adds a failed step, or sets
            `stopped`, no further wave starts. If it adds a host to `skipped`, that member's waves do not start.
        is_waiting: whether a wave has written its members' definitions, and waits for these members next.
        ends_round: whether the plan has run as far as it can.
        plans_again: whether the command then observes and plans again.
    """

    ahead: tuple[object, ...] = ()
    waves: Waves = ()
    turn: str = ""
    applied: Applied | None = None
    is_waiting: bool = False
    ends_round: bool = False
    plans_again: bool = False


def run_to_end[Result](stops: Generator[object, None, Result]) -> Result:
    """Run a generator to its end without waiting at its stops, and return its return value."""
    try:
        while True:
            next(stops)
    except StopIteration as end:
        result: Result = end.value
        return result

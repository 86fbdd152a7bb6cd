"""How surely a lock is held, by what was sent and what has ended."""

from __future__ import annotations

import re

import pytest

from nornir_etcd.apply.locks import holder
from nornir_etcd.apply.locks.holder import LockValidity
from tests.mentions import Mentions


class Clock:
    """A clock that a test sets: waiting a minute for each case would prove no more."""

    def __init__(self) -> None:
        self.time = 1000.0

    def __call__(self) -> float:
        return self.time


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    made = Clock()
    monkeypatch.setattr(holder, "now", made)
    return made


def test_a_lock_is_held_until_its_last_sign_is_too_old(clock: Clock) -> None:
    lock = LockValidity("node-1: the lock", 60, sent=clock.time)
    clock.time += 59.9
    assert lock.lost() == ""
    clock.time += 0.1
    assert lock.lost() == Mentions("node-1", "lost", "renewed", "60 s")
    assert re.search(r"\d\d:\d\d:\d\d UTC", lock.lost())


def test_what_counts_is_when_a_sign_was_sent(clock: Clock) -> None:
    lock = LockValidity("lock", 60, sent=clock.time)
    clock.time += 50
    lock.confirm(1020.0)
    assert clock.time - lock._sent == 30
    clock.time = 1079.9
    assert lock.lost() == ""
    clock.time = 1080.0
    assert lock.lost() != ""
    lock.confirm(1070.0)  # an answer that was on its way for long
    assert lock.lost() == ""


def test_an_older_answer_takes_nothing_away(clock: Clock) -> None:
    lock = LockValidity("lock", 60, sent=clock.time)
    lock.confirm(1000.0)
    lock.confirm(990.0)
    assert clock.time == lock._sent


def test_what_has_ended_stays_so_for_its_first_reason(clock: Clock) -> None:
    lock = LockValidity("lock", 60, sent=clock.time)
    lock.end("someone deleted it")
    lock.end("later")
    lock.confirm(clock.time)
    assert lock.ended
    assert lock.lost().endswith(": someone deleted it")


def test_the_clock_advances() -> None:
    first = holder.now()
    assert holder.now() >= first

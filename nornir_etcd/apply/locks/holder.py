"""Describes who holds a lock, in a note that others can read. It contains no secrets."""

import getpass
import json
import os
import secrets
import time
from datetime import datetime, timedelta, timezone
from typing import NamedTuple

from nornir_etcd.util.escape import printable

_LONGEST = 200
"""Characters to show of a note that somebody else wrote."""


class Holder(NamedTuple):
    """One run of the program, or a hold.

    Args:
        who: user and host name on the controller.
        pid: process ID there.
        runbook: the runbook that it runs.
        since: start time in UTC, by the controller's clock.
        hosts: addresses of the hosts whose locks it holds.
        run: a random value that distinguishes otherwise identical runs.
        member: if this is no run but a hold: the name of the member that it may stop.
        until: when the hold ends. Its lease may last longer: a new leader starts all leases again.
    """

    who: str
    pid: int
    runbook: str
    since: datetime
    hosts: tuple[str, ...]
    run: str
    member: str = ""
    until: datetime | None = None

    @property
    def is_hold(self) -> bool:
        """Whether it is a hold that has not expired."""
        return self.until is not None and datetime.now(timezone.utc) < self.until

    def __str__(self) -> str:
        if self.until is not None:
            return f"{self.who} for {self.member} until {since_when(self.until, datetime.now(timezone.utc))}"
        return f"{self.who} (pid {self.pid}, {self.runbook}) since {since_when(self.since, datetime.now(timezone.utc))}"

    def text(self) -> str:
        """Return it as one line of JSON."""
        fields = {
            name: value for name, value in self._asdict().items() if self.until or name not in self._field_defaults
        }
        return json.dumps(fields, default=lambda time: time.isoformat(timespec="seconds"))


def since_when(since: datetime, now: datetime) -> str:
    """Return a time as text, with its date unless it is today. Both are in UTC."""
    return since.strftime("%H:%M:%S UTC" if since.date() == now.date() else "%Y-%m-%d %H:%M:%S UTC")


def this_run(runbook: str, hosts: tuple[str, ...]) -> Holder:
    """Return the holder for this process.

    Args:
        runbook: the runbook that it runs.
        hosts: addresses of the hosts whose locks it takes.
    """
    try:
        user = getpass.getuser()
    except (KeyError, OSError):  # the user ID has no name, as in some containers
        user = str(os.geteuid())
    now = datetime.now(tz=timezone.utc)
    return Holder(f"{user}@{os.uname().nodename}", os.getpid(), runbook, now, hosts, secrets.token_hex(8))


def read_holder(text: str) -> Holder | str:
    """Return who wrote a note.

    Args:
        text: the note; it may contain anything.

    Returns:
        The holder, or a description of the note if it cannot be read.
    """
    shown = printable(text, " ").strip()[:_LONGEST]
    if not shown:
        return "a run that has not written its name into the lock yet"
    try:
        note = json.loads(text)
        since = datetime.fromisoformat(note["since"]).astimezone(timezone.utc)
        user, runbook, run = (_checked_text(note[name]) for name in ("who", "runbook", "run"))
        holder = Holder(user, int(note["pid"]), runbook, since, tuple(map(_checked_text, note["hosts"])), run)
        if "until" not in note:
            return holder
        until = datetime.fromisoformat(note["until"]).astimezone(timezone.utc)
        return holder._replace(member=_checked_text(note["member"]), until=until)
    except (ValueError, TypeError, KeyError, OverflowError, RecursionError):
        return f"someone with the note {shown!r}"


def _checked_text(value: object) -> str:
    """Return a text that is safe to show.

    Raises:
        ValueError: it is not.
    """
    if not isinstance(value, str) or not value.isprintable() or len(value) > _LONGEST:
        raise ValueError(value)
    return value


# This clock keeps running while the controller sleeps (a closed laptop), like the hosts' clocks, and cannot be set.
_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def now() -> float:
    """Return the seconds on a clock that cannot be set and keeps running while the machine sleeps."""
    return time.clock_gettime(_CLOCK)


class Hold:
    """A lock that expires some seconds after the last keep-alive signal.

    The time counts from when a signal was sent, not from its answer, so the lock lasts at least that long. Any thread
    may check whether it is lost; only one thread at a time confirms it.

    Args:
        lock: its name in messages.
        seconds: how long it lasts without a signal.
        sent: when (`now`) the lock was requested.
    """

    ended = ""
    """Why the lock is lost for good; empty if it is not."""

    def __init__(self, lock: str, seconds: float, sent: float) -> None:
        self.lock = lock
        self.seconds = seconds
        self._sent = sent

    def confirm(self, sent: float) -> None:
        """Record that the signal sent at this time has reached the lock."""
        self._sent = max(self._sent, sent)

    def end(self, why: str) -> None:
        """Record that the lock is lost for good. The first reason is kept."""
        self.ended = self.ended or why

    def lost(self) -> str:
        """Return why it may be lost, in one line; empty while it is held."""
        age = now() - self._sent
        if not self.ended and age < self.seconds:
            return ""
        last = datetime.now(tz=timezone.utc) - timedelta(seconds=age)
        why = self.ended or f"the lock has not been renewed for {age:.0f} s"
        return f"{self.lock} is lost, last confirmed at {last:%H:%M:%S} UTC: {why}"

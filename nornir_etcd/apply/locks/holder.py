"""Describes who holds a lock, and tracks when a lock expires.

The holder is stored in the lock as a JSON note, which other runs read. The note contains no secrets.
"""

import getpass
import json
import os
import secrets
import time
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from nornir_etcd.util.escape import printable

_MAX_NOTE_CHARACTERS = 200
"""Maximum length of a text that is shown from another run's lock note."""


class Holder(NamedTuple):
    """The owner of a lock: a run of this program, or a `safe-to-stop` hold, which reserves the stop of one member.

    Args:
        who: user and host name on the controller.
        pid: the process ID on the controller.
        runbook: the runbook that it runs.
        since: start time in UTC, by the controller's clock.
        hosts: addresses of the hosts whose locks it holds.
        run: a random value that distinguishes otherwise identical runs.
        member: for a hold, the name of the member that may be stopped; empty for a run.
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
        """Whether this is a `safe-to-stop` hold that has not expired."""
        return self.until is not None and datetime.now(UTC) < self.until

    def __str__(self) -> str:
        if self.until is not None:
            return f"{self.who} for {self.member} until {format_lock_time(self.until, datetime.now(UTC))}"
        since = format_lock_time(self.since, datetime.now(UTC))
        return f"{self.who} (pid {self.pid}, {self.runbook}) since {since}"

    def text(self) -> str:
        """Return the note that is stored in the lock: this holder as one line of JSON."""
        fields = {
            name: value for name, value in self._asdict().items() if self.until or name not in self._field_defaults
        }
        return json.dumps(fields, default=lambda time: time.isoformat(timespec="seconds"))


def format_lock_time(since: datetime, now: datetime) -> str:
    """Format a time for a message, with its date unless it is today. Both arguments are in UTC."""
    return since.strftime("%H:%M:%S UTC" if since.date() == now.date() else "%Y-%m-%d %H:%M:%S UTC")


def holder_for_this_run(runbook: str, hosts: tuple[str, ...]) -> Holder:
    """Return the `Holder` that identifies this run in its locks.

    Args:
        runbook: the runbook that it runs.
        hosts: addresses of the hosts whose locks it takes.
    """
    now = datetime.now(tz=UTC)
    return Holder("@".join(this_user_and_machine()), os.getpid(), runbook, now, hosts, secrets.token_hex(8))


def this_user_and_machine() -> tuple[str, str]:
    """Return the names of the user and the machine that run this program."""
    try:
        user = getpass.getuser()
    except KeyError, OSError:  # The user ID has no name, as in some containers.
        user = str(os.geteuid())
    return user, os.uname().nodename


def read_holder(text: str) -> Holder | str:
    """Parse the note in a lock, which says who holds the lock.

    Args:
        text: the note; it may contain anything.

    Returns:
        The holder, or a description of the note if it cannot be read.
    """
    shown = printable(text, " ").strip()[:_MAX_NOTE_CHARACTERS]
    if not shown:
        return "a run that has not written its name into the lock yet"
    try:
        note = json.loads(text)
        since = datetime.fromisoformat(note["since"]).astimezone(UTC)
        user, runbook, run = (_require_printable(note[name]) for name in ("who", "runbook", "run"))
        holder = Holder(user, int(note["pid"]), runbook, since, tuple(map(_require_printable, note["hosts"])), run)
        if "until" not in note:
            return holder
        until = datetime.fromisoformat(note["until"]).astimezone(UTC)
        return holder._replace(member=_require_printable(note["member"]), until=until)
    except ValueError, TypeError, KeyError, OverflowError, RecursionError:
        return f"someone with the note {shown!r}"


def _require_printable(value: object) -> str:
    """Return a field of a lock's note, after checking that it is safe to show.

    Raises:
        ValueError: the value is not a short, printable string.
    """
    if not isinstance(value, str) or not value.isprintable() or len(value) > _MAX_NOTE_CHARACTERS:
        raise ValueError(value)
    return value


# This clock keeps running while the controller sleeps (a closed laptop), like the hosts' clocks, and cannot be set.
_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def now() -> float:
    """Return the seconds on a clock that cannot be set and keeps running while the machine sleeps."""
    return time.clock_gettime(_CLOCK)


class LockValidity:
    """Tracks whether a lock is still valid. A lock expires some seconds after its last keep-alive signal.

    The time counts from when a signal was sent, not from its answer, so the lock lasts at least that long. Any thread
    may check whether it is lost; only one thread at a time confirms it.

    Args:
        lock: the lock's name in messages.
        seconds: how long the lock lasts without a signal.
        sent: when (`now`) the lock was requested.
    """

    ended = ""
    """The reason why the lock is permanently lost; otherwise empty."""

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
        """Return why the lock may be lost, in one line; empty while it is held."""
        age = now() - self._sent
        if not self.ended and age < self.seconds:
            return ""
        last = datetime.now(tz=UTC) - timedelta(seconds=age)
        why = self.ended or f"the lock has not been renewed for {age:.0f} s"
        return f"{self.lock} is lost, last confirmed at {last:%H:%M:%S} UTC: {why}"

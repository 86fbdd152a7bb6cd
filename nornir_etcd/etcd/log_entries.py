"""Parses etcd's log into entries, and finds when a peer was lost or an alarm was raised."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any, NamedTuple

from nornir_etcd.etcd.log import begins_dump, is_own_attempt, zap_fields

PEER_INACTIVE = "peer became inactive"
"""The message that a member logs once when it loses a peer (server/etcdserver/api/rafthttp/peer_status.go)."""
PEER_ACTIVE = "peer became active"
"""The message that a member logs once when it connects to a peer."""
PROBE_FAILED = "prober detected unhealthy status"
"""The message that a member logs within 30 s of a peer's failure, then every 5 s (rafthttp/probing_status.go).

If a host loses power, this is the first sign: with 3.5.16, the leader lost the peer after 63 s, and a follower after
165 s.
"""
MAX_PROBE_GAP_SECONDS = 15
"""The longest pause between two failed probes that still counts as the same outage."""
ALARM_RAISED = "alarm raised"
"""The message that every member logs for the first alarm of a kind (Alarm in server/etcdserver/apply.go of 3.5)."""

_STANDARD_FIELDS = ("level", "ts", "caller", "logger", "msg", "stacktrace")
_TIME = r"(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:\.\d+)?(Z|[+-]\d\d:?\d\d)?"
_CONSOLE = rf"(?P<ts>{_TIME})\t(?P<level>\w+)\t(?:[^\t]*\t){{0,2}}?(?P<msg>[^\t]*)(?:\t(?P<fields>\{{.*))?"
"""A pattern for a line of --log-format=console: time, level, optional logger and caller, message, fields."""
_CAPNSLOG = rf"(?P<ts>{_TIME}) (?P<level>[CEWNIDT]) \| (?P<msg>.*)"
_LEVELS = {"C": "fatal", "E": "error", "W": "warn", "N": "info", "I": "info", "D": "debug", "T": "debug"}


class LogEntry(NamedTuple):
    """An entry of etcd's log output. A line in an unknown format, such as a panic, has no time and no fields."""

    message: str
    time: datetime | None = None  # in whole seconds, by the host's clock
    level: str = ""
    fields: Mapping[str, Any] = {}

    @property
    def error(self) -> str:
        """The entry's field `error`, or an empty string."""
        return str(self.fields.get("error", ""))

    @property
    def details(self) -> str:
        """The entry's fields as `name=value` pairs in one line."""
        values = self.fields.items()
        return " ".join(f"{name}={value if isinstance(value, str) else json.dumps(value)}" for name, value in values)


def parse_log(lines: Iterable[str]) -> Iterator[LogEntry]:
    """Yield the entries of etcd's log, skipping stack traces, usage text and this program's test connections."""
    in_dump = False
    for line in lines:
        if is_own_attempt(line):
            continue
        if entry := _parse_entry(line):
            in_dump = False
            yield entry
        elif begins_dump(line):
            in_dump = True
            yield LogEntry(line, level="fatal")
        elif line.strip() and not in_dump:
            yield LogEntry(line)


def fold_repeats(log: Iterable[LogEntry]) -> list[tuple[LogEntry, int]]:
    """Group entries with the same message and error, and return each group's last entry and size in log order.

    While a peer is down, a leader logs the same message ten times a second.
    """
    counted: dict[tuple[str, str, str], tuple[LogEntry, int]] = {}
    for entry in log:
        # Digits are ignored, because ports and durations differ each time.
        key = entry.level, entry.message, re.sub(r"\d+", "", entry.error)
        _, count = counted.pop(key, (entry, 0))
        counted[key] = entry, count + 1
    return list(counted.values())


def peer_lost_at(log: Sequence[LogEntry], member_id: str, now: float) -> datetime | None:
    """Return when a member first noticed that a peer is gone; None if its log does not show it.

    Args:
        log: the member's log.
        member_id: the peer's ID.
        now: the time on the member's host, in seconds since the epoch.
    """
    changes = _matching_entries(log, (PEER_INACTIVE, PEER_ACTIVE), "peer-id", member_id)
    if not changes:  # the peer was gone before the log begins, or the member has not noticed it yet
        return None
    is_lost = changes[-1].message.startswith(PEER_INACTIVE)
    connect_times = [entry.time for entry in changes if entry.time and entry.message.startswith(PEER_ACTIVE)]
    since = changes[-1].time if is_lost else None
    for probe in reversed(_matching_entries(log, (PROBE_FAILED,), "remote-peer-id", member_id)):
        later = since.timestamp() if since else now
        if (
            probe.time
            and "error" in probe.fields  # Until its first probe, a member logs this message without one.
            and 0 <= later - probe.time.timestamp() <= MAX_PROBE_GAP_SECONDS
            and not (connect_times and probe.time < connect_times[-1])
        ):
            since = probe.time
    return since


def alarm_raised_at(log: Sequence[LogEntry], alarm: str) -> datetime | None:
    """Return when an alarm of this kind was last raised; None if a member's log does not show it."""
    return next((entry.time for entry in reversed(_matching_entries(log, (ALARM_RAISED,), "alarm", alarm))), None)


def _matching_entries(log: Iterable[LogEntry], messages: tuple[str, ...], field: str, value: str) -> list[LogEntry]:
    return [entry for entry in log if entry.message.startswith(messages) and entry.fields.get(field) == value]


def _parse_entry(line: str) -> LogEntry | None:
    """Return the entry in a line; None if it has none of etcd's formats."""
    fields = zap_fields(line)
    if not fields and (match := re.fullmatch(_CONSOLE, line) or re.fullmatch(_CAPNSLOG, line)):
        parts = match.groupdict()
        fields = zap_fields(parts.pop("fields", None) or "") | parts
    if not isinstance(message := fields.get("msg"), str):
        return None
    level = str(fields.get("level", ""))
    details = {name: fields[name] for name in fields if name not in _STANDARD_FIELDS}
    return LogEntry(message, _parse_time(str(fields.get("ts"))), _LEVELS.get(level, level), details)


def _parse_time(text: str) -> datetime | None:
    """Parse a log timestamp. 3.4's own format has no time zone, so UTC is assumed, as in a container."""
    with suppress(ValueError):
        if match := re.fullmatch(_TIME, text):
            return datetime.strptime(f"{match[1]} {match[2]}{match[3] or 'Z'}", "%Y-%m-%d %H:%M:%S%z")
    return None

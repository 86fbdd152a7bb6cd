"""Parses the sums that a host has made of a member's log."""

import re
from datetime import UTC, datetime
from ipaddress import ip_address
from typing import get_args

from nornir_etcd.model.activity.log import EventKind, LogDigest, LogEvents
from nornir_etcd.unknown import Maybe, Unknown

GAP_REASONS = {
    "begins": "it was rotated or removed",
    "rotated": "it was rotated",
    "time": "the time limit for reading it was reached",
    "rows": "it has too many different events",
    "driver": "only its end is read, because Docker's logging driver is not json-file",
}
NOTES = {
    "file": "a file is missing, damaged, or compressed with another program than gzip",
    "format": "the format is not one of etcd's",
    "future": "some entries are dated in the future",
    "journal": "journalctl has failed",
    "runtime": "the container runtime does not report where the log is",
    "nowhere": "etcd does not run, or writes neither to a file nor to the journal",
    "elections": "etcd 3.4 does not write its elections to the journal if stderr is redirected",
}
_KINDS: dict[str, EventKind] = {kind: kind for kind in get_args(EventKind)}
_ESCAPES = {b"n": b"\n", b"r": b"\r", b"t": b"\t"}
_MAX_EPOCH_SECONDS = 2**33


def parse_digest(output: bytes, since: float, offset: float) -> Maybe[LogDigest]:
    """Return the digest in a host's output, with all times by the controller's clock.

    Args:
        output: what `digest` in sources.sh has printed.
        since: the start of the period, by the controller's clock.
        offset: the host's clock minus the controller's.
    """
    try:
        return _parse_rows(output.decode(errors="replace").split("\n"), since, offset)
    except ValueError, KeyError:
        return Unknown("the host's summary of it is incomplete or invalid")


def _parse_rows(lines: list[str], since: float, offset: float) -> Maybe[LogDigest]:
    events = []
    unread = []
    reasons = []
    for line in lines:
        match line.split("\t"):
            case ["events", _, *columns]:
                events.append(_parse_events(columns, offset))
            case ["gap", code, start, end]:
                period = _period(_time(start, offset), _time(end, offset), since) if _number(end) else "the log"
                unread.append(f"{period}: {GAP_REASONS[code]}")
                if code != "begins":
                    reasons.append(GAP_REASONS[code])
            case ["note", code]:
                unread.append(f"a part of the log: {NOTES[code]}")
                reasons.append(NOTES[code])
            case ["skipped", end]:
                until = _time_text(_time(end, offset))
                unread.append(f"most small slow requests in the log before {until}: too many for the time limit")
            case ["suppressed", count, end]:
                until = _time_text(_time(end, offset))
                unread.append(f"{int(count)} entries of the log before {until}: journald's rate limit suppressed them")
            case ["end", "read"]:
                return LogDigest(tuple(sorted(events, key=lambda row: (row.first_at, row))), tuple(unread))
            case ["end", "nothing"]:
                return Unknown("; ".join(reasons) or "it has no entries")
            case _:
                break
    raise ValueError("no last line")


def _parse_events(columns: list[str], offset: float) -> LogEvents:
    kind, client, key, first, last, occurrences, seconds, longest, size, key_count = columns
    return LogEvents(
        kind=_KINDS[kind],
        first_at=_time(first, offset),
        last_at=_time(last, offset),
        occurrences=int(_number(occurrences)),
        seconds=_number(seconds),
        longest_seconds=_number(longest),
        key=_key_text(key),
        size_bytes=int(_number(size)),
        key_count=int(_number(key_count)),
        client=_address(client),
    )


def _number(text: str, limit: float = 2**63) -> float:
    if not 0 <= float(text) < limit:
        raise ValueError("an impossible number")
    return float(text)


def _time(text: str, offset: float) -> float:
    return _number(text, _MAX_EPOCH_SECONDS) - offset


def _address(text: str) -> str:
    """Return an IP address, or nothing for a client on a Unix socket, whose name may look like one."""
    try:
        return str(ip_address(text.partition("%")[0]))
    except ValueError:
        return ""


def _key_text(escaped: str) -> str:
    """Return a key as printable text. requests.awk begins each escape with the character 1, and may cut the last."""
    key = re.sub(rb"\x01(?:([0-3][0-7]{2})|x([0-9a-f]{2})|([nrt])|x[0-9a-f]?|[0-7]*)", _unescape, escaped.encode())
    text = key.decode(errors="backslashreplace")
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)


def _unescape(escape: re.Match[bytes]) -> bytes:
    octal, hexadecimal, letter = escape.groups()
    if octal or hexadecimal:
        return bytes([int(octal, 8) if octal else int(hexadecimal, 16)])
    return _ESCAPES.get(letter, b"")


def _period(start: float, end: float, since: float) -> str:
    if start < since + 1:
        return f"the log before {_time_text(end)}"
    return f"the log from {_time_text(start)} to {_time_text(end)}"


def _time_text(epoch: float) -> str:
    return f"{datetime.fromtimestamp(epoch, UTC):%Y-%m-%d %H:%M:%S} UTC"

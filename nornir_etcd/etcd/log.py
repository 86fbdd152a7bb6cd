"""Finds signs of damaged data in the log of an etcd that does not start.

It trusts only the messages with which a process exits: a panic, or a line with zap's level panic or fatal (C in 3.4's
capnslog). Other lines may quote text that any user has written into a key.
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from nornir_etcd.etcd.transport import ATTEMPT_NAME

START_ERROR = "StartError: "
"""The beginning of the line that stands for the log of a container that its runtime could not start."""
MAX_QUOTED_CHARACTERS = 200
"""The maximum number of characters to quote from a log message."""
MAX_FATAL_MESSAGES = 20
"""The number of fatal messages at the end of a log that are searched for damage. An exit logs one or two."""

_NO_IDENTITY = "its WAL does not identify its member"

_WAL_DAMAGE = (
    # ErrCRCMismatch in server/storage/wal/walpb/record.go. Bytes of the WAL were flipped, or overwritten with zeros.
    (r"\bwalpb: crc mismatch\b", "a record of its WAL does not have the checksum it was written with"),
    # validate of Config in go.etcd.io/raft: the ID comes from the WAL's second record, its metadata. The WAL is empty.
    # In 3.5, its first record may also be overwritten: etcd then repairs the WAL by cutting off everything.
    (r"^cannot use none as id\b", _NO_IDENTITY),
    # commitTo in go.etcd.io/raft's log.go. The WAL was cut in the middle, or the data is an older copy. etcd repairs an
    # incomplete end. That does no harm if the leader knows of no more entries than are left.
    (
        r"\btocommit\(\d+\) is out of range \[lastIndex\(\d+\)\]",
        "entries that it has acknowledged are missing from its WAL",
    ),
)
_DATABASE_DAMAGE = (
    # ErrInvalid and ErrChecksum of bbolt, as reported by backend.go (3.4 with capnslog: cannot open database at PATH).
    # Both meta pages are overwritten, or the file is cut off before their end. Other errors in this place are about
    # disk, permissions or version.
    (
        r"\bopen database\b.{0,500}\b(?:invalid database|checksum error)\b",
        "both meta pages of its database are invalid",
    ),
    # RecoverSnapshotBackend in server/storage/backend.go, ErrNoDBSnapshot in api/snap/db.go. The database is missing,
    # empty, or older than the snapshot that the WAL continues from.
    (
        r"\bfailed to find database snapshot file \(snap: snapshot file doesn't exist\)",
        "its database is missing, or older than its WAL",
    ),
    # freepages in bbolt's db.go, FastCheck in its page.go. Pages are overwritten with zeros or other data.
    (r"\bfreepages: failed to get all reachable pages\b", "pages of its database are overwritten"),
    (
        r"\bassertion failed: Page expected to be: \d+, but self identifies as \d+",
        "pages of its database are overwritten",
    ),
)
"""Messages with which etcd exits if its data is damaged, and what they mean.

Each was observed with deliberately damaged data of 3.4.23, 3.5.16 or 3.5.30 (tests/contract/test_damage.py), and is in
the sources of 3.4 to 3.6. The same test has passed with 3.6.14 and 3.7.1.

Some messages are omitted because they may have other causes: "wal: max entry size limit exceeded" in 3.4, also caused
by a request above 10 MB; "has already been bootstrapped", caused by a missing WAL but also by a wrong --data-dir; and
any message with "no space left on device", "permission denied" or "version mismatch".
"""
NO_DAMAGE = r"no space left|permission denied|version mismatch|input/output error|read-only file system"
READY = "ready to serve client requests"
"""The message that shows that a member has started and joined (serveCtx.serve in server/embed/serve.go)."""
INCONSISTENT = "found data inconsistency with peers"  # InitialCheck of server/etcdserver/corrupt.go
_HASH_DIFFERS = "found different hash values from remote peer"  # from the same file
_RESTARTING = "restarting local member"  # bootstrapWALFromSnapshot in server/etcdserver/bootstrap.go
_NIL_POINTER = "nil pointer dereference"
_BAD_ADDRESS = r"^fatal error: fault$|^runtime error: (?:index|slice bounds) out of range"
"""How Go ends a program that reads beyond a mapped file, or beyond an array."""
_STACK_FRAME = r"^(?!runtime[./]|panic\()([\w./-]+\.[\w(].*)\(.*\)$"
"""A function in a stack trace, unless it is Go's own."""

_CAPNSLOG = r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+ C \| \S+: (.*)$"
_PANIC = r"^(?:panic: |(?=fatal error: ))(.*)$"  # Go's own messages


_MISLEADING_PREFIX = "discovery failed: "
"""The prefix that etcd 3.5 puts before every startup error, even without discovery (etcdmain/etcd.go)."""
_FLAG_ERROR = r"^(?:flag provided but not defined: |invalid (?:boolean )?value ).*"
"""A pattern for the errors that Go's package `flag` prints before the usage text."""
_INVALID_FLAGS = "failed to verify flags"  # etcdmain/etcd.go

_REJECTED = "rejected connection"  # Later releases append "on peer endpoint" (HandshakeFailure in embed/config.go).
_REJECTED_3_4 = r'rejected connection from "([^"]{1,100})".{0,500}? DNSNames \["([^"]{1,300})"'
_SAN_MISMATCH = "does not match any of DNSNames"  # checkCertSAN in client/pkg/transport/listener_tls.go


class Damage(NamedTuple):
    """Damaged data, as the log of an etcd shows it."""

    text: str  # what is damaged, with etcd's message
    is_in_database: bool  # If not, it is in the WAL, and the database can still be restored.


class InitialCheck(NamedTuple):
    """What etcd's initial corruption check has found before it stopped a member. Peers are named by their URLs.

    The check asks the members that etcd has recovered from its store, which may lack the newest ones. It only logs
    those that do not answer with the member's own hash.
    """

    differing: tuple[frozenset[str], ...]  # the peers with other data, in groups with equal hashes
    agreeing: frozenset[str]  # the members that were asked and are not logged, including the member itself


def fatal_messages(lines: Iterable[str]) -> list[str]:
    """Return the messages with which an etcd exited, in the order of its log; none if it exited without output."""
    return [message for line in lines if (message := _exit_message(line))]


def exit_reason(lines: Sequence[str]) -> str:
    """Return the last fatal message or flag error in etcd's log; empty if there is none."""
    for line in reversed(lines):
        if line.startswith(START_ERROR):
            return f"{START_ERROR}{quoted_runtime_error(line.removeprefix(START_ERROR))}"
        if message := _exit_message(line) or _flag_error(line):
            return quoted_message(message.removeprefix(_MISLEADING_PREFIX))
    return ""


def find_damage(lines: Sequence[str]) -> Damage | None:
    """Return the damaged data that a log shows; None if there is none.

    Args:
        lines: the whole log of one process. If etcd had started, the log shows no damage.
    """
    if any(READY in line for line in lines):
        return None
    for message in fatal_messages(lines)[-MAX_FATAL_MESSAGES:]:
        quoted = quoted_message(message)
        for pattern, meaning in (*_WAL_DAMAGE, *_DATABASE_DAMAGE):
            if re.search(pattern, message) and not re.search(NO_DAMAGE, message):
                return Damage(f"{meaning} ({quoted})", is_in_database=(pattern, meaning) in _DATABASE_DAMAGE)
        # With an empty WAL, 3.7 crashes in bootstrap, before raft can refuse the ID 0.
        if _NIL_POINTER in message and any(map(_restarts_without_id, lines)):
            return Damage(f"{_NO_IDENTITY} (member ID 0, then {quoted})", is_in_database=False)
        if re.search(_BAD_ADDRESS, message) and "/bbolt" in _crashed_function(lines):
            return Damage(f"its database is cut off, or has unreadable pages ({quoted})", is_in_database=True)
    return None


def _crashed_function(lines: Iterable[str]) -> str:
    """Return the function in which a process has crashed: Go prints the stack of that goroutine first."""
    return next((frame[1] for line in lines if (frame := re.match(_STACK_FRAME, line))), "")


def _restarts_without_id(line: str) -> bool:
    """Whether etcd reports that it has read its WAL, and found no member ID in it."""
    entry = zap_fields(line)
    return entry.get("msg") == _RESTARTING and entry.get("local-member-id") == "0"


def failed_initial_check(lines: Sequence[str]) -> InitialCheck | None:
    """Return what etcd's initial corruption check has found, if it has stopped the member.

    The result is None if the check did not fail, or logged no hash. A difference does not show which hash is wrong.
    capnslog (3.4) does not log peer URLs.
    """
    if not any(INCONSISTENT in message for message in fatal_messages(lines)):
        return None
    peers = defaultdict[int, set[str]](set)
    asked: set[str] = set()
    logged: set[str] = set()
    for entry in map(zap_fields, lines):
        peer_hash = entry.get("remote-peer-hash")
        urls = _texts(entry.get("remote-peer-endpoints"))
        asked |= _texts(entry.get("recovered-remote-peer-urls"))
        logged |= {*urls, _text_or_empty(entry.get("remote-peer-endpoint"))}
        if entry.get("msg") == _HASH_DIFFERS and isinstance(peer_hash, int) and urls:
            peers[peer_hash] |= urls
    return InitialCheck(tuple(map(frozenset, peers.values())), frozenset(asked - logged)) if peers else None


def rejected_peer_addresses(lines: Iterable[str]) -> dict[str, set[str]]:
    """Return the source addresses that etcd rejected because a peer's certificate lacks them, by peer name.

    Before a cluster forms, this is the only sign of NAT between members. The name is the first one in the certificate,
    as `member_request` writes it.
    """
    addresses = defaultdict[str, set[str]](set)
    for line in lines:
        entry = zap_fields(line)
        if _text_or_empty(entry.get("msg")).startswith(_REJECTED):
            names = entry.get("dns-names")
            address = _text_or_empty(entry.get("remote-addr"))
            name = _text_or_empty(names[0]) if isinstance(names, list) and names else ""
            is_san_mismatch = _SAN_MISMATCH in _text_or_empty(entry.get("error"))
        elif _SAN_MISMATCH in line and (rejected := re.search(_REJECTED_3_4, line)):
            address = rejected[1]
            name = rejected[2]
            is_san_mismatch = True
        else:
            continue
        if name and is_san_mismatch:
            addresses[name].add(address.rpartition(":")[0].strip("[]"))
    return dict(addresses)


def is_own_attempt(line: str) -> bool:
    """Return whether a log line only reports this program's own test connection without a client certificate."""
    return _REJECTED in line and f'"{ATTEMPT_NAME}"' in line


def begins_dump(line: str) -> bool:
    """Return whether unformatted output follows a log line: the stack traces of a panic, or the usage text."""
    return bool(re.match(_PANIC, line) or re.match(_FLAG_ERROR, line))


def quoted_message(message: str) -> str:
    """Return a log message for quoting: in one line, and shortened."""
    text = " ".join(message.split())
    return text if len(text) <= MAX_QUOTED_CHARACTERS else f"{text[:MAX_QUOTED_CHARACTERS]}..."


def quoted_runtime_error(error: str) -> str:
    """Return a container runtime's error for quoting. Each layer adds its words before the cause, so the end stays."""
    text = " ".join(error.split())
    return text if len(text) <= MAX_QUOTED_CHARACTERS else f"...{text[-MAX_QUOTED_CHARACTERS:]}"


def _exit_message(line: str) -> str:
    """Return the message if the line is one with which a process exits; otherwise empty."""
    if "panic" not in line and "fatal" not in line and " C | " not in line:  # Most lines need not be parsed.
        return ""
    entry = zap_fields(line)
    if _text_or_empty(entry.get("level")) in {"panic", "fatal"}:
        return ": ".join(filter(None, (_text_or_empty(entry.get("msg")), _text_or_empty(entry.get("error")))))
    fatal = re.match(_PANIC, line) or re.match(_CAPNSLOG, line)
    return fatal[1] if fatal else ""


def _flag_error(line: str) -> str:
    """Return the message if the line shows a flag that etcd does not accept; otherwise empty."""
    if usage := re.match(_FLAG_ERROR, line):
        return usage[0]
    entry = zap_fields(line)
    return _text_or_empty(entry.get("error")) if entry.get("msg") == _INVALID_FLAGS else ""


def zap_fields(line: str) -> dict[str, Any]:
    """Return the fields of a line in zap's JSON format; empty for other lines."""
    if not line.startswith("{"):
        return {}
    try:
        fields = json.loads(line)
    except ValueError, RecursionError:
        return {}
    return fields if isinstance(fields, dict) else {}


def _texts(value: object) -> set[str]:
    return set(map(_text_or_empty, value)) if isinstance(value, list) else set()


def _text_or_empty(value: object) -> str:
    return value if isinstance(value, str) else ""

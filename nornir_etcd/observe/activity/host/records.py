"""Splits the script's output into records: lines with a kind and fields, separated by tabs."""

import re
from collections import defaultdict
from typing import Any

from nornir_etcd.util.escape import printable

TICKS_PER_SECOND = 100
"""The unit of the script's times, and of CPU times in /proc (USER_HZ) on every architecture that etcd runs on."""

_GROUP = (str, str, int)  # a name, a cgroup, and the parent's ID if the group consists of ended children
_FILE_SYSTEM = (str, str, str)  # the device number, the type and the source
_FIELDS: dict[str, tuple[type, ...]] = {
    "begin": (float, int, int),  # uptime in seconds, page size, user ID
    "end": (str, int),  # sampler, exit status
    "unread": (str,),
    "block": (str,),  # a path in /sys, and its content
    "address": (str, str),  # DNS name, line of getent
    "figure": (str, int),
    "member": (int, int, str, str),  # process ID, start, name, states of the threads
    "folder": (str, str),  # controller, the member's cgroup
    "cgroup": (str, int, str, str),  # controller, distance from the member's cgroup, file, line
    "disk": (str, int, int, int, int),  # name, time, sectors, operations, busy milliseconds
    "link": (str, int, int, int, int),  # address, port, sent, resent, round trip in microseconds
    "tick": (int,),
    "mount": (str, *_FILE_SYSTEM),  # "wal" or "database"
    "member_owner": (str,),  # cgroup
    "pod": (str, str),  # cgroup, NAMESPACE_NAME
    "use": (*_GROUP, int, int, int, int),  # process ID, CPU time, bytes, pages
    "child": (*_GROUP, str, int),  # name, weight
    "file": (*_GROUP, str, *_FILE_SYSTEM),  # "used" or "open"
    "traffic": (*_GROUP, str, int, int),  # device number, time, bytes
    "client": (str, int, int, int),  # address, sent, received, queued
    "scan": (int,),
}
_PATTERNS: dict[type, str] = {str: "([^\t]*)", int: "(-?[0-9]{1,20})", float: r"([0-9]{1,12}\.[0-9]{1,9})"}

Record = tuple[str, tuple[Any, ...]]
Records = defaultdict[str, list[tuple[Any, ...]]]
"""The fields of records, by kind and in order."""


def parse_records(text: str) -> list[Record]:
    """Return the complete and well-formed records, with printable texts."""
    patterns = {kind: re.compile("\t".join(_PATTERNS[type_] for type_ in types)) for kind, types in _FIELDS.items()}
    records = []
    for line in text.split("\n")[:-1]:
        kind, _, rest = line.partition("\t")
        if kind in patterns and (match := patterns[kind].fullmatch(rest)):
            fields = zip(_FIELDS[kind], match.groups(), strict=True)
            records.append((kind, tuple(type_(printable(field)) for type_, field in fields)))
    return records


def by_kind(records: list[Record]) -> Records:
    """Group records by their kind."""
    grouped: Records = defaultdict(list)
    for kind, fields in records:
        grouped[kind].append(fields)
    return grouped


def readings(records: list[Record], last_kind: str) -> dict[int, Records]:
    """Return a sampler's complete readings by their time. Each ends with a record of `last_kind`."""
    complete = {}
    start = 0
    for index, (kind, fields) in enumerate(records):
        if kind == last_kind:
            complete[fields[0]] = by_kind(records[start:index])
            start = index + 1
    return dict(sorted(complete.items()))


def growth(before: int | None, after: int | None) -> int | None:
    """Return how much a counter has grown; None if a reading is missing, or the counter was reset."""
    if before is None or after is None or after < before:
        return None
    return after - before

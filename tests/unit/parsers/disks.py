"""The pages of a database, and the WAL."""

from __future__ import annotations

import gzip
import hashlib
import json
import struct
import tempfile
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.backups.snapshot import open_snapshot
from nornir_etcd.backups.stored_values import StoredValues
from nornir_etcd.etcd import wal
from nornir_etcd.etcd.database import (
    LITTLE_ENDIAN,
    MAX_PAGE_BYTES,
    _fnv,
    current_revision,
    last_applied_entry,
    members_in_database,
    read_meta,
)
from nornir_etcd.etcd.raft_log import read_raft_log
from nornir_etcd.exceptions import BackupError
from nornir_etcd.observe.old_data import old_data_in
from nornir_etcd.report.console import report_view
from nornir_etcd.report.outputs import RENDERERS
from nornir_etcd.runbooks.commands.saved_usage import file_usage
from tests.unit.etcd import wal_files
from tests.unit.etcd.wal_files import Wal, put, varint
from tests.unit.parsers.mutations import EDGES, WIDE_EDGES, binary_number, flipped, overwritten, rough
from tests.unit.parsers.reader import Reader
from tests.unit.parsers.texts import DATA
from tests.unit.parsers.trees import json_value

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from random import Random

    from nornir_etcd.etcd.answers import MemberInfo
    from nornir_etcd.etcd.database import BoltLayout
    from nornir_etcd.etcd.raft_log import RaftLog
    from nornir_etcd.report.model import Report

PAGE = 4096
_CHECKSUM = 32
_MEMBER = {"id": 7, "peerURLs": ["https://a:2380"], "name": "a", "clientURLs": ["https://a:2379"], "isLearner": False}


@contextmanager
def as_path(content: bytes) -> Iterator[Path]:
    with tempfile.NamedTemporaryFile() as file:
        file.write(content)
        file.flush()
        yield Path(file.name)


def snapshots() -> list[bytes]:
    """Return snapshots of real etcds in both byte orders."""
    kept = next(DATA.glob("releases/927b9dc/workspace/kept/example/*.db"))
    return [kept.read_bytes(), gzip.decompress((DATA / "snapshots/s390x.db.gz").read_bytes())]


def field(number: int, value: bytes | int) -> bytes:
    """Return a field of a protobuf message."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def leaf(number: int, pairs: Sequence[tuple[bytes, bytes]]) -> bytes:
    elements = data = b""
    for at, (key, value) in enumerate(pairs):
        offset = (len(pairs) - at) * LITTLE_ENDIAN.leaf.size + len(data)
        elements += LITTLE_ENDIAN.leaf.pack(0, offset, len(key), len(value))
        data += key + value
    return LITTLE_ENDIAN.head.pack(number, 2, len(pairs), 0) + elements + data


def branch(number: int, children: Sequence[int], layout: BoltLayout = LITTLE_ENDIAN) -> bytes:
    return layout.head.pack(number, 1, len(children), 0) + b"".join(layout.branch.pack(0, 0, to) for to in children)


def database(member: bytes = json.dumps(_MEMBER).encode()) -> bytes:
    """Return a database whose trees have several levels, which real ones only get with megabytes.

    Its pages: 2 has the buckets, 3 to 8 are the keys, and 9 to 11 the leases.
    """
    names = ("pods/ci/a", "secrets/ci/sh.helm.release.v1.a.v1", "example.com/things/ci/a", "minions/a")
    values = (b"k8s\0\n\x09\n\x02v1\x12\x03Pod", b"k8s:enc:aescbc:v1:key1:abc", b'{"apiVersion":"example.com/v1"}', b"")
    revisions = [
        (struct.pack(">QcQ", at, b"_", 0), field(1, f"/registry/{name}".encode()) + field(2, at) + field(5, value))
        for at, (name, value) in enumerate(zip(names, values, strict=True), 2)
    ]
    deletion = (struct.pack(">QcQc", 6, b"_", 0, b"t"), field(1, b"/registry/pods/ci/a"))
    numbers = [(name, struct.pack(">Q", 2)) for name in (b"consistent_index", b"finishedCompactRev", b"term")]
    bucket = LITTLE_ENDIAN.bucket.pack
    buckets = {
        b"key": bucket(3, 0),
        b"lease": bucket(9, 0),
        b"members": bucket(0, 0) + leaf(0, [(b"7", member)]),
        b"meta": bucket(0, 0) + leaf(0, numbers),
    }
    pages = [
        *(bytes(16) + LITTLE_ENDIAN.meta.pack(0xED0CDAED, 2, PAGE, 0, 2, 0, 0, 12, at, 0) for at in (1, 2)),
        leaf(2, list(buckets.items())),
        *(branch(3, (4, 5)), branch(4, (6, 7)), branch(5, (8,))),
        *(leaf(6, revisions[:2]), leaf(7, revisions[2:]), leaf(8, [deletion])),
        *(branch(9, (10, 11)), leaf(10, [(b"1", b"a")]), leaf(11, [(b"2", b"b")])),
    ]
    return with_checksums(b"".join(page[:PAGE].ljust(PAGE, b"\0") for page in pages))


def with_checksums(content: bytes) -> bytes:
    """Return a database with the right checksums of its meta pages, and of all if it ends with one."""
    pages = bytearray(content)
    for start in (16, PAGE + 16):
        if len(pages) >= start + 64:
            order = "big" if pages[start] == 0xED and pages[start + 1] == 0x0C else "little"
            pages[start + 56 : start + 64] = _fnv(pages[start : start + 56]).to_bytes(8, order)
    if len(pages) % PAGE == _CHECKSUM:
        pages[-_CHECKSUM:] = hashlib.sha256(pages[:-_CHECKSUM]).digest()
    return bytes(pages)


def with_page(content: bytes, number: int, page: bytes) -> bytes:
    return content[: number * PAGE] + page + content[number * PAGE + len(page) :]


def _layout(content: bytes) -> BoltLayout:
    with suppress(ValueError):
        return read_meta(lambda start, size: content[start : start + size]).layout
    return LITTLE_ENDIAN


def _number_of_a_structure(content: bytes, chance: Random) -> bytes:
    """Change a number of a meta page, of the head of a page, or of one of its first elements."""
    layout = _layout(content)
    pages = len(content) // PAGE
    start = chance.randint(0, pages) * PAGE
    element = start + 16 * chance.randint(1, 4)
    meta = (layout.meta, chance.choice((16, PAGE + 16)))
    structure, at = chance.choice((meta, (layout.head, start), (layout.leaf, element), (layout.branch, element)))
    if at + structure.size > len(content):
        return content
    numbers = list(structure.unpack_from(content, at))
    index = chance.randrange(len(numbers))
    number = chance.choice(
        (chance.choice(WIDE_EDGES), chance.randint(0, pages), numbers[index] + chance.randint(-2, 2))
    )
    numbers[index] = number % 256 ** struct.calcsize(structure.format[0] + structure.format[1 + index])
    packed = structure.pack(*numbers)
    changed = content[:at] + packed + content[at + structure.size :]
    return with_page(changed, 0, changed[PAGE : PAGE + 80]) if at == PAGE + 16 else changed


def _other_children(content: bytes, chance: Random) -> bytes:
    """Make branches of some pages in a row. They form a cycle, or a chain with very many paths."""
    pages = max(3, len(content) // PAGE)
    first = chance.randrange(2, pages)
    count = chance.choice((1, 2, 250))
    for number in range(first, min(pages, first + chance.choice((1, 2, 8)))):
        child = chance.choice((number + 1, number + 1, number + 1, number, first, chance.randint(0, pages)))
        content = with_page(content, number, branch(number, [child] * count, _layout(content)))
    return content


def _inside_a_page(content: bytes, chance: Random) -> bytes:
    number = chance.randint(0, len(content) // PAGE)
    used = content[number * PAGE : (number + 1) * PAGE].rstrip(b"\0")
    return with_page(content, number, chance.choice((flipped, binary_number, overwritten))(used, chance)[: len(used)])


def _other_member(_content: bytes, chance: Random) -> bytes:
    return database(json_value(json.dumps(_MEMBER).encode(), chance))


PAGE_MUTATIONS = (rough, flipped, _other_children, *[_inside_a_page] * 3, *[_number_of_a_structure] * 5)


def members_disks() -> list[Reader]:
    def read(content: bytes) -> tuple[MemberInfo, ...]:
        def part(start: int, size: int) -> bytes:
            assert size <= MAX_PAGE_BYTES, f"a host is asked for {size:,} bytes"
            return content[start : start + size]

        last_applied_entry(part)
        with suppress(ValueError):
            current_revision(part)
        with suppress(ValueError):
            old_data_in(part, "1", 0)
        return members_in_database(part)

    def use(members: tuple[MemberInfo, ...], _chance: Random) -> None:
        for member in members:
            assert all(isinstance(text, str) for text in (member.name, *member.peer_urls, *member.client_urls))

    mutations = (*PAGE_MUTATIONS, _other_member)
    return [Reader([database(), *snapshots()], mutations, read, (ValueError,), use, with_checksums)]


def counted_databases() -> list[Reader]:
    def read(content: bytes) -> Report:
        with as_path(content) as path:
            return file_usage(None, path, {}, None)

    def use(report: Report, chance: Random) -> None:
        chance.choice((*RENDERERS.values(), report_view))(report)

    return [Reader([database(), *snapshots()], PAGE_MUTATIONS, read, (BackupError,), use, with_checksums)]


def searched_databases() -> list[Reader]:
    def read(content: bytes) -> None:
        with (
            as_path(content) as path,
            open_snapshot(path, "file", list, lambda _: None) as snapshot,
            StoredValues(snapshot, lambda _: None) as values,
        ):
            for key in islice(
                [*(key for key, _, _ in values.names(b"/")), *(key for key, _, _ in values.changes(b"/"))], 20
            ):
                list(values.versions(key))

    return [Reader([database(), *snapshots()], PAGE_MUTATIONS, read, (BackupError,), repair=with_checksums)]


def transaction(depth: int) -> bytes:
    """Return the data of an entry with a put inside of so many transactions."""
    operation = field(2, field(1, b"/key") + field(2, b"value"))
    for _ in range(depth - 1):
        operation = field(4, field(2, operation))
    return field(6, field(2, operation))


def _records(content: bytes) -> list[tuple[int, bytes]]:
    """Return type and data of the records after the first two, as far as they can be read."""
    records = []
    position = 0
    while (frame := wal.frame_at(content, position)) and frame.stop <= len(content):
        with suppress(ValueError):
            record = wal._parse("Record", content[frame.start : frame.stop])
            records.append((record.type, record.data))
        position = frame.following
    return records[2:]


def _other_record(content: bytes, chance: Random) -> bytes:
    """Change, add or repeat a record, and write the file again with the right checksums."""
    records = _records(content) or [(wal.ENTRY, b"")]
    at = chance.randrange(len(records))
    kind, data = records[at]
    request = chance.choice((transaction(chance.choice((1, 3, 90, 1200))), rough(transaction(2), chance), b""))
    term, index = (chance.choice((*WIDE_EDGES, *range(9))) for _ in range(2))
    records[at : at + 1] = chance.choice(
        (
            [],
            [(kind, chance.choice((rough, flipped, binary_number))(data, chance))],
            [(chance.choice(EDGES[:6]), data)],
            [(kind, data)] * chance.choice((2, 3, 50)),
            [(kind, data), (wal.ENTRY, field(2, term) + field(3, index) + field(4, request))],
            [
                (kind, data),
                (chance.choice((wal.STATE, wal.SNAPSHOT)), field(1, index) + field(2, term) + field(3, index)),
            ],
        )
    )
    written = Wal()
    for record in records:
        written.add(*record)
    return bytes(written.files[0])


def memberships() -> list[Reader]:
    snapshot = wal_files.SNAPSHOT_FILE
    log = wal_files.log_of(6, 7)
    names = wal_files.names
    mutations = (rough, flipped, binary_number)
    return [
        Reader([snapshot], mutations, lambda content: names(content, log)),
        Reader([log], (*mutations, _other_record), lambda content: names(snapshot, content), memory_per_byte=200),
    ]


def wals() -> list[Reader]:
    log = Wal().snapshot(0, 0).entry(2, 1, kind=1).entry(2, 2, put(b"/a")).commit(2, 2).entry(2, 3, transaction(2))
    log.entry(2, 4, put(b"/b", b"x" * 1200)).cut().commit(2, 3).entry(3, 4, field(5, field(1, b"/a") + field(2, b"/b")))
    first, second = map(bytes, log.files)

    def use(read: RaftLog, _chance: Random) -> None:
        assert len(read.damage.splitlines()) <= 1
        assert all(str(entry.write).isprintable() and entry.index > read.commit for entry in read.uncommitted)

    mutations = (rough, flipped, binary_number, *[_other_record] * 5)
    common = {"errors": (ValueError,), "use": use, "memory_per_byte": 200}
    return [
        Reader([first, first + bytes(2000)], mutations, lambda content: read_raft_log([content], (2, 2)), **common),
        Reader([first], mutations, lambda content: read_raft_log([content, second]), **common),
        Reader([second], mutations, lambda content: read_raft_log([first, content], (2, 1)), **common),
    ]

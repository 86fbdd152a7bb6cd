"""Computes what a member's HashKV would answer, from its snapshot, while that passes by.

A member serves no write while it hashes its database or counts its keys, but it serves all while it sends a snapshot.

HashKV is a CRC-32C of the revisions in their order (kvHasher in server/storage/mvcc/hash.go), but a snapshot has the
pages in another order: see `passing`. So each leaf shrinks to 25 bytes for each revision, among these its CRC. A CRC is
linear, so that of the whole follows from those of its parts:

    crc(A + B) = crc(A + zeros(len(B))) ^ crc(B, starting with an empty register)
"""

import struct
from hashlib import blake2b
from typing import Final, NamedTuple

from crc32c import crc32c

from nornir_etcd.etcd.answers import HashKv
from nornir_etcd.etcd.database import Meta, compactions
from nornir_etcd.etcd.passing import PassingDatabase
from nornir_etcd.etcd.revisions import REVISION_BYTES, decode_varint, is_revision, parse_key_value

MAX_FIRST_NAMES: Final = 4096
"""The number of names that `Digest.sample` can choose from. It includes deleted keys, and those on free pages."""
_RECORD: Final = struct.Struct("=Q8sII?")
"""One revision: its number, a digest of its key, its CRC, its length, and whether it deletes the key."""
_EMPTY_REGISTER: Final = 0xFFFFFFFF
"""The start value with which the register of a CRC-32C is zero. The library inverts it before and after."""
_BUMP: Final = blake2b(b"", digest_size=8).digest()
"""The digest of the empty key, which stands for the revision bump of a restore: see `revisions.is_bump`."""


class KeyVersion(NamedTuple):
    """The newest version of a key. The fields are named as in mvccpb.KeyValue."""

    key: bytes
    create_revision: int
    mod_revision: int
    value: bytes  # Only the watched key has its value.


_Versions = dict[bytes, KeyVersion]
"""Versions of keys, by their records."""


class Digest:
    """The revisions of a database, without their values.

    Attributes:
        revision: the revision at which etcd would start on the database.
        compact_revision: the oldest revision that it keeps; 0 if it was never compacted.
    """

    def __init__(
        self, records: bytes, compacted: tuple[int, int], versions: _Versions, last_name: bytes | None
    ) -> None:
        self._records = records
        self._versions = versions
        self._last_name = last_name
        self._live_at: tuple[int, bytearray] = -1, bytearray()
        _, self._finished_compaction = compacted
        self.compact_revision = max(compacted)
        newest = _RECORD.unpack_from(records, len(records) - _RECORD.size)[0] if records else 0
        self.revision: int = max(1, newest, self.compact_revision)

    def hash_kv(self, revision: int, compacted: int) -> HashKv:
        """Return the hash at a revision, as a member would compute it after a compaction at `compacted`.

        Both must be between `compact_revision` and `revision`. Of the revisions up to a compaction, etcd only hashes
        those that are still current. If no key is left, it hashes all that the compaction has kept.
        """
        is_kept = self._live(revision)
        if not any(is_kept):
            is_kept = self._live(compacted)
        checksum = crc32c(b"key")  # The hash begins with the name of the bucket.
        zeros = memoryview(b"")
        for kept, (number, _, crc, length, _) in zip(is_kept, _RECORD.iter_unpack(self._records), strict=True):
            if kept or compacted < number <= revision:
                if length > len(zeros):
                    zeros = memoryview(bytes(2 * length))
                checksum = crc32c(zeros[:length], checksum) ^ crc
        return HashKv(checksum, revision, compacted or -1)

    def count_keys(self, revision: int) -> int:
        """Return the number of keys at a revision that is not compacted."""
        records = zip(self._live(revision), _RECORD.iter_unpack(self._records), strict=True)
        return sum(is_live and name != _BUMP for is_live, (_, name, _, _, _) in records)

    def sample(self) -> tuple[list[KeyVersion], list[KeyVersion]]:
        """Return the first of the current keys without a gap, sorted by name, and all current keys that have a name."""
        records = zip(self._live(self.revision), struct.iter_unpack(f"{_RECORD.size}s", self._records), strict=True)
        named = sorted(self._versions[record] for is_live, (record,) in records if is_live and record in self._versions)
        return [version for version in named if self._last_name is None or version.key <= self._last_name], named

    def _live(self, revision: int) -> bytearray:
        """Return one byte for each record, which is 1 if that is the current version of its key at a revision."""
        if self._live_at[0] == revision:
            return self._live_at[1]
        is_live = bytearray(len(self._records) // _RECORD.size)
        changed_later: set[bytes] = set()
        for index in reversed(range(len(is_live))):
            number, name, _, _, is_deletion = _RECORD.unpack_from(self._records, index * _RECORD.size)
            if number <= revision and name not in changed_later:
                is_live[index] = not is_deletion
                # A compaction leaves one version of each key, so the names of most keys need no memory.
                if number > self._finished_compaction:
                    changed_later.add(name)
        self._live_at = revision, is_live
        return is_live


class DigestBuilder:
    """Reads a database from start to end, and makes its `Digest`.

    Args:
        watched: a key whose value the digest keeps.
    """

    def __init__(self, watched: bytes = b"") -> None:
        self._watched = watched
        self._database = PassingDatabase(self._records_in)
        self._versions: dict[bytes, _Versions] = {}  # Those of the first keys, by name.
        self._last_name: bytes | None = None  # The name up to which `_versions` has all keys; None for all.

    def update(self, chunk: bytes) -> None:
        """Add the next bytes of the database. Raise ValueError if it is not one."""
        self._database.update(chunk)

    def finish(self) -> Digest:
        """Return the digest of all bytes so far. Raise ValueError if the database is damaged."""
        records = b"".join(self._database.finish())
        compacted = compactions(self._database.read)
        named = {record: version for versions in self._versions.values() for record, version in versions.items()}
        return Digest(records, compacted, named, self._last_name)

    def _records_in(self, meta: Meta, _number: int, page: memoryview) -> bytes:
        """Return the records of a leaf of revisions."""
        head = meta.layout.head
        element = meta.layout.leaf
        _, _, count, _ = head.unpack_from(page)
        records = []
        for position in range(head.size, head.size + count * element.size, element.size):
            _, offset, key_size, size = element.unpack_from(page, position)
            start = position + offset
            value = start + key_size
            if not is_revision(page, start, key_size) or value + size > len(page):
                raise IndexError(position)
            length, key_start = decode_varint(page, value + 1) if size else (0, value)
            key = bytes(page[key_start : key_start + length])
            revision = int.from_bytes(page[start : start + 8], "big")
            crc = crc32c(page[start : value + size], _EMPTY_REGISTER) ^ _EMPTY_REGISTER
            is_deletion = key_size > REVISION_BYTES
            record = _RECORD.pack(revision, blake2b(key, digest_size=8).digest(), crc, key_size + size, is_deletion)
            records.append(record)
            if key and (self._last_name is None or key <= self._last_name or key == self._watched):
                self._keep_version(key, revision, record, bytearray(page[value : value + size]))
        return b"".join(records)

    def _keep_version(self, key: bytes, revision: int, record: bytes, key_value: bytearray) -> None:
        parsed = parse_key_value(key_value, 0, len(key_value))
        value = bytes(key_value[parsed.start : parsed.start + parsed.size]) if key == self._watched else b""
        self._versions.setdefault(key, {})[record] = KeyVersion(key, parsed.created, revision, value)
        if len(self._versions) > 2 * MAX_FIRST_NAMES:
            names = sorted(self._versions)
            self._last_name = names[MAX_FIRST_NAMES - 1]
            for name in names[MAX_FIRST_NAMES:]:
                if name != self._watched:
                    del self._versions[name]

"""The manifest of a backup: what it contains, and how to recognise a restored cluster.

It is stored beside the archive, so that a list of backups does not read the archives. It contains no secret.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Collection
from contextlib import suppress
from datetime import UTC, datetime
from typing import Literal, NamedTuple

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, field_validator

from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.exceptions import BackupDamaged, InventoryError
from nornir_etcd.util.textfile import decode_text
from nornir_etcd.util.value_ranges import range_problem

DATABASE = "etcd.db"
"""The name of the snapshot in the archive. The file ends with its SHA-256, as with `etcdctl snapshot save`."""
CONTROLLER = "controller"
"""The folder inside the archive that holds the CAs from the controller."""
KEY_ARCHIVE = "keys.tar.zst.age"
"""The file in an unencrypted archive that holds the CAs and the hosts' files, which are always encrypted."""
V2_KEYS = "v2-keys"
"""A backup lacks the keys of the v2 API, which etcd does not store in its database."""
V2_REMEDY = "move their clients to the v3 API, and delete them: https://etcd.io/docs/v3.4/op-guide/v2-migration/"
UNREAD_FILES = "files"
"""A backup lacks files that a host has, because they could not be read."""
NO_KEY = "keys"
"""A backup lacks the CAs and the hosts' files, because there was no key to encrypt them for."""
FULL_QUOTA_REMEDY = (
    "if its database fills the quota, restore it with a higher etcd_quota_backend_bytes, then defragment"
)
"""The remedy if a restored etcd refuses writes."""

NEWEST = "newest"
"""The word that selects a cluster's newest backup wherever a backup ID can be passed."""

_ID_FORMAT = "%Y%m%dT%H%M%SZ"
_ID_PATTERN = "[0-9]{8}T[0-9]{6}Z"
_REMEDIES = {"CORRUPT": ": its data may be damaged, so prefer an older backup", "NOSPACE": f": {FULL_QUOTA_REMEDY}"}
_DAMAGED_REMEDY = "the file is damaged: use another backup"


class Backup(NamedTuple):
    """A reference to a backup in a store, from which the names of its files follow.

    A backup is complete once its manifest exists. The names of a cluster's backups sort by their dates.

    Attributes:
        cluster: the cluster's deploy_name, which is also its folder in the store.
        time: when the backup was begun, in whole seconds and UTC.
    """

    cluster: str
    time: datetime

    @property
    def id(self) -> str:
        """The backup's name on the command line and in reports, such as 20260102T030405Z."""
        return self.time.astimezone(UTC).strftime(_ID_FORMAT)

    @property
    def manifest(self) -> str:
        """The manifest's path in the store."""
        return f"{self.cluster}/{self.id}.json"

    @property
    def proof(self) -> str:
        """The path of the result of the backup's last test restore. The file only exists if that succeeded."""
        return f"{self.cluster}/{self.id}.proof"

    @property
    def failure(self) -> str:
        """The path of the record of the last time that the backup could not be restored, if there was one."""
        return f"{self.cluster}/{self.id}.failed"

    @property
    def mark(self) -> str:
        """The path of the backup's `Taint`. The file only exists if doubt has fallen on it after it was saved."""
        return f"{self.cluster}/{self.id}.tainted"

    @property
    def order(self) -> str:
        """The path of the backup's `MisdatedBackups`. The file only exists if there are any."""
        return f"{self.cluster}/{self.id}.order"

    def archive(self, *, encrypted: bool) -> str:
        """Return the archive's path in the store. `age -d FILE | tar --zstd -x` unpacks it."""
        return f"{self.cluster}/{self.id}.tar.zst{'.age' if encrypted else ''}"

    @classmethod
    def of(cls, cluster: str, name: str) -> Backup | None:
        """Return the backup that a file in a store belongs to, judging by the file's name; None if there is none."""
        backup_id = name.partition(".")[0]
        with suppress(ValueError):
            if re.fullmatch(_ID_PATTERN, backup_id):
                return cls(cluster, datetime.strptime(backup_id, _ID_FORMAT).replace(tzinfo=UTC))
        return None


class StoredRecord(BaseModel):
    """A record in a store. Fields that a later release adds are ignored."""

    model_config = ConfigDict(extra="ignore", frozen=True)

    @field_validator("*")
    @classmethod
    def _reject_impossible(cls, value: object) -> object:
        if problem := range_problem(value):
            raise ValueError(problem)
        return value


class File(StoredRecord):
    """A file in the archive, or the archive itself."""

    name: str
    size: int = Field(ge=0)
    sha256: str
    mode: int = 0o600


class KeyArchive(StoredRecord):
    """The description of the file `KEY_ARCHIVE`, which has the same format as an encrypted backup's archive."""

    recipients: tuple[str, ...] = Field(min_length=1)  # the public keys for which it is encrypted
    files: tuple[File, ...]  # the files in it, in their order


class Ca(StoredRecord):
    """A certificate authority."""

    subject: str  # its common name
    key_id: str  # the SHA-256 of its public key (SubjectPublicKeyInfo), hexadecimal


class BackedUpMember(StoredRecord):
    """A member of the cluster when the backup was made."""

    name: str
    id: str  # hexadecimal, as etcdctl shows it
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool = False


class LineageBreak(StoredRecord):
    """A break in the lineage of backups: the cluster's data does not descend from the previous backup.

    A restore or recovery by nornir-etcd does not count as a break.
    """

    # The ID is validated because a remedy inserts it into a command.
    after: str = Field(pattern=f"^{_ID_PATTERN}$")  # the ID of the last backup before the break
    reason: str  # the evidence for the break, as text


class KeyMark(NamedTuple):
    """The fingerprint of an etcd key. It reveals neither the key's name nor its value."""

    name: str  # a digest of the key's name
    created: int  # the key's create revision; `modified` is its mod revision
    modified: int
    value: str = ""  # a digest of the value, but only if the value cannot be guessed


class KeySample(StoredRecord):
    """The fingerprints of some keys in a cluster, by which the cluster's data can be recognised later."""

    first: tuple[KeyMark, ...] = ()  # the cluster's first keys, in the order of their names
    is_complete: bool = False  # whether the cluster has no further keys
    namespace: KeyMark | None = None  # the key of the namespace kube-system, if Kubernetes uses the cluster

    @property
    def marks(self) -> tuple[KeyMark, ...]:
        """All fingerprints in the sample."""
        return (*self.first, self.namespace) if self.namespace else self.first


class LineageRecord(StoredRecord):
    """A backup's record of its lineage: the open breaks, and the values that the next backup is compared with.

    `model.lineage` explains how it is used.
    """

    breaks: tuple[LineageBreak, ...] = ()  # the breaks that no operator had accepted yet, oldest first
    raft_index: int
    sample: KeySample  # the sample of keys at the backup's revision


class Taint(StoredRecord):
    """The mark of a backup that may have wrong data."""

    has_majority: bool  # whether a majority had other data than its member; if not, the members had different data

    @property
    def reason(self) -> str:
        """Why the backup is marked."""
        if self.has_majority:
            return "its member was later found to have other data than the majority"
        return "the members had different data, and no majority showed which was right"


class BackupManifest(StoredRecord):
    """The description of a backup: its cluster, its revisions, its checksums and its files.

    The database has every write up to `revision`, and none after `last_revision`. A restored cluster is the same if it
    has the same number of keys and the same HashKV at `revision`.
    """

    format: Literal[1] = 1
    cluster: str  # deploy_name
    cluster_id: str  # hexadecimal
    created_at: datetime
    member: str  # the host whose member sent the database
    etcd_version: str  # the release that this member ran, such as 3.5.16
    image: str  # this member's image, which also has the tools for a restore; empty if unknown
    revision: int
    last_revision: int
    compact_revision: int
    keys: int
    hash_kv: int
    quota: int  # this member's quota in bytes; negative if it had none, 0 if unknown
    members: tuple[BackedUpMember, ...]
    flags: dict[str, str] = Field(default_factory=dict)  # the etcd flags of the member that sent the database
    alarms: tuple[str, ...] = ()  # types of the alarms that were raised, such as NOSPACE
    recipients: tuple[str, ...] = ()  # the public keys for which the archive is encrypted
    files: tuple[File, ...] = ()  # the files in the archive, in their order
    archive: File | None = None  # the archive, named without its folder; None in the copy inside the archive
    releases: tuple[str, ...] = ()  # the releases that the members ran; empty if only `etcd_version` is known
    line: LineageRecord | None = None  # the lineage; None if an earlier release of nornir-etcd saved the backup
    key_archive: KeyArchive | None = None  # None if the whole archive is encrypted, or has only the database
    lacks: tuple[str, ...] = ()  # what a restore would miss: `V2_KEYS`, `UNREAD_FILES` or `NO_KEY`
    member_id: str = ""  # the ID of the member that sent the database; empty if an earlier release saved the backup
    same_data: tuple[
        str, ...
    ] = ()  # the IDs of the majority whose snapshots were equal to this one, if it was compared
    differing: tuple[str, ...] = ()  # the IDs of the members whose data was known to be wrong, or was disputed
    taint: Taint | None = None  # the mark that it had from the start; `catalogue.read_taint` also finds a later one
    cas: tuple[Ca, ...] = ()  # the CAs that etcd used, the signing one first; empty if they are not known
    ca_keys: tuple[Ca, ...] | None = None  # the CAs whose private keys it has; None if an earlier release saved it

    def may_come_from(self, member_ids: Collection[str]) -> bool:
        """Return whether one of these members has sent the database. An older manifest only has the sender's name."""
        name = self.flags.get("name", self.member)
        named = [member.id for member in self.members if member.name == name]
        senders = [self.member_id] if self.member_id else named or [member.id for member in self.members]
        return any(sender in member_ids for sender in senders)

    @property
    def peer_urls(self) -> frozenset[str]:
        """The peer URLs of all members at the time of the backup."""
        return frozenset(url for member in self.members for url in member.peer_urls)

    @property
    def identifiers(self) -> frozenset[str]:
        """The cluster ID and the peer URLs. Backups that share any of them are of one cluster, or its successor."""
        return self.peer_urls | {self.cluster_id}

    @property
    def backup(self) -> Backup:
        """The backup that this manifest describes."""
        return Backup(self.cluster, self.created_at.replace(microsecond=0))

    @property
    def warnings(self) -> tuple[str, ...]:
        """A warning for its mark, and for each alarm during the backup, with its consequence for a restore."""
        marked = [f"it is marked, because it may have wrong data: {self.taint.reason}"] if self.taint else []
        return (*marked, *(f"saved under the alarm {kind}{_REMEDIES.get(kind, '')}" for kind in self.alarms))

    def path_in(self, place: str) -> str:
        """Return the path or URL of the backup's archive in the store at `place`."""
        return f"{place}/{self.cluster}/{self.archive.name}" if self.archive else place

    def to_bytes(self) -> bytes:
        """Serialise the manifest as JSON whose last field is the SHA-256 of everything before it."""
        text = json.dumps(self.model_dump(mode="json"), indent=1, sort_keys=True)
        return _with_sha256(text.removesuffix("\n}").encode())

    @classmethod
    def from_bytes(cls, content: bytes, path: str) -> BackupManifest:
        """Parse a manifest file, and verify its SHA-256.

        Args:
            content: the content of the file.
            path: the file's path, for error messages.

        Raises:
            BackupDamaged: the file is damaged, or a later release of nornir-etcd has written it.
        """
        content = normalise_text_file(content)
        try:
            manifest = cls.model_validate(json.loads(content))
        except (ValueError, RecursionError) as error:
            is_later = b'"format": 1' not in content and b'"format"' in content
            remedy = "update this program" if is_later else _DAMAGED_REMEDY
            raise BackupDamaged(path, found="it cannot be read as the manifest of a backup", remedy=remedy) from error
        if _with_sha256(content.partition(b',\n "~sha256": ')[0]) != content:
            raise BackupDamaged(path, found="the manifest does not match its SHA-256", remedy=_DAMAGED_REMEDY)
        return manifest


def normalise_text_file(content: bytes) -> bytes:
    """Return a store's JSON file with its original encoding and line endings, even if a Windows editor saved it."""
    try:
        return decode_text(content, "", json.detect_encoding(content)).rstrip("\n").encode() + b"\n"
    except InventoryError:  # The caller will report the file as damaged.
        return content


def _with_sha256(body: bytes) -> bytes:
    """Complete the unclosed JSON of a manifest with a last field that holds its SHA-256."""
    return body + f',\n "~sha256": "{hashlib.sha256(body).hexdigest()}"\n}}\n'.encode()


class RestoreTestResult(StoredRecord):
    """The result of a successful test restore: the restored backup had the expected revision, keys and hash."""

    at: datetime
    seconds: float  # the time from reading the first byte until the keys were verified
    host: str = ""  # the host of the test restore; empty for the controller
    encryption: tuple[EncryptionCount, ...] | None = None  # the restored values by encryption key; None if not counted


class RestoreTestFailure(StoredRecord):
    """The record of a backup that has failed its test restore, or was found to be damaged."""

    at: AwareDatetime
    error: str
    is_damage: bool  # whether the backup itself is at fault. Otherwise it may be the machine of the test.

    def overrules(self, success: RestoreTestResult | None) -> bool:
        """Return whether the backup counts as failed, even if it has also passed a test."""
        return success is None or (self.is_damage and self.at.timestamp() > success.at.timestamp())


class MisdatedBackups(StoredRecord):
    """The backups that were already in the store when a backup began, although they have later dates."""

    ids: tuple[str, ...]

"""The manifest of a backup: what it contains, and how to recognise a restored cluster.

It is stored beside the archive, so that a list of backups does not read the archives. It contains no secret.
"""

from __future__ import annotations

import hashlib
import json
import re
from contextlib import suppress
from datetime import datetime, timezone
from typing import Literal, NamedTuple

from pydantic import BaseModel, ConfigDict, Field, field_validator

from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.exceptions import BackupDamaged, InventoryError
from nornir_etcd.util.textfile import decoded
from nornir_etcd.util.value_ranges import impossible

DATABASE = "etcd.db"
"""The name of the snapshot in the archive. Like `etcdctl snapshot save`, it ends with its SHA-256."""
CONTROLLER = "controller"
"""The folder of the archive with the CAs from the controller's folder."""
FULL = "if its database fills the quota, restore it with a higher etcd_quota_backend_bytes, then defragment"
"""The remedy if a restored etcd refuses writes."""

NEWEST = "newest"
"""Names the newest backup of a cluster, wherever an ID can be passed."""

_TIME = "%Y%m%dT%H%M%SZ"
_ID = "[0-9]{8}T[0-9]{6}Z"
_REMEDIES = {"CORRUPT": ": its data may be damaged, so prefer an older backup", "NOSPACE": f": {FULL}"}
_DAMAGED = "the file is damaged: use another backup"


class Backup(NamedTuple):
    """A backup in a store. It is complete if its manifest is there. The names of a cluster's backups sort by time.

    Attributes:
        cluster: deploy_name of the cluster, and folder in the store.
        time: when it was begun, in whole seconds and UTC.
    """

    cluster: str
    time: datetime

    @property
    def id(self) -> str:
        """Its name on the command line and in reports, such as 20260102T030405Z."""
        return self.time.astimezone(timezone.utc).strftime(_TIME)

    @property
    def manifest(self) -> str:
        """The manifest's path in the store."""
        return f"{self.cluster}/{self.id}.json"

    @property
    def proof(self) -> str:
        """The path of the result of its last rehearsal. It exists only if that succeeded."""
        return f"{self.cluster}/{self.id}.proof"

    def archive(self, *, encrypted: bool) -> str:
        """Return the archive's path in the store. `age -d FILE | tar --zstd -x` unpacks it."""
        return f"{self.cluster}/{self.id}.tar.zst{'.age' if encrypted else ''}"

    @classmethod
    def of(cls, cluster: str, name: str) -> Backup | None:
        """Return the backup that a file of any kind belongs to, by its name; None if it belongs to none."""
        begun = name.partition(".")[0]
        with suppress(ValueError):
            if re.fullmatch(_ID, begun):
                return cls(cluster, datetime.strptime(begun, _TIME).replace(tzinfo=timezone.utc))
        return None


class _Part(BaseModel):
    model_config = ConfigDict(extra="ignore", frozen=True)

    @field_validator("*")
    @classmethod
    def _is_possible(cls, value: object) -> object:
        if problem := impossible(value):
            raise ValueError(problem)
        return value


class File(_Part):
    """A file in the archive, or the archive itself."""

    name: str
    size: int = Field(ge=0)
    sha256: str
    mode: int = 0o600


class BackedUpMember(_Part):
    """A member of the cluster when the backup was made."""

    name: str
    id: str  # hexadecimal, as etcdctl shows it
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool = False


class Break(_Part):
    """A cluster does not continue the data of a backup, and no restore or recovery of this program explains that."""

    # The pattern matters, because a remedy has this value in a command.
    after: str = Field(pattern=f"^{_ID}$")  # ID of that backup, the last one of the former line
    reason: str  # what shows it


class KeyMark(NamedTuple):
    """A key, without its name and its value."""

    name: str  # a digest
    created: int  # revisions
    modified: int
    value: str = ""  # a digest, only of a value that cannot be guessed


class KeySample(_Part):
    """Some keys of a cluster, by which its data is recognised later."""

    first: tuple[KeyMark, ...] = ()  # the first ones, in the order of their names
    is_complete: bool = False  # whether there are no others
    namespace: KeyMark | None = None  # kube-system, if Kubernetes uses the cluster

    @property
    def marks(self) -> tuple[KeyMark, ...]:
        """All of them."""
        return (*self.first, self.namespace) if self.namespace else self.first


class Line(_Part):
    """How a backup follows the ones before, and what the next one is compared with: see `model.lineage`."""

    breaks: tuple[Break, ...] = ()  # that nobody had accepted, the oldest first
    raft_index: int
    sample: KeySample  # at the backup's revision


class BackupManifest(_Part):
    """What a backup contains.

    The database has every write up to `revision`, and none after `last_revision`. A restored cluster is the same if it
    has the same number of keys and the same HashKV at `revision`.
    """

    format: Literal[1] = 1
    cluster: str  # deploy_name
    cluster_id: str  # hexadecimal
    created_at: datetime
    member: str  # the host whose member sent the database
    etcd_version: str  # the release that it ran, such as 3.5.16
    image: str  # the image that it ran, which also has the tools for a restore; empty if unknown
    revision: int
    last_revision: int
    compact_revision: int
    keys: int
    hash_kv: int
    quota: int  # --quota-backend-bytes in bytes
    members: tuple[BackedUpMember, ...]
    flags: dict[str, str] = Field(default_factory=dict)  # of that member
    alarms: tuple[str, ...] = ()  # types of the alarms that were raised, such as NOSPACE
    recipients: tuple[str, ...] = ()  # the public keys whose private keys decrypt it
    files: tuple[File, ...] = ()  # in the archive, in this order
    archive: File | None = None  # its name is without the folder; None in the copy inside the archive
    line: Line | None = None  # None in backups of earlier releases, which ignore it

    @property
    def peer_urls(self) -> frozenset[str]:
        """Those of all members."""
        return frozenset(url for member in self.members for url in member.peer_urls)

    @property
    def identifiers(self) -> frozenset[str]:
        """Backups that share one of these are of the same cluster, or of one that has replaced it."""
        return self.peer_urls | {self.cluster_id}

    @property
    def backup(self) -> Backup:
        """The backup that it describes."""
        return Backup(self.cluster, self.created_at.replace(microsecond=0))

    @property
    def warnings(self) -> tuple[str, ...]:
        """What the alarms mean for a restore, one line each."""
        return tuple(f"saved under the alarm {kind}{_REMEDIES.get(kind, '')}" for kind in self.alarms)

    def path_in(self, place: str) -> str:
        """Return the path or URL of its archive in a store."""
        return f"{place}/{self.cluster}/{self.archive.name}" if self.archive else place

    def to_bytes(self) -> bytes:
        """Return its file: JSON that ends with the SHA-256 of everything before."""
        text = json.dumps(self.model_dump(mode="json"), indent=1, sort_keys=True)
        return _with_sha256(text.removesuffix("\n}").encode())

    @classmethod
    def from_bytes(cls, content: bytes, path: str) -> BackupManifest:
        """Return the manifest in a file.

        Args:
            content: of the file.
            path: its path, for errors.

        Raises:
            BackupDamaged: it is damaged, or of a later release of this program.
        """
        content = as_written(content)
        try:
            manifest = cls.model_validate(json.loads(content))
        except (ValueError, RecursionError) as error:
            is_later = b'"format": 1' not in content and b'"format"' in content
            remedy = "update this program" if is_later else _DAMAGED
            raise BackupDamaged(path, found="it cannot be read as the manifest of a backup", remedy=remedy) from error
        if _with_sha256(content.partition(b',\n "~sha256": ')[0]) != content:
            raise BackupDamaged(path, found="the manifest does not match its SHA-256", remedy=_DAMAGED)
        return manifest


def as_written(content: bytes) -> bytes:
    """Return a text file of a store as this program wrote it, also if an editor on Windows has saved it since."""
    try:
        return decoded(content, "").rstrip("\n").encode() + b"\n"
    except InventoryError:  # the caller finds that it is damaged
        return content


def _with_sha256(body: bytes) -> bytes:
    """Return the file of a manifest, from everything before its SHA-256."""
    return body + f',\n "~sha256": "{hashlib.sha256(body).hexdigest()}"\n}}\n'.encode()


class Proof(_Part):
    """The result of a successful rehearsal: the backup was restored, and had the revision, keys and hash expected."""

    at: datetime
    seconds: float  # from the first byte read to the verified keys
    host: str = ""  # where it was restored; empty: on the controller
    encryption: tuple[EncryptionCount, ...] | None = None  # of the restored values; None if they were not counted

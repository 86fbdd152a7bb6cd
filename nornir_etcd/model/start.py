"""The command and the files with which a running member was started, as its host shows them."""

from collections.abc import Mapping
from typing import NamedTuple

from nornir_etcd.deployment.files.invocation import Invocation
from nornir_etcd.model.rows import ScriptRows


class FileStamp(NamedTuple):
    """The metadata that shows whether a file has changed, without reading the file.

    Attributes:
        inode: its device and inode; empty for a link that leads nowhere.
        size: its size in bytes.
        changed_at: when its content, owner, mode or name last changed (ctime), in seconds since the epoch by the host's
            clock. Unlike the time of its content, neither `cp -p` nor a package manager can set this.
    """

    inode: str
    size: int
    changed_at: float


class LastStart(NamedTuple):
    """How and when the member's running process was started.

    Attributes:
        pid: the ID of the process.
        started_at: when the process started, in seconds since the epoch by the host's clock.
        invocation: its command and environment, with the content that its configuration file has now.
        stamps: the metadata of each file that the process or its definition refers to, by path; None for a path that
            certainly does not exist.
        rows: the remaining output of observe/scripts/start.sh.
    """

    pid: int
    started_at: float
    invocation: Invocation
    stamps: Mapping[str, FileStamp | None]
    rows: ScriptRows

    @property
    def is_contained(self) -> bool:
        """Whether the process runs in a container."""
        return bool(self.rows.first("contained"))

    def lacks(self, path: str) -> bool:
        """Whether it is certain that there is no file at a path."""
        stamp = self.stamps.get(path)
        return path in self.stamps and (stamp is None or not stamp.inode)

    def has_changed(self, path: str) -> bool:
        """Whether a file is there, and has changed since the process started."""
        stamp = self.stamps.get(path)
        return stamp is not None and stamp.changed_at > self.started_at

    def is_same_file(self, path: str, other: str) -> bool:
        """Whether two paths are known to lead to the same file."""
        first = self.stamps.get(path)
        second = self.stamps.get(other)
        return path == other or (first is not None and second is not None and first.inode == second.inode != "")


NEVER_STARTED = LastStart(0, 0.0, Invocation(("etcd",)), {}, ScriptRows({}))
"""Stands for the last start of a new member."""

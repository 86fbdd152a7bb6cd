"""What is read before a member is stopped, and the interface of the forms. Pure: no I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple, Protocol

from nornir_etcd.etcd.versions import ETCDUTL, Version, has_feature
from nornir_etcd.model.fault import Fault

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState


class StartReading(NamedTuple):
    """What a host shows about the process that has a member's database open, and about its next start.

    Attributes:
        rows: the values of each kind of line that the scripts print. read.sh and the form's own script describe them.
    """

    rows: Mapping[str, tuple[str, ...]]

    @classmethod
    def parse(cls, text: str) -> StartReading:
        """Return the output of a form's `reading` script."""
        rows: dict[str, tuple[str, ...]] = {}
        for line in text.splitlines():
            kind, _, value = line.partition(" ")
            rows[kind] = (*rows.get(kind, ()), value)
        return cls(rows)

    def all(self, kind: str) -> tuple[str, ...]:
        """Return the values of a kind."""
        return self.rows.get(kind, ())

    def first(self, kind: str) -> str:
        """Return the first value of a kind; empty if there is none."""
        return next(iter(self.all(kind)), "")


class Offline(Protocol):
    """Stops and starts a member of one form. Scripts are POSIX sh."""

    def reading(self, member: MemberState, release: Version) -> str:
        """Return the functions `read_start` and `find_tool` for read.sh. They change nothing."""

    def start_fault(self, member: MemberState, reading: StartReading | None) -> Fault | None:
        """Return why a member would not start again as it runs now. Without a reading, only its observation counts."""

    def tool_fault(self, member: MemberState, release: Version) -> Fault:
        """Return that the host has no tool of this release, and how it gets one."""

    def can_get_tool(self, member: MemberState) -> bool:
        """Whether the controller has programs for the host."""

    def tool(self, member: MemberState, reading: StartReading, name: str, folder: str, *arguments: str) -> str:
        """Return the command that runs the tool that was found on a folder. `name` is for its container."""

    def stop(self, member: MemberState) -> str:
        """Return the script that stops the member, and keeps it stopped. It needs ssh/failing.sh."""

    def start(self, member: MemberState) -> str:
        """Return the script that starts it again, and does not wait. It does nothing to a member that runs."""


def tools_of(release: Version) -> tuple[str, ...]:
    """Return the programs that can restore a snapshot or defragment a data directory, the preferred one first.

    Some images of 3.5 have no etcdutl. Its etcdctl calls the same function; 3.6 removed that (etcd#13793).
    """
    if not has_feature(release, ETCDUTL):
        return ("etcdctl",)
    return ("etcdutl", "etcdctl") if release.line == ETCDUTL[0].line else ("etcdutl",)

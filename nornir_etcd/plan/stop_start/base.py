"""The interface with which a member of each form is stopped and started."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from nornir_etcd.etcd.versions import ETCDUTL, Version, has_feature
from nornir_etcd.model.fault import Fault

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.rows import Rows


class Offline(Protocol):
    """Stops and starts a member of one form. Scripts are POSIX sh."""

    def reading(self, member: MemberState, release: Version) -> str:
        """Return the function `find_tool` for read.sh. It changes nothing."""

    def tool_fault(self, member: MemberState, release: Version) -> Fault:
        """Return that the host has no tool of this release, and how it gets one."""

    def can_get_tool(self, member: MemberState) -> bool:
        """Whether the controller has programs for the host."""

    def tool(self, member: MemberState, reading: Rows, name: str, folder: str, *arguments: str) -> str:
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

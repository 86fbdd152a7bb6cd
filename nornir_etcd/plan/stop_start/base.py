"""The interface for stopping and starting a member, in any deploy mode."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from nornir_etcd.etcd.versions import ETCDUTL, Version, has_feature
from nornir_etcd.model.fault import Fault

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.rows import ScriptRows


class StopStart(Protocol):
    """A builder of POSIX sh scripts that stop a member, run etcd's tool (etcdutl or etcdctl), and start the member."""

    def reading(self, member: MemberState, release: Version) -> str:
        """Return the shell function `find_tool` for read.sh. It looks for etcd's tool, and changes nothing."""

    def tool_fault(self, member: MemberState, release: Version) -> Fault:
        """Return the fault for a host that lacks etcd's tool for this release, with advice on how to get it."""

    def can_get_tool(self, member: MemberState) -> bool:
        """Whether the controller can install etcd's tool on the host."""

    def tool(self, member: MemberState, reading: ScriptRows, name: str, folder: str, *arguments: str) -> str:
        """Return the command that runs the tool from `reading` on `folder`. `name` names its container, if any."""

    def stop(self, member: MemberState) -> str:
        """Return the script that stops the member, and keeps it stopped. It needs ssh/failing.sh."""

    def start(self, member: MemberState) -> str:
        """Return the script that starts the member without waiting for it. A running member is not affected."""

    def restart(self, member: MemberState) -> str:
        """Return the script that ends a running member, which its host then starts again. It does not wait."""


def tools_of(release: Version) -> tuple[str, ...]:
    """Return the binaries that can restore a snapshot or defragment a data directory, in order of preference.

    Some images of 3.5 have no etcdutl. The etcdctl of 3.5 calls the same function; 3.6 removed that (etcd#13793).
    """
    if not has_feature(release, ETCDUTL):
        return ("etcdctl",)
    return ("etcdutl", "etcdctl") if release.series == ETCDUTL[0].series else ("etcdutl",)

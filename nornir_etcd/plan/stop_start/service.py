"""Stops and starts a service. systemd is asked about it, so its unit need not be one that can be read or edited."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.systemd import PROGRAMS
from nornir_etcd.model.fault import Fault
from nornir_etcd.plan.stop_start.base import Offline, tools_of
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

if TYPE_CHECKING:
    from nornir_etcd.etcd.versions import Version
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.rows import Rows


class OfflineService(Offline):
    """A service, which may run etcd in a container."""

    def reading(self, member: MemberState, release: Version) -> str:  # noqa: ARG002 - as in Offline
        """Return the function that looks for the tool on the host."""
        return load_scripts("plan/stop_start/service.sh", releases=PROGRAMS)

    def tool_fault(self, member: MemberState, release: Version) -> Fault:  # noqa: ARG002
        """A package may have the tools in another one, as Debian's etcd-client."""
        tool = tools_of(release)[0]
        remedy = f"install it there or copy it to {PROGRAMS}/{release}/, or set etcd_programs to that release's archive"
        return Fault(f"the host has no {tool} of {release}", remedy)

    def can_get_tool(self, member: MemberState) -> bool:
        """Whether the inventory names programs."""
        return bool(member.settings.etcd_programs)

    def tool(self, member: MemberState, reading: Rows, name: str, folder: str, *arguments: str) -> str:  # noqa: ARG002
        """Return the command for a program of the host, or of the image that the service runs."""
        if image := reading.first("image"):
            return runtime("docker").run(image, name, [folder], reading.first("tool"), *arguments, isolated=True)
        return shell_call("env", "ETCDCTL_API=3", reading.first("tool"), *arguments)

    def stop(self, member: MemberState) -> str:
        """Units that require it, such as an API server or Patroni, would stop too, and not start with it again."""
        unit = member.form.unit
        return shell_call("attempt", unit, "systemctl", "--job-mode=ignore-dependencies", "stop", unit)

    def start(self, member: MemberState) -> str:
        """Load the files that the gate has judged. A service of Type=notify needs a quorum, so this does not wait."""
        unit = member.form.unit
        forget_failures = shell_call("systemctl", "reset-failed", unit)
        start = shell_call("systemctl", "--no-block", "start", unit)
        return f"systemctl daemon-reload\n{forget_failures} 2>/dev/null\n{start}"

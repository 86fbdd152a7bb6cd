"""Stops and starts a systemd service through systemctl, so that its unit need not be readable or editable."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.systemd import RELEASES_FOLDER
from nornir_etcd.model.fault import Fault
from nornir_etcd.plan.stop_start.base import StopStart, tools_of
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

if TYPE_CHECKING:
    from nornir_etcd.etcd.versions import Version
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.rows import ScriptRows


class ServiceStopStart(StopStart):
    """The stop and start scripts for a systemd service, which may run etcd in a container."""

    def reading(self, member: MemberState, release: Version) -> str:  # noqa: ARG002 - as in Offline
        """Return the shell function that looks for etcd's tool on the host."""
        return load_scripts("plan/stop_start/service.sh", releases=RELEASES_FOLDER)

    def tool_fault(self, member: MemberState, release: Version) -> Fault:  # noqa: ARG002
        """Return the fault for a missing tool. It may be in a separate package, such as Debian's etcd-client."""
        tool = tools_of(release)[0]
        remedy = (
            f"install it there or copy it to {RELEASES_FOLDER}/{release}/, "
            f"or set etcd_programs to that release's archive"
        )
        return Fault(f"the host has no {tool} of {release}", remedy)

    def can_get_tool(self, member: MemberState) -> bool:
        """Whether the inventory has a source for etcd's binaries in etcd_programs."""
        return bool(member.settings.etcd_programs)

    def tool(self, member: MemberState, reading: ScriptRows, name: str, folder: str, *arguments: str) -> str:  # noqa: ARG002
        """Return the command that runs etcd's tool from the host, or from the image that the service runs."""
        if image := reading.first("image"):
            return runtime("docker").run(image, name, [folder], reading.first("tool"), *arguments, isolated=True)
        return shell_call("env", "ETCDCTL_API=3", reading.first("tool"), *arguments)

    def stop(self, member: MemberState) -> str:
        """Return the script that stops only etcd's unit.

        Dependencies are ignored. Otherwise, units that require etcd, such as an API server or Patroni, would stop too,
        and would not start again with it.
        """
        unit = member.deploy_mode.unit
        return shell_call("attempt", unit, "systemctl", "--job-mode=ignore-dependencies", "stop", unit)

    def start(self, member: MemberState) -> str:
        """Return the script that reloads the unit files, which the gate has checked, and starts the service.

        The script does not wait, because a service of Type=notify only becomes ready with a quorum.
        """
        unit = member.deploy_mode.unit
        forget_failures = shell_call("systemctl", "reset-failed", unit)
        start = shell_call("systemctl", "--no-block", "start", unit)
        return f"systemctl daemon-reload\n{forget_failures} 2>/dev/null\n{start}"

    def restart(self, member: MemberState) -> str:
        """Return the script that restarts only etcd's unit."""
        restart = shell_call("systemctl", "--no-block", "--job-mode=ignore-dependencies", "restart")
        return f"systemctl daemon-reload\n{restart} {shlex.quote(member.deploy_mode.unit)}"

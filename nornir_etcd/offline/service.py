"""Stops and starts a service. systemd is asked about it, so its unit need not be one that can be read or edited."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.model.fault import Fault
from nornir_etcd.offline.base import Offline, StartReading, tools_of
from nornir_etcd.runtimes import runtime
from nornir_etcd.runtimes.systemd import PROGRAMS
from nornir_etcd.ssh.script import load_scripts, shell_call

if TYPE_CHECKING:
    from nornir_etcd.etcd.versions import Version
    from nornir_etcd.model.member_state import MemberState


class OfflineService(Offline):
    """A service, which may run etcd in a container."""

    def reading(self, member: MemberState, release: Version) -> str:  # noqa: ARG002 - as in Offline
        """Return the functions that ask systemd."""
        return load_scripts("offline/service.sh", unit=member.form.unit, releases=PROGRAMS)

    def start_fault(self, member: MemberState, reading: StartReading | None) -> Fault | None:
        """Return that systemd would not start it, or not with what it runs now."""
        return (
            None
            if reading is None
            else _unit_fault(member.form.unit, reading) or _file_fault(member.form.unit, reading)
        )

    def tool_fault(self, member: MemberState, release: Version) -> Fault:  # noqa: ARG002
        """A package may have the tools in another one, as Debian's etcd-client."""
        tool = tools_of(release)[0]
        remedy = f"install it there or copy it to {PROGRAMS}/{release}/, or set etcd_programs to that release's archive"
        return Fault(f"the host has no {tool} of {release}", remedy)

    def can_get_tool(self, member: MemberState) -> bool:
        """Whether the inventory names programs."""
        return bool(member.settings.etcd_programs)

    def tool(self, member: MemberState, reading: StartReading, name: str, folder: str, *arguments: str) -> str:  # noqa: ARG002
        """Return the command for a program of the host, or of the image that the service runs."""
        if image := reading.first("image"):
            return runtime("docker").run(image, name, [folder], reading.first("tool"), *arguments, isolated=True)
        return shell_call("env", "ETCDCTL_API=3", reading.first("tool"), *arguments)

    def stop(self, member: MemberState) -> str:
        """Units that require it, such as an API server or Patroni, would stop too, and not start with it again."""
        unit = member.form.unit
        return shell_call("attempt", unit, "systemctl", "--job-mode=ignore-dependencies", "stop", unit)

    def start(self, member: MemberState) -> str:
        """A service of Type=notify is only ready with a quorum, so this does not wait."""
        unit = member.form.unit
        forget_failures = shell_call("systemctl", "reset-failed", unit)
        return f"{forget_failures} 2>/dev/null\n{shell_call('systemctl', '--no-block', 'start', unit)}"


def _unit_fault(unit: str, reading: StartReading) -> Fault | None:
    """Return that systemd would not stop and start this process, or not it alone."""
    if (load_state := reading.first("LoadState")) != "loaded":
        return Fault(f"systemd has not loaded {unit} ({load_state or 'no answer'})", _see(unit))
    if reading.first("outside") or reading.first("ActiveState") != "active":
        fault = f"its etcd (pid {reading.first('pid')}) is not run by {unit}"
        return Fault(fault, f"let {unit} run it, or correct etcd_unit_path")
    if reading.first("Transient") == "yes":
        return Fault(f"{unit} is transient, so systemd forgets it when it stops", "give it a unit file")
    for setting in ("RefuseManualStart", "RefuseManualStop"):
        if reading.first(setting) == "yes":
            return Fault(f"{unit} has {setting}=yes", "remove that setting")
    if bound := reading.first("bound"):
        return Fault(f"{bound} would stop with {unit}, and stay stopped", f"make it depend on {unit} only by Wants=")
    return None


def _file_fault(unit: str, reading: StartReading) -> Fault | None:
    """Return that the service would start with something else than it runs now."""
    restart = (
        f"if you want that change, run `systemctl daemon-reload && systemctl restart {unit}`, on one host at a time"
    )
    if program := reading.first("replaced"):
        return Fault(f"{program} is no longer the program that runs", restart)
    if image := reading.first("pulls"):
        return Fault(f"Docker no longer has the image that runs as {image}", "pull or tag it again")
    if name := reading.first("unset"):
        return Fault(f"etcd runs with {name}, which no file of {unit} sets any longer", "put that file back")
    if path := reading.first("changed"):
        return Fault(f"{path} was changed after etcd started", restart)
    return None


def _see(unit: str) -> str:
    return f"see `systemctl status {unit}` on the host"

"""Decides whether a member would run again after a reboot of its machine."""

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.machine import Starter
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.plan.mounts import IN_MEMORY, mount_faults
from nornir_etcd.plan.pod_start import pod_faults
from nornir_etcd.unknown import Maybe, Unknown


def has_systemd(member: MemberState) -> bool:
    """Whether systemd is known to start the services of a member's host. Other init systems are not read."""
    boot = member.host.boot
    return not isinstance(boot, Unknown) and boot.starters is not None


def boot_fault(member: MemberState) -> Maybe[Fault | None]:
    """Return why a member would not run after a reboot; None if it would, and Unknown if that is unclear."""
    boot = member.host.error or member.host.boot
    if isinstance(boot, Unknown):
        return boot
    if boot.file_system in IN_MEMORY:
        reason = f"its data in {member.paths.data} is on {boot.file_system}, and is lost at boot"
        return Fault(reason, "put the data directory on a disk")
    faults = [starter_fault(starter) for starter in boot.starters or ()]
    faults += mount_faults(member, boot)
    faults += pod_faults(member, boot)
    certain = [fault for fault in faults if isinstance(fault, Fault)]
    return certain[0] if certain else next((fault for fault in faults if fault is not None), None)


def starter_fault(starter: Starter) -> Maybe[Fault | None]:
    """Return why a systemd service would not start at boot; None if it would."""
    if starter.starts:
        return None
    if starter.state in {"", "not-found"}:
        return Unknown(f"systemd has no {starter.unit}")
    remedy = f"run `systemctl enable {starter.unit}` on the host"
    if starter.state.startswith("masked"):
        remedy = f"run `systemctl unmask {starter.unit}` and `systemctl enable {starter.unit}` on the host"
    elif starter.state in {"static", "transient"}:  # The unit has no [Install] section.
        remedy = f"give {starter.unit} a unit file with WantedBy=multi-user.target, and {remedy}"
    return Fault(f"{starter.unit} does not start at boot ({starter.state})", remedy)

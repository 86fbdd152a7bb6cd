"""Checks whether a member starts again when its host boots."""

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.fault import Fault
from nornir_etcd.plan.boot import boot_fault, has_systemd
from nornir_etcd.unknown import Unknown

check = Checks()


def _can_check_boot(facts: ClusterFacts, name: str) -> bool:
    """Only hosts with etcd's manifest or unit. Without systemd, only if something is known to prevent the start."""
    member = facts.state.member(name)
    return member.has_definition and (has_systemd(member) or isinstance(boot_fault(member), Fault))


@check.member("host.boot", HOST, "warning", only=_can_check_boot, needs=Fact.BOOT | Fact.IMAGES | Fact.KUBELET)
def _check_boot(check: Check, member: MemberState) -> Finding:
    """Does the member start when its host boots?

    Severity: warning if it will not start; advice if that cannot be determined.

    Cause: The service that starts the member (etcd's unit, or the kubelet and the container runtime) is disabled or
    masked. The data is in memory (tmpfs). A mount with its data, WAL, binary or other files does not return at boot,
    or another one would hide them. For a static Pod: swap returns and the kubelet refuses it, the kubelet or containerd
    cannot load its configuration, or the host lacks the sandbox image that containerd will use.

    Remedy: Follow the finding before the next reboot: enable the unit, correct `/etc/fstab` or the configuration, or
    pull the image. Keep the data directory on a disk.
    """
    fault = boot_fault(member)
    if isinstance(fault, Unknown):  # The member may be started in another way.
        return check.advice(fault.reason, f"check that something starts the member at boot: {fault.reason}")
    if fault is not None:
        return check.warning(fault.reason, fault.remedy)
    return check.ok("it starts at boot")

"""Does the member run again after its machine has started?"""

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState
from nornir_etcd.plan.boot import boot_fault, has_systemd
from nornir_etcd.unknown import Unknown

check = Checks()


def _started_by_systemd(facts: ClusterFacts, name: str) -> bool:
    """Only hosts with systemd that have the member's file. Other findings report a missing file."""
    member = facts.state.member(name)
    return has_systemd(member) and member.has_definition


@check.member("host.boot", HOST, "warning", only=_started_by_systemd)
def _boot(check: Check, member: MemberState) -> Finding:
    """Does the member start when its host boots?

    Severity: warning if it will not start; advice if that cannot be determined.

    Cause: The service that starts the member (etcd's unit, or the kubelet and the container runtime) is disabled or
    masked, or the data directory is in memory (tmpfs).

    Remedy: Run `systemctl enable` for the unit in the message, after `systemctl unmask` if it is masked. Keep the data
    directory on a disk.
    """
    fault = boot_fault(member)
    if isinstance(fault, Unknown):  # it may be started in another way
        return check.advice(fault.reason, f"check that something starts the member at boot: {fault.reason}")
    if fault is not None:
        return check.warning(fault.reason, fault.remedy)
    return check.ok("it starts at boot")

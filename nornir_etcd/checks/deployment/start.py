"""Checks whether a running member would start again if it stopped now."""

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.start import LastStart
from nornir_etcd.plan.start.rules import force_new_cluster_fault
from nornir_etcd.plan.start.verdict import start_fault
from nornir_etcd.unknown import Unknown

check = Checks()


def _forces_new_cluster(facts: ClusterFacts, name: str) -> bool:
    """Only members that have `--force-new-cluster`, in a cluster of several members."""
    return force_new_cluster_fault(facts.state.member(name), facts.state) is not None


def _runs_as_expected(facts: ClusterFacts, name: str) -> bool:
    """Only members that run in their expected deploy mode, and whose process is known."""
    member = facts.state.member(name)
    is_known = isinstance(member.host.last_start, LastStart)
    return is_known and not (member.is_surely_down or member.is_moving or _forces_new_cluster(facts, name))


@check.member(
    "flags.force_new_cluster",
    HOST,
    "critical",
    rule="etcd#8169, etcd#14009",
    only=_forces_new_cluster,
    needs=Fact.START,
)
def _check_force_new_cluster(check: Check, member: MemberState) -> Finding:
    """Would the member start without `--force-new-cluster`?

    Cause: The flag was left in its definition after a rescue. At every start, it removes all other members.

    Remedy: Do not restart the member before you have removed the flag from the file in the finding.
    """
    fault = force_new_cluster_fault(member, check.state)
    return check.critical(f"must not restart: {fault.reason}", fault.remedy) if fault else check.ok("it is not set")


@check.member("member.next_start", HOST, "critical", only=_runs_as_expected, needs=Fact.GATE)
def _check_next_start(check: Check, member: MemberState) -> Finding:
    """Would the member start again if it stopped now?

    A trial start is impossible for a changed script, a changed unit with `ExecStartPre=` or similar commands, a service
    that runs Docker, or a process without a unit. A service needs systemd 238, and a Pod that does not run as root
    needs containerd 1.7 or Docker.

    Severity: critical if it would not; advice if something has changed that only a trial start can test.

    Cause: The member's binary, its definition or a file that it reads has changed since it started.

    Remedy: If the finding is critical, do not restart the member before you have corrected the cause. Otherwise run
    `nornir-etcd safe-to-stop HOST`, which tries the start beside the running member.
    """
    fault = start_fault(member, check.state, "restart")
    if isinstance(fault, Unknown):
        remedy = f"before it restarts, run `nornir-etcd safe-to-stop {member.name}`: {fault.reason}"
        return check.advice(fault.reason, remedy)
    if fault is not None:
        return check.critical(f"must not restart: {fault.reason}", fault.remedy)
    return check.ok("nothing stands in the way of its next start")

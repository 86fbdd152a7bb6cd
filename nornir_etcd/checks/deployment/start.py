"""Would a running member start again?"""

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState
from nornir_etcd.model.start import LastStart
from nornir_etcd.plan.start.rules import forced_cluster
from nornir_etcd.plan.start.verdict import start_fault
from nornir_etcd.unknown import Unknown

check = Checks()


def _runs_or_is_forced(facts: ClusterFacts, name: str) -> bool:
    """Only members whose process is known, or that would start with --force-new-cluster."""
    member = facts.state.member(name)
    runs = isinstance(member.host.last_start, LastStart) and not member.is_surely_down and not member.is_moving
    return runs or forced_cluster(member, facts.state) is not None


@check.member("member.next_start", HOST, "critical", only=_runs_or_is_forced)
def _next_start(check: Check, member: MemberState) -> Finding:
    """Would the member start again if it stopped now?

    Severity: critical if it would not; advice if something has changed that only a trial start can judge.

    Cause: Its program, its definition or a file that it reads has changed since it started. Or `--force-new-cluster`
    was left in its definition after a rescue.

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

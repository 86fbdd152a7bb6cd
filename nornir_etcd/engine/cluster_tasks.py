"""The Nornir tasks whose work covers a whole cluster: creating its CA, and checking it.

`nr.run` calls a task for each host. Here, the first host does the work for all, and each gets its part of the result.
The work is a command with the usual planner and checks, so a task cannot decide otherwise than `certs` and `verify`.
"""

from collections.abc import Collection
from functools import partial

from nornir.core.task import Result, Task

from nornir_etcd import checks
from nornir_etcd.checks.kinds import Checks
from nornir_etcd.checks.selection import Selection
from nornir_etcd.engine.checks_list import added_kinds
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.one_cluster import run_command
from nornir_etcd.engine.options import RunOptions
from nornir_etcd.engine.restraint import is_within_dry_run
from nornir_etcd.engine.scope import scope_of
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.state import ClusterState
from nornir_etcd.model.unfinished import ROLLOUTS, SHORT_STOPS
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan, ordered_waves
from nornir_etcd.report.model import ClusterReport, Severity
from nornir_etcd.workspace import templates, workspace_folder

# `verify` imports the checking tasks, and does without the planners.
lazy from nornir_etcd.engine.preflight import Preflight
lazy from nornir_etcd.plan.certificates.issue import plan_certificates
lazy from nornir_etcd.plan.planner import Planner


def create_ca(task: Task, cluster: Cluster, *, dry_run: bool | None = None) -> Result:
    """Create the CAs that `etcd_ca` asks for, on the controller. If the hosts have a CA, it makes no other.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if a CA was missing.
    """
    return _carry_out(task, cluster, (Action.MAKE_CA, Action.MAKE_ETCD_CA), dry_run=dry_run)


def issue_client(task: Task, cluster: Cluster, *, dry_run: bool | None = None) -> Result:
    """Issue the client certificate with which the controller connects to etcd, if it is due.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if the certificate was due.
    """
    return _carry_out(task, cluster, (Action.ISSUE_CLIENT,), dry_run=dry_run)


def check_cluster(task: Task, cluster: Cluster) -> Result:
    """Run all checks of `verify`, including your own.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Returns:
        The findings about the host and its cluster that need attention. It has failed if one is critical or unknown.
    """
    return _check(task, cluster, checks.SUBJECTS)


def check_hosts(task: Task, cluster: Cluster) -> Result:
    """Like `check_cluster`, for unfinished work, reachability, clocks, free space and the next boot.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
    """
    return _check(task, cluster, checks.HOST_CHECKS)


def check_deployment(task: Task, cluster: Cluster) -> Result:
    """Like `check_cluster`, for etcd's process, its manifest or unit, its next start and the API servers.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
    """
    return _check(task, cluster, checks.DEPLOYMENT_CHECKS)


def check_members(task: Task, cluster: Cluster) -> Result:
    """Like `check_cluster`, for the members' databases, the member list, the quorum and the versions.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
    """
    return _check(task, cluster, checks.MEMBER_CHECKS)


def check_certificates(task: Task, cluster: Cluster) -> Result:
    """Like `check_cluster`, for TLS, open ports, certificates and CAs.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
    """
    return _check(task, cluster, checks.CERTIFICATE_CHECKS)


def check_data(task: Task, cluster: Cluster) -> Result:
    """Like `check_cluster`, for backups, and the encryption of Secrets.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
    """
    return _check(task, cluster, checks.DATA_CHECKS)


def _carry_out(task: Task, cluster: Cluster, actions: tuple[Action, ...], *, dry_run: bool | None) -> Result:
    """Plan the cluster's certificates, and carry out only the steps with these actions."""
    command = Command(
        task.name,
        plans=Planner(partial(_plan_only, actions), independent_of=SHORT_STOPS | ROLLOUTS),
        preflight=Preflight(access=None, checks=()),
        locks=Locks(etcd=None, respects_hold=False),
    )
    report = _run_once(task, cluster, command, actions, dry_run=task.is_dry_run(dry_run) or is_within_dry_run())
    refusals = zip(report.refusals, report.refused, strict=True)
    own = [line.removeprefix(f"{refusal.host}: ") for line, refusal in refusals if refusal.host == task.host.name]
    problem = "; ".join(filter(None, (report.error, *(own or report.refusals), *(step.error for step in report.plan))))
    if problem:
        return Result(task.host, result=problem, failed=True)
    return Result(task.host, result="\n".join(step.reason for step in report.plan), changed=bool(report.plan))


def _plan_only(actions: Collection[Action], desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    planned = plan_certificates(desired, state, store)
    steps = [step for step in planned.issue if step.action in actions]
    return Plan(refusals=planned.refusals) if planned.refusals else Plan(ordered_waves(steps, ()))


def _check(task: Task, cluster: Cluster, topics: tuple[Checks, ...]) -> Result:
    added_kinds()  # This loads the checks of other packages.
    report = _run_once(task, cluster, Command(task.name, hosts="with running former", checks=topics), topics)
    others = {member.name for member in report.members} - {task.host.name}
    findings = [
        finding
        for finding in report.findings
        if finding.counts and finding.severity is not Severity.OK and finding.subject not in others
    ]
    lines = [f"{finding.severity} {finding.code}: {finding.message}" for finding in findings]
    is_bad = any(finding.severity in {Severity.CRITICAL, Severity.UNKNOWN} for finding in findings)
    text = report.error or "\n".join(lines)
    return Result(task.host, result=text, failed=is_bad or report.stopped, findings=findings, cluster_report=report)


def _run_once(task: Task, cluster: Cluster, command: Command, key: object, *, dry_run: bool = False) -> ClusterReport:
    """Run a command on the cluster, unless another host of this `nr.run` has done so. Return the cluster's report."""
    scope = scope_of(task.nornir)

    def run() -> ClusterReport:
        texts = templates(workspace_folder(scope.inventory.defaults.data))
        hosts = frozenset(member.name for member in cluster.hosts)
        context = RunContext(command.name, RunOptions(), hosts, dry_run, texts, Selection(), refused={})
        return run_command(command, task.nornir, scope.inventory, cluster, context)

    return scope.once((cluster.name, key), task.host.name, run)

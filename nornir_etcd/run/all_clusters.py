"""Runs a runbook on all clusters in parallel. If one fails, the others continue."""

import logging
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor, wait
from datetime import datetime, timezone
from importlib.metadata import version

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks import KINDS, VERIFY_KINDS, waivers
from nornir_etcd.checks.selection import select
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.report.events import Announcer, to_all
from nornir_etcd.report.exit_codes import INTERRUPTED, USAGE
from nornir_etcd.report.members import member_reports
from nornir_etcd.report.model import ClusterReport, Outcome, Report, Severity
from nornir_etcd.run.checks_list import added_kinds
from nornir_etcd.run.interruption import RunInterrupted, interrupt, interruptible
from nornir_etcd.run.inventory import check_selection, clusters_in, host_names, whole_inventory
from nornir_etcd.run.isolation import isolated
from nornir_etcd.run.mistakes import check_access, common_refusal
from nornir_etcd.run.one_cluster import run_cluster
from nornir_etcd.run.runbook import Options, Run, Runbook
from nornir_etcd.unknown import NOT_ASKED
from nornir_etcd.workspace import templates, workspace_folder

logger = logging.getLogger(__name__)

MAX_SESSIONS = 50
"""Maximum SSH sessions at the same time for all clusters (30 hosts take 0.42 s with 20 sessions, 0.37 s with 50)."""


def run_clusters(runbook: Runbook, nr: Nornir, options: Options) -> Report:
    """Run every cluster that has one of the selected hosts.

    A run always observes and plans whole clusters. The selection only limits what may change.

    Args:
        runbook: what to run.
        nr: Nornir; if it is filtered, its hosts are the selection.
        options: the options of this run.

    Raises:
        InventoryError: with every problem in the inventory, or if all hosts refuse the operator for the same reason;
            nothing was changed.
        RunInterrupted: the run was interrupted.
    """
    with interruptible() as interrupted:
        report = _run_clusters(runbook, nr, options, interrupted.is_set)
    if interrupted.is_set():
        raise RunInterrupted(report)
    return report


def _run_clusters(runbook: Runbook, nr: Nornir, options: Options, interrupted: Callable[[], bool]) -> Report:
    started = datetime.now(tz=timezone.utc)
    users_kinds = added_kinds()
    check, skip, min_severity = options.findings
    selection = select(
        (*VERIFY_KINDS, *users_kinds),
        check=_listed(check),
        skip=_listed(skip),
        min_severity=min_severity,
        ssh=options.ssh,
    )
    inventory = whole_inventory(nr)
    clusters, warnings = clusters_in(inventory, options.overrides)
    members = {member.name for cluster in clusters for member in cluster.hosts}
    every_member = (name for name in nr.inventory.hosts if name in members)
    hosts = host_names(every_member if options.hosts is None else options.hosts)
    check_selection(inventory, hosts)
    dry_run = bool(nr.data.dry_run) if options.dry_run is None else options.dry_run
    # A progress display is a processor. It counts the steps of the plan, which it cannot see in Nornir's tasks.
    listeners = (getattr(processor, "show_event", None) for processor in nr.processors)
    options = options._replace(events=to_all(options.events, *listeners))
    texts = templates(workspace_folder(inventory.defaults.data))
    run = Run(runbook, options, frozenset(hosts), dry_run, texts, selection, {}, interrupted)
    selected = [cluster for cluster in clusters if any(host.name in run.scope for host in cluster.hosts)]
    members_by_host = {inventory.hosts[member.name]: member for cluster in selected for member in _read(cluster, run)}
    check_access(members_by_host, nr.config, ssh=options.ssh and all(cluster.declared for cluster in selected))
    announce = Announcer(options.events, runbook.name)
    announce("run-started")
    report = Report(
        tool=f"nornir-etcd {version('nornir-etcd')}",
        runbook=runbook.name,
        dry_run=dry_run,
        started_at=started,
        warnings=[
            *warnings,
            *(
                line
                for cluster in selected
                for line in waivers.unmatched_waivers(cluster, (*KINDS, *users_kinds), clusters)
            ),
        ],
        clusters=_side_by_side(nr, inventory, selected, run),
        finished_at=datetime.now(tz=timezone.utc),
    )
    begun = any(step.started_at for step in report.plan)
    sick = report.count(Severity.CRITICAL) and any(member.member_id for member in report.members)  # etcd itself answers
    refusal = "" if begun or sick else common_refusal(run.refused, members_by_host)
    code = INTERRUPTED if interrupted() else USAGE if refusal else report.exit_code
    announce("run-finished", status=str(code))
    if refusal and not interrupted():
        raise InventoryError(refusal)
    for processor in nr.processors:  # that of an earlier release adapts the report to its programs
        if hasattr(processor, "adapted"):
            report = processor.adapted(report)
    return report


def _listed(names: str | Collection[str]) -> list[str]:
    """Return names as a list. A single one may be a string."""
    return [names] if isinstance(names, str) else list(names)


def _side_by_side(nr: Nornir, inventory: Inventory, clusters: list[Cluster], run: Run) -> list[ClusterReport]:
    parallel = max(1, MAX_SESSIONS // max(len(cluster.members) for cluster in clusters))
    pool = ThreadPoolExecutor(max_workers=min(parallel, len(clusters)), thread_name_prefix="cluster")
    reports = [pool.submit(_run_cluster, nr, inventory, cluster, run) for cluster in clusters]
    pool.shutdown(wait=False)
    try:
        # Python handles a signal that arrives just before a wait only after it, which may be long after Ctrl-C.
        while wait(reports, timeout=0.5).not_done:
            pass
    except KeyboardInterrupt:  # the second one: it no longer waits for the running steps
        interrupt()
    unfinished = "interrupted while it was running; run the same command again"
    return [
        report.result() if report.done() else _failed(cluster, f"{cluster.name}: {unfinished}")
        for report, cluster in zip(reports, clusters, strict=True)
    ]


def _run_cluster(nr: Nornir, inventory: Inventory, cluster: Cluster, run: Run) -> ClusterReport:
    """Run one cluster. Errors only affect its own report."""
    try:
        if run.interrupted():  # it has waited for other clusters
            report = _failed(cluster, f"{cluster.name}: not started: the run was interrupted")
        else:
            hosts = [inventory.hosts[member.name] for member in _read(cluster, run)]
            with isolated(nr, hosts, dry_run=run.dry_run) as limited:
                report = run_cluster(limited, cluster, run)
    except NornirEtcdError as error:
        report = _failed(cluster, str(error))
    except Exception as error:  # a bug must not prevent the reports of the other clusters
        logger.exception("cluster %s", cluster.name)
        report = _failed(cluster, f"{cluster.name}: internal error: {type(error).__name__}: {error}; see the log")
    run.announcer(cluster)("cluster-finished", status=report.outcome.value)
    return report


def _failed(cluster: Cluster, reason: str) -> ClusterReport:
    members = member_reports(cluster, None, changed=(), now=datetime.now(tz=timezone.utc), error=NOT_ASKED)
    return ClusterReport(name=cluster.name, outcome=Outcome.FAILED, members=members, error=reason)


def _read(cluster: Cluster, run: Run) -> tuple[Member, ...]:
    """Return the members whose hosts the run reads. Hosts that leave the cluster matter only if membership does."""
    return cluster.hosts if run.runbook.unlisted else cluster.members

"""Runs a command on all selected clusters, and combines their reports."""

import secrets
from collections.abc import Collection, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks import KINDS, VERIFY_KINDS, waivers
from nornir_etcd.checks.kinds import Kind
from nornir_etcd.checks.selection import Selection, select
from nornir_etcd.engine.backup_ages import StorePool
from nornir_etcd.engine.checks_list import added_kinds
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext, tool_and_version
from nornir_etcd.engine.dask import SiteExecutor
from nornir_etcd.engine.fleet import (
    MAX_QUEUED_CLUSTERS,
    ThreadWorkers,
    Workers,
    rollout_for,
    run_side_by_side,
    threads_for,
)
from nornir_etcd.engine.interruption import Interruption, interruptible, raise_if_requested
from nornir_etcd.engine.inventory import check_selection, clusters_in, host_names, whole_inventory
from nornir_etcd.engine.machines import shared_machines
from nornir_etcd.engine.mistakes import check_access, common_refusal
from nornir_etcd.engine.notebook import with_user
from nornir_etcd.engine.options import FleetOptions, RunOptions
from nornir_etcd.engine.restraint import begin_command, is_within_dry_run
from nornir_etcd.engine.review import option_reports, reports_if_different
from nornir_etcd.engine.workers import ProcessWorkers
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.events import Announcer, broadcast_to
from nornir_etcd.report.exit_codes import INTERRUPTED, USAGE
from nornir_etcd.report.fleet import MAX_FULL_REPORTS, shorten_report
from nornir_etcd.report.model import ClusterReport, Report, Severity
from nornir_etcd.report.problems import headline
from nornir_etcd.report.reviewed_plan import option_differences, read_plan, reviews_in
from nornir_etcd.util.threads import ThreadPool
from nornir_etcd.workspace import templates, workspace_folder


def run_clusters(command: Command, nr: Nornir, options: RunOptions) -> Report:
    """Run a command on every cluster that has one of the selected hosts.

    A run always observes and plans whole clusters. The selection only limits what may change.

    Args:
        command: the description of the command.
        nr: Nornir; if it is filtered, its hosts are the selection.
        options: the options that the caller has passed. `Command.implies` overrides them.

    Raises:
        InventoryError: with every problem in the inventory, or if all hosts refuse the operator for the same reason;
            nothing was changed.
        RunInterrupted: the program was asked to stop during the run.
    """
    begin_command()
    options = options.with_arguments(command.implies)
    with interruptible() as interruption, with_user(nr, options) as (shown, asking):
        report = _run_clusters(command, shown, asking, interruption)
    raise_if_requested(interruption, report)
    return report


def _run_clusters(command: Command, nr: Nornir, options: RunOptions, interruption: Interruption) -> Report:
    started = datetime.now(tz=UTC)
    fleet = options.fleet
    users_kinds = added_kinds()
    selection = selection_for(options, users_kinds)
    inventory = whole_inventory(nr)
    clusters, warnings = clusters_in(inventory, options.overrides)
    members = {member.name for cluster in clusters for member in cluster.hosts}
    every_member = (name for name in nr.inventory.hosts if name in members)
    hosts = host_names(every_member if options.hosts is None else options.hosts)
    check_selection(inventory, hosts)
    dry_run = is_within_dry_run() or bool(nr.data.dry_run if options.dry_run is None else options.dry_run)
    # A progress display is a Nornir processor. It also needs the events, because tasks do not show a plan's steps.
    listeners = (getattr(processor, "show_event", None) for processor in nr.processors)
    options = options._replace(events=broadcast_to(options.events, *listeners))
    workspace = workspace_folder(inventory.defaults.data)
    texts = templates(workspace)
    run = RunContext(
        name=command.name,
        options=options,
        scope=frozenset(hosts),
        dry_run=dry_run,
        templates=texts,
        selection=selection,
        refused={},
        interrupted=interruption.stops_work,
        changes_hosts=command.changes_hosts and not dry_run,
        stores=StorePool(workspace),
        clusters=tuple(clusters),
        salt=secrets.token_hex(16) if dry_run else "",
        id=secrets.token_hex(8),
    )
    selected = [cluster for cluster in clusters if any(host.name in run.scope for host in cluster.hosts)]
    members_by_host = {
        inventory.hosts[member.name]: member for cluster in selected for member in command.hosts_in(cluster)
    }
    if _runs_in_process(fleet):  # Workers in other processes check their own key files.
        check_access(members_by_host, nr.config, ssh=options.ssh and all(cluster.declared for cluster in selected))
    plan = None if options.plan is None else read_plan(options.plan, command.name)
    if plan:
        reviewed = reviews_in(plan, [cluster.name for cluster in selected])
        # An offer would add steps that nobody has reviewed.
        options = options._replace(confirmations=options.confirmations._replace(offer=None))
        run = run._replace(options=options, reviewed=reviewed, salt=plan.salt or secrets.token_hex(16))
    if command.surveys:
        run = run._replace(surveyed=command.surveys(nr, inventory, clusters, run.scope))
    names = waivers.subject_names(clusters)
    kinds = (*KINDS, *users_kinds)
    announce = Announcer(options.events, command.name)
    warnings += tuple(line for cluster in selected for line in waivers.unmatched_waivers(cluster, kinds, names))
    report = Report(
        tool=tool_and_version(),
        runbook=command.name,
        dry_run=dry_run,
        started_at=started,
        finished_at=started,
        options=option_reports(options.given, run.salt) if dry_run else [],
        salt=run.salt if dry_run else "",
        clusters=[],
    )
    reports: dict[str, ClusterReport] = {}
    refused = _compare_with_plan(command, nr, inventory, selected, run, plan) if plan else []
    for result in refused or _run_on_executor(command, nr, inventory, selected, run):
        if fleet.results:
            fleet.results(_final_report(report, [result]))
        reports[result.name] = shorten_report(result) if fleet.results and len(selected) > MAX_FULL_REPORTS else result
    report = _final_report(report, [reports[cluster.name] for cluster in selected], warnings)
    has_begun = any(step.started_at for step in report.plan)
    # A member ID shows that etcd has answered.
    is_unhealthy = report.count(Severity.CRITICAL) and any(member.member_id for member in report.members)
    refusal = "" if has_begun or is_unhealthy else common_refusal(run.refused, members_by_host)
    if interruption.has_left_work:
        code = INTERRUPTED
    elif refusal:
        code = USAGE
    else:
        code = report.exit_code
    announce("run-finished", status=str(code))
    if refusal and not interruption.has_left_work:
        raise InventoryError(refusal)
    return report


def selection_for(options: RunOptions, users_kinds: Iterable[Kind]) -> Selection:
    """Return the selection of findings that the options `check`, `skip`, `min_severity` and `ssh` ask for.

    Raises:
        InventoryError: a pattern matches no check.
    """
    check, skip, min_severity = options.findings
    kinds = (*VERIFY_KINDS, *users_kinds)
    return select(kinds, check=_as_list(check), skip=_as_list(skip), min_severity=min_severity, ssh=options.ssh)


def _as_list(names: str | Collection[str]) -> list[str]:
    """Return a single name or a collection of names as a list."""
    return [names] if isinstance(names, str) else list(names)


def _final_report(report: Report, clusters: list[ClusterReport], warnings: Collection[str] = ()) -> Report:
    now = datetime.now(tz=UTC)
    return report.model_copy(update={"clusters": clusters, "warnings": list(warnings), "finished_at": now})


def _runs_in_process(fleet: FleetOptions) -> bool:
    """Whether the clusters run in this process."""
    return fleet.executor is None or isinstance(fleet.executor, ThreadPoolExecutor)


def _compare_with_plan(  # noqa: PLR0913, PLR0917 - those of `_run_on_executor`, and the plan
    command: Command, nr: Nornir, inventory: Inventory, clusters: list[Cluster], run: RunContext, plan: Report
) -> list[ClusterReport]:
    """Make a silent dry run. Return the clusters' reports if it differs from the reviewed plan, and otherwise none."""
    fleet = FleetOptions(run.options.fleet.executor, while_waiting=run.options.fleet.while_waiting)
    options = run.options._replace(dry_run=True, events=None, pause=None, fleet=fleet)
    silent = run._replace(options=options, dry_run=True, changes_hosts=False)
    reports = _run_on_executor(command, nr.with_processors([]), inventory, clusters, silent)
    other_options = option_differences(plan.options, option_reports(options.given, run.salt))
    return reports_if_different(clusters, run.reviewed, reports, other_options)


def _run_on_executor(
    command: Command, nr: Nornir, inventory: Inventory, clusters: list[Cluster], run: RunContext
) -> Iterator[ClusterReport]:
    """Run the clusters, and yield their reports as they finish."""
    fleet = run.options.fleet
    rollout = rollout_for(run)
    executor = fleet.executor
    # An executor starts every job in its queue. So a run that changes hosts queues nothing, because a failed cluster
    # must be able to keep further clusters from starting.
    at_once = getattr(executor, "_max_workers", threads_for(clusters))
    if executor is not None and not run.changes_hosts:
        at_once = MAX_QUEUED_CLUSTERS
    with ExitStack() as stack:
        if executor is None:
            executor = ThreadPool(max(at_once, rollout.batch), "cluster")
            stack.callback(executor.shutdown, wait=False)
        workers: Workers = ThreadWorkers(executor, command, nr, inventory, run)
        if not _runs_in_process(fleet):
            if type(executor).__module__.startswith("distributed."):
                executor = stack.enter_context(SiteExecutor(executor._client))  # type: ignore[attr-defined] # noqa: SLF001 - no other way to it
            workers = ProcessWorkers(executor, command, inventory, run)
        Announcer(run.options.events, run.name)("run-started", total=len(clusters))
        machines = shared_machines(inventory, clusters) if run.changes_hosts else {}
        for result in run_side_by_side(clusters, workers, rollout, at_once, run, machines=machines):
            announce = Announcer(run.options.events, run.name, result.name)
            announce("cluster-finished", status=result.outcome.value, text=": ".join(headline(result)))
            yield result

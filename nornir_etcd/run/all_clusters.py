"""Runs a command on all selected clusters, and combines their reports."""

from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import datetime, timezone
from typing import Any

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks import KINDS, VERIFY_KINDS, waivers
from nornir_etcd.checks.selection import Selection, select
from nornir_etcd.context.threads import ThreadPool
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.events import Announcer, to_all
from nornir_etcd.report.exit_codes import INTERRUPTED, USAGE
from nornir_etcd.report.fleet import FLEET, brief
from nornir_etcd.report.model import ClusterReport, Report, Severity
from nornir_etcd.report.problems import headline
from nornir_etcd.run.backup_ages import IdleStores
from nornir_etcd.run.checks_list import added_kinds
from nornir_etcd.run.command import Command
from nornir_etcd.run.context import RunContext, tool
from nornir_etcd.run.fleet import QUEUED, Fleet, Threads, Workers, side_by_side, threads_for
from nornir_etcd.run.interruption import RunInterrupted, interruptible
from nornir_etcd.run.inventory import check_selection, clusters_in, host_names, whole_inventory
from nornir_etcd.run.machines import shared_machines
from nornir_etcd.run.mistakes import check_access, common_refusal
from nornir_etcd.run.options import Options, filled
from nornir_etcd.workspace import templates, workspace_folder


def run_clusters(command: Command, nr: Nornir, arguments: Mapping[str, Any]) -> Report:
    """Run a command on every cluster that has one of the selected hosts.

    A run always observes and plans whole clusters. The selection only limits what may change.

    Args:
        command: what to run.
        nr: Nornir; if it is filtered, its hosts are the selection.
        arguments: those of the command's call. `Options` and `Fleet` take the ones that have the names of their fields.

    Raises:
        InventoryError: with every problem in the inventory, or if all hosts refuse the operator for the same reason;
            nothing was changed.
        RunInterrupted: the run was interrupted.
    """
    options = Options().with_arguments(arguments).with_arguments(command.implies)
    fleet = filled(Fleet(), {**arguments, **command.implies})
    with interruptible() as interrupted:
        report = _run_clusters(command, nr, options, fleet, interrupted.is_set)
    if interrupted.is_set():
        raise RunInterrupted(report)
    return report


def _run_clusters(
    command: Command, nr: Nornir, options: Options, fleet: Fleet, interrupted: Callable[[], bool]
) -> Report:
    started = datetime.now(tz=timezone.utc)
    users_kinds = added_kinds()
    selection = selection_for(options)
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
    workspace = workspace_folder(inventory.defaults.data)
    texts = templates(workspace)
    run = RunContext(
        command.name,
        options,
        frozenset(hosts),
        dry_run,
        texts,
        selection,
        refused={},
        interrupted=interrupted,
        changes_hosts=command.changes_hosts and not dry_run,
        stores=IdleStores(workspace),
        clusters=tuple(clusters),
    )
    selected = [cluster for cluster in clusters if any(host.name in run.scope for host in cluster.hosts)]
    members_by_host = {
        inventory.hosts[member.name]: member for cluster in selected for member in command.hosts_in(cluster)
    }
    if _is_here(fleet):  # workers have their own keys
        check_access(members_by_host, nr.config, ssh=options.ssh and all(cluster.declared for cluster in selected))
    if command.surveys:
        run = run._replace(surveyed=command.surveys(nr, inventory, clusters, run.scope))
    names = waivers.subject_names(clusters)
    kinds = (*KINDS, *users_kinds)
    announce = Announcer(options.events, command.name)
    warnings += tuple(line for cluster in selected for line in waivers.unmatched_waivers(cluster, kinds, names))
    report = Report(
        tool=tool(), runbook=command.name, dry_run=dry_run, started_at=started, finished_at=started, clusters=[]
    )
    kept: dict[str, ClusterReport] = {}
    for result in _results(command, nr, inventory, selected, run, fleet):
        if fleet.results:
            fleet.results(_finished(report, [result]))
        kept[result.name] = brief(result) if fleet.results and len(selected) > FLEET else result
    report = _finished(report, [kept[cluster.name] for cluster in selected], warnings)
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


def selection_for(options: Options) -> Selection:
    """Return the findings to report.

    Raises:
        InventoryError: a pattern matches no check.
    """
    check, skip, min_severity = options.findings
    kinds = (*VERIFY_KINDS, *added_kinds())
    return select(kinds, check=_listed(check), skip=_listed(skip), min_severity=min_severity, ssh=options.ssh)


def _listed(names: str | Collection[str]) -> list[str]:
    """Return names as a list. A single one may be a string."""
    return [names] if isinstance(names, str) else list(names)


def _finished(report: Report, clusters: list[ClusterReport], warnings: Collection[str] = ()) -> Report:
    now = datetime.now(tz=timezone.utc)
    return report.model_copy(update={"clusters": clusters, "warnings": list(warnings), "finished_at": now})


def _is_here(fleet: Fleet) -> bool:
    """Whether the clusters run in this process."""
    return fleet.executor is None or isinstance(fleet.executor, ThreadPoolExecutor)


def _results(  # noqa: PLR0913, PLR0917 - what runs, and where
    command: Command, nr: Nornir, inventory: Inventory, clusters: list[Cluster], run: RunContext, fleet: Fleet
) -> Iterator[ClusterReport]:
    """Run the clusters, and yield their reports as they finish."""
    rollout = fleet.rollout(run)
    executor = fleet.executor
    # An executor runs what it has got. So none may wait there, if a bad cluster must keep the others from starting.
    at_once = getattr(executor, "_max_workers", threads_for(clusters))
    if executor is not None and not run.changes_hosts:
        at_once = QUEUED
    with ExitStack() as stack:
        if executor is None:
            executor = ThreadPool(max(at_once, rollout.batch), "cluster")
            stack.callback(executor.shutdown, wait=False)
        workers: Workers = Threads(executor, command, nr, inventory, run)
        if not _is_here(fleet):
            from nornir_etcd.run.dask import Sites  # noqa: PLC0415 - most runs stay in this process
            from nornir_etcd.run.workers import OtherProcesses  # noqa: PLC0415 - as above

            if type(executor).__module__.startswith("distributed."):
                executor = stack.enter_context(Sites(executor._client))  # type: ignore[attr-defined] # noqa: SLF001 - no other way to it
            workers = OtherProcesses(executor, command, inventory, run)
        Announcer(run.options.events, run.name)("run-started", total=len(clusters))
        machines = shared_machines(inventory, clusters) if run.changes_hosts else {}
        for result in side_by_side(clusters, workers, rollout, at_once, run, machines=machines):
            announce = Announcer(run.options.events, run.name, result.name)
            announce("cluster-finished", status=result.outcome.value, text=": ".join(headline(result)))
            yield result

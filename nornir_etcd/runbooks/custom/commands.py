"""Runs the commands of this package as parts of a user's runbook. `planned` runs them piece by piece."""

from collections.abc import Callable, Mapping
from contextlib import nullcontext
from inspect import signature
from typing import Any, NamedTuple

from nornir.core.inventory import Hosts, Inventory

from nornir_etcd.checks import plugins
from nornir_etcd.engine.all_clusters import selection_for
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext, never_interrupted
from nornir_etcd.engine.interruption import STOPPED_NOTE
from nornir_etcd.engine.inventory import clusters_in, host_names
from nornir_etcd.engine.one_cluster import run_command
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.runbooks.arguments import read_arguments
from nornir_etcd.runbooks.custom.session import RunbookSession
from nornir_etcd.runbooks.describing import describe_call

_RUNBOOK_ARGUMENTS = ("dry_run", "plan", "events", "executor", "results", "canary", "batch", "max_failures")
"""The arguments that apply to a whole runbook, and so cannot be passed to a single command in it."""


class BoundCommand(NamedTuple):
    """A command within a user's runbook, with the cluster and the context that result from its arguments."""

    command: Command
    cluster: Cluster
    run: RunContext


def bind_command(
    session: RunbookSession, function: Callable[..., Report], arguments: Mapping[str, Any]
) -> BoundCommand:
    """Build a command from its arguments and those of the runbook's call, and run its survey if it has one.

    Raises:
        InventoryError: the function is not a command, or an argument is invalid.
    """
    if misplaced := [name for name in _RUNBOOK_ARGUMENTS if name in arguments]:
        raise InventoryError(f"{misplaced[0]} applies to the whole runbook; pass it to the runbook's call")
    called = session.called
    is_called = called is not None and function is called.in_file
    function = called.function if called and is_called else function
    # `describe_call` refuses a function that is not a command.
    parameters = signature(function).parameters if hasattr(function, "command_name") else ()
    inherited = {name: value for name, value in session.shared.items() if name in parameters}
    command = describe_call(function, session.nr, **{**inherited, **arguments})
    command = command.for_cluster(session.cluster)
    if called and is_called and called.adjust:
        command = called.adjust(command)
    run = session.run
    options = run.options.with_arguments(read_arguments(arguments, function.__annotations__))
    options = options.with_arguments(command.implies)
    has_hosts = "hosts" in arguments or "hosts" in command.implies
    run = run._replace(
        options=options,
        scope=frozenset(host_names(options.hosts)) if has_hosts and options.hosts is not None else run.scope,
        dry_run=run.dry_run or bool(command.implies.get("dry_run")),
        selection=selection_for(options, plugins.check.kinds),
    )
    # The survey of the runbook's own command was made once for all clusters, before they began.
    if command.surveys and not is_called:
        clusters = run.clusters or clusters_in(session.whole_inventory, options.overrides)[0]
        selected = run.scope & {member.name for member in session.cluster.members}
        run = run._replace(surveyed=command.surveys(session.nr, session.inventory, clusters, selected))
    is_same = options.overrides == (session.run.options.overrides or {})
    return BoundCommand(
        command, session.cluster if is_same else _cluster_with_overrides(session, options.overrides), run
    )


def _cluster_with_overrides(session: RunbookSession, overrides: Mapping[str, str] | None) -> Cluster:
    whole = session.whole_inventory
    hosts = Hosts({member.name: whole.hosts[member.name] for member in session.cluster.hosts})
    return clusters_in(Inventory(hosts, whole.groups, whole.defaults), overrides)[0][0]


def add_report(session: RunbookSession, command: Command, report: ClusterReport, position: int | None = None) -> None:
    """Add a command's report to the session, and drop earlier findings that changes have made obsolete.

    `position` is its index among the parts, if the user's tasks have run between the command's steps and its checks.
    """
    if report.changed:
        session.is_stale = True
        session.changes += 1
    if session.is_stale and (command.checks or report.changed):
        session.parts[:] = [part.model_copy(update={"findings": [], "hidden": []}) for part in session.parts]
    session.end_steps()
    session.parts.insert(len(session.parts) if position is None else position, report)
    if report.outcome is Outcome.PLANNED and command.changes_hosts:
        session.is_stale = True
    elif command.checks and not session.run.dry_run:
        session.is_stale = False


def plan_command(
    session: RunbookSession, function: Callable[..., Report], arguments: Mapping[str, Any]
) -> BoundCommand:
    """Return a command for `run.plan`.

    Raises:
        InventoryError: the command has no plan that a runbook can step through.
    """
    session.refuse_after_end("run.plan")
    session.before_work(reading_continues=True)
    bound = bind_command(session, function, arguments)
    if bound.command.sequence is not None:
        raise InventoryError(f"{bound.command.name} only runs as a whole; use run.command({function.__name__})")
    return bound


def run_whole(session: RunbookSession, function: Callable[..., Report], arguments: Mapping[str, Any]) -> ClusterReport:
    """Run a command from start to end, add its report to the session, and return that report.

    A dry run that has already listed a change skips a command that only checks, which would not see that change.
    """
    command, cluster, run = bind_command(session, function, arguments)
    only_checks = command.plans is None and command.sequence is None
    with session.own_work() if only_checks else nullcontext():
        session.refuse_after_end(command.name)
        session.finish_plans()
        return _run_bound(session, BoundCommand(command, cluster, run), only_checks=only_checks)


def _run_bound(session: RunbookSession, bound: BoundCommand, *, only_checks: bool) -> ClusterReport:
    command, cluster, run = bound
    follows_change = session.is_stale or any(part.changed for part in session.parts[-1:])
    # As in every command, a signal does not drop the checks after a change.
    if only_checks and (follows_change or session.is_cleaning_up):
        run = run._replace(interrupted=never_interrupted)
    elif command.changes_hosts and not command.implies.get("dry_run"):
        session.before_change(command.name)
    else:
        session.before_work(reading_continues=True)
    if only_checks and run.dry_run and session.is_stale:
        note = f"{command.name} was skipped: in a dry run it would see the cluster without the planned changes"
        report = session.part(Outcome.CHECKED, notes=[note])
    else:
        report = run_command(command, session.nr, session.inventory, cluster, run)
    if STOPPED_NOTE in report.notes:  # The final report says that a stop was requested, and how to continue.
        session.stop_at_request()
        report = report.model_copy(update={"notes": [note for note in report.notes if note != STOPPED_NOTE]})
    session.take_up(command.name, run.scope)
    add_report(session, command, report)
    session.end_if_failed(reading_continues=True)
    return report

"""Runs the commands of this package as parts of a user's runbook: whole, or with the user's tasks between members."""

from collections.abc import Callable, Generator, Mapping
from dataclasses import replace
from inspect import signature
from typing import Any, NamedTuple

from nornir.core.inventory import Hosts, Inventory

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import step_report
from nornir_etcd.apply.turns import Turn, turn_host
from nornir_etcd.engine.all_clusters import selection_for
from nornir_etcd.engine.changes import STOPPED_NOTE, ChangeRunner
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext, never_interrupted
from nornir_etcd.engine.inventory import clusters_in, host_names
from nornir_etcd.engine.one_cluster import nornir_of, run_command
from nornir_etcd.engine.outcome import cluster_report
from nornir_etcd.engine.situation import ClusterProgress
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.model import ClusterReport, Outcome, Report, StepReport
from nornir_etcd.runbooks.arguments import read_arguments
from nornir_etcd.runbooks.calling import describe_call
from nornir_etcd.runbooks.custom.hosts import lock_and_uncordon
from nornir_etcd.runbooks.custom.nodes import find_cordons
from nornir_etcd.runbooks.custom.session import RunbookSession
from nornir_etcd.runbooks.custom.turns import MemberTurn

_RUNBOOK_ARGUMENTS = ("dry_run", "events", "executor", "results", "canary", "batch", "max_failures")
"""The arguments that apply to a whole runbook, and so cannot be passed to a single command in it."""


class _BoundCommand(NamedTuple):
    """A command within a user's runbook, with the cluster and the context that result from its arguments."""

    command: Command
    cluster: Cluster
    run: RunContext


def _bind_command(
    session: RunbookSession, function: Callable[..., Report], arguments: Mapping[str, Any]
) -> _BoundCommand:
    """Build a command from its arguments and those of the runbook's call, and run its survey if it has one.

    Raises:
        InventoryError: the function is not a command, or an argument is invalid.
    """
    if misplaced := [name for name in _RUNBOOK_ARGUMENTS if name in arguments]:
        raise InventoryError(f"{misplaced[0]} applies to the whole runbook; pass it to the runbook's call")
    # `describe_call` refuses a function that is not a command.
    parameters = signature(function).parameters if hasattr(function, "command_name") else ()
    inherited = {name: value for name, value in session.shared.items() if name in parameters}
    command = describe_call(function, session.nr, **{**inherited, **arguments})
    run = session.run
    options = run.options.with_arguments(read_arguments(arguments, function.__annotations__))
    options = options.with_arguments(command.implies)
    has_hosts = "hosts" in arguments or "hosts" in command.implies
    run = run._replace(
        options=options,
        scope=frozenset(host_names(options.hosts)) if has_hosts and options.hosts is not None else run.scope,
        dry_run=run.dry_run or bool(command.implies.get("dry_run")),
        selection=selection_for(options),
    )
    if command.surveys:
        clusters = run.clusters or clusters_in(session.whole_inventory, options.overrides)[0]
        selected = run.scope & {member.name for member in session.cluster.members}
        run = run._replace(surveyed=command.surveys(session.nr, session.inventory, clusters, selected))
    is_same = options.overrides == (session.run.options.overrides or {})
    return _BoundCommand(
        command, session.cluster if is_same else _cluster_with_overrides(session, options.overrides), run
    )


def _cluster_with_overrides(session: RunbookSession, overrides: Mapping[str, str] | None) -> Cluster:
    whole = session.whole_inventory
    hosts = Hosts({member.name: whole.hosts[member.name] for member in session.cluster.hosts})
    return clusters_in(Inventory(hosts, whole.groups, whole.defaults), overrides)[0][0]


def _add_report(session: RunbookSession, command: Command, report: ClusterReport) -> None:
    """Add a command's report to the session, and drop earlier findings that changes have made obsolete."""
    if report.changed:
        session.is_stale = True
    if session.is_stale and (command.checks or report.changed):
        session.parts[:] = [part.model_copy(update={"findings": [], "hidden": []}) for part in session.parts]
    session.add_part(report)
    if report.outcome is Outcome.PLANNED and command.changes_hosts:
        session.is_stale = True
    elif command.checks and not session.run.dry_run:
        session.is_stale = False


def run_whole(session: RunbookSession, function: Callable[..., Report], arguments: Mapping[str, Any]) -> ClusterReport:
    """Run a command from start to end, add its report to the session, and return that report.

    A dry run that has already listed a change skips a command that only checks, which would not see that change.
    """
    session.end_if_failed(reading_continues=True)
    command, cluster, run = _bind_command(session, function, arguments)
    only_checks = command.plans is None and command.sequence is None
    follows_change = session.is_stale or any(part.changed for part in session.parts[-1:])
    if only_checks and follows_change:  # As in every command, a signal does not drop the checks after a change.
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
        session.is_stopped = True
        report = report.model_copy(update={"notes": [note for note in report.notes if note != STOPPED_NOTE]})
    _add_report(session, command, report)
    session.end_if_failed(reading_continues=True)
    return report


class PlannedCommand:
    """A command whose plan a user's runbook applies member by member. If the plan is refused, the runbook ends.

    Raises:
        InventoryError: the command has no plan that a runbook can step through.
    """

    def __init__(self, session: RunbookSession, function: Callable[..., Report], arguments: Mapping[str, Any]) -> None:
        session.before_work()
        command, cluster, run = _bind_command(session, function, arguments)
        if command.plans is None or command.sequence is not None:
            raise InventoryError(f"{command.name} only runs as a whole; use run.command({function.__name__})")
        nr = session.resources.enter_context(nornir_of(command, session.nr, session.inventory, cluster, run))
        self._session = session
        self._change = ChangeRunner(command, command.plans)
        self._prepared = self._change.prepare(nr, cluster, run)
        self._waves: Generator[Turn, None, ClusterProgress] | None = None
        self._applying: MemberTurn | None = None
        self._applied = Applied()
        if self._prepared.plan.refusals:
            session.add_part(cluster_report(command, self._prepared))
            session.end_if_failed()

    @property
    def steps(self) -> list[StepReport]:
        """The steps of the plan that was made before locking. The command plans again under the locks."""
        return [step_report(step) for step in self._prepared.plan.steps]

    def turns(self) -> Generator[MemberTurn, None, None]:
        """Carry out the plan, and yield each member's turn before the steps that disturb that member.

        Those steps run when the caller calls `apply_turn`, or else when it asks for the next turn. If the caller leaves
        the loop before that, they do not run.
        """
        session = self._session
        session.before_change(self._change.command.name)
        if self._waves is not None:
            raise InventoryError("a plan can only be applied once; call run.plan again")
        find_cordons(session, self._prepared.situation.state)
        session.end_steps()
        self._waves = self._change.carry_out(self._prepared)
        started = frozenset(step.host for step in self._prepared.plan.steps if step.action.starts)
        pending = frozenset(turn_host(session.cluster, wave) for wave in self._prepared.plan.waves)
        try:
            while host := self._advance(stop=not session.may_continue):
                pending -= {host}
                turn = MemberTurn(session, host, self._prepared.situation, repaired=started, pending=pending)
                self._applying = turn
                try:
                    yield turn
                    self.apply_turn(turn)
                finally:
                    turn.end()
        finally:
            while self._advance(stop=True):  # After an exception or a `break`, the run ends as after Ctrl-C.
                pass
        session.end_if_failed()
        lock_and_uncordon(session)

    def apply_turn(self, turn: MemberTurn) -> None:
        """Carry out the planned steps of the member whose turn it is, unless they are already done."""
        session = self._session
        session.end_if_failed()
        if turn is not self._applying or self._waves is None:
            return
        turn.await_health()
        session.before_work()
        self._applying = None
        if not session.run.dry_run:
            turn.node.can_undo = False
        next(self._waves)  # This applies the steps up to the end of the turn.
        turn.allowed = None
        session.end_if_failed()

    def _advance(self, *, stop: bool) -> str:
        """Apply steps until the next turn begins, and return its host. At the end, add the report and return ""."""
        session = self._session
        self._applied.stopped |= stop
        while self._waves is not None and self._waves.gi_frame is not None:  # type: ignore[attr-defined]  # it has not ended
            try:
                turn = next(self._waves)
            except StopIteration as end:
                self._finish(end.value)
                break
            self._applied = turn.applied
            session.applied = turn.applied
            session.is_in_plan = True
            session.locks = self._change.locks
            turn.applied.stopped |= stop
            if turn.host and not stop:
                return turn.host
        return ""

    def _finish(self, progress: ClusterProgress) -> None:
        session = self._session
        session.applied = Applied()  # The command's own report has the steps so far.
        session.is_in_plan = False
        session.locks = None
        session.is_stopped |= progress.applied.stopped and not session.has_failed
        # A refusal or an exception in the runbook stops the plan too. The final report says if a stop was requested.
        progress = replace(progress, notes=tuple(note for note in progress.notes if note != STOPPED_NOTE))
        _add_report(session, self._change.command, cluster_report(self._change.command, progress))

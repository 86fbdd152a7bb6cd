"""Implements `Plan`: carries out a command piece by piece, as far as the user's runbook has asked.

The command's work is the generator that the built-in command runs too. This module only chooses at which of its stops
to wait. So whatever a runbook names or leaves out, the same steps run in the same order, with the same safety checks.

For example, in the first `deploy`, `plan.apply(place_files)` finds that action ahead. It runs every wave up to the last
one with that action, including the pull of the image, even if the runbook has not named `pull_image`.
"""

from collections.abc import Callable, Collection, Generator, Mapping
from dataclasses import replace
from typing import Any

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import step_report
from nornir_etcd.apply.stops import Stop
from nornir_etcd.apply.turns import turn_host
from nornir_etcd.checks import SUBJECTS
from nornir_etcd.engine.changes import STOPPED_NOTE, ChangeRunner
from nornir_etcd.engine.one_cluster import nornir_of
from nornir_etcd.engine.outcome import check_and_report, cluster_report
from nornir_etcd.engine.reading import read_again, read_for_checks
from nornir_etcd.engine.situation import ClusterProgress
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.model import Report, StepReport
from nornir_etcd.runbooks.custom.commands import add_report, bind_command
from nornir_etcd.runbooks.custom.hosts import lock_and_uncordon
from nornir_etcd.runbooks.custom.nodes import find_cordons
from nornir_etcd.runbooks.custom.order import PRELIMINARY, WORK, Position
from nornir_etcd.runbooks.custom.session import RunbookSession
from nornir_etcd.runbooks.custom.source import LOOP, Named, callers_place, calls_ahead
from nornir_etcd.runbooks.custom.turns import MemberTurn


class PlannedCommand:
    """A command that a user's runbook applies task by task, or member by member. A refusal ends the runbook.

    Raises:
        InventoryError: the command has no plan that a runbook can step through.
    """

    def __init__(self, session: RunbookSession, function: Callable[..., Report], arguments: Mapping[str, Any]) -> None:
        session.refuse_after_end("run.plan")
        session.before_work(reading_continues=True)
        command, cluster, run = bind_command(session, function, arguments)
        if command.sequence is not None:
            raise InventoryError(f"{command.name} only runs as a whole; use run.command({function.__name__})")
        self._session = session
        self._command = command
        self._position = Position(command.name)
        ahead = Position(command.name)
        if refusal := next(filter(None, map(ahead.move_to, calls_ahead())), None):
            raise session.refuse(refusal)
        nr = session.resources.enter_context(nornir_of(command, session.nr, session.inventory, cluster, run))
        self._stops: Generator[Stop] | None = None
        self._stop = Stop(())  # This is the stop at which the command waits.
        self._has_steps_left = command.plans is not None
        self._has_looped = False
        self._has_ended = False
        self._changes_seen = session.changes
        if command.plans is None:
            self._begin(self._read_and_check(read_for_checks(command, nr, cluster, run)))
            return
        self._change = ChangeRunner(command, command.plans)
        self._prepared = self._change.prepare(nr, cluster, run)
        if self._prepared.plan.refusals:
            session.add_part(cluster_report(command, self._prepared))
            session.end_if_failed()

    @property
    def steps(self) -> list[StepReport]:
        """The steps of the plan that was made before locking. The command plans again under the locks."""
        return [step_report(step) for step in self._prepared.plan.steps] if self._command.plans else []

    def apply(self, task: object) -> None:
        """Carry out the plan up to the last step of a task; with None, to its end."""
        session = self._session
        session.refuse_after_end("plan.apply")
        if task is not None:
            self._move_to(task, is_in_turn=False)
        if task in self._position.order.first:
            self._begin_steps(is_stepwise=True)
            self._run_while(lambda: self._has_steps_left and (not self._stop.ahead or self._is_ahead(PRELIMINARY)))
        elif session.turn_of:
            raise InventoryError("plan.apply cannot be used inside a loop of `one_at_a_time`; use member.apply")
        else:
            self._finish_steps()
            self._run_while(lambda: not self._is_ahead(SUBJECTS))
        self._run_while(lambda: task is None or self._is_ahead(WORK[task]))

    def turns(self) -> Generator[MemberTurn]:
        """Carry out the remaining steps, and yield each member's turn before the steps that disturb that member.

        Those steps run when the caller calls `apply_turn`, or else when it asks for the next turn. If the caller leaves
        the loop before that, they do not run.
        """
        self._session.refuse_after_end("plan.one_at_a_time")
        if self._has_looped:
            raise InventoryError("a plan can only be applied once; call run.plan again")
        self._move_to(LOOP, is_in_turn=False)
        yield from self._turns()

    def apply_turn(self, turn: MemberTurn, task: object = None) -> None:
        """Carry out the planned steps of the member whose turn it is: up to those of a task, or all that are left."""
        session = self._session
        if task is not None:
            self._move_to(task, is_in_turn=True)
        is_whole = task is None or task is self._position.order.turn[-1]

        def is_due() -> bool:
            return self._stop.turn == turn.host and (is_whole or self._is_ahead(WORK[task]))

        session.end_if_failed()
        if not is_due():
            return
        turn.await_health()
        session.before_work()
        if not session.run.dry_run:
            turn.node.can_undo = False
        count = len(session.applied.steps)
        while is_due():
            self._advance()
        turn.has_begun |= any(step.started_at for step in session.applied.steps[count:])
        turn.allowed = None
        session.end_if_failed()

    def finish(self) -> None:
        """Run what the runbook has not named. If the runbook has failed or was stopped, only the checks still run."""
        try:
            if self._session.may_continue:
                self._finish_steps()
        finally:
            self._end()

    def _move_to(self, task: object, *, is_in_turn: bool) -> None:
        if refusal := self._position.move_to(Named(task, is_in_turn, callers_place())):
            raise self._session.refuse(refusal)

    def _is_ahead(self, work: Collection[object]) -> bool:
        return any(piece in work for piece in self._stop.ahead)

    def _begin(self, stops: Generator[Stop]) -> None:
        session = self._session
        session.finish_plans()
        session.unfinished_plans.append(self.finish)
        self._stops = stops
        self._advance()

    def _begin_steps(self, *, is_stepwise: bool) -> None:
        """Lock the cluster and plan again, unless that is done."""
        if self._stops is not None:
            return
        session = self._session
        session.before_change(self._command.name)
        find_cordons(session, self._prepared.situation.state)
        self._change.is_stepwise = is_stepwise
        self._begin(self._apply_and_check())
        session.open_plan = "" if self._has_ended else self._command.name

    def _finish_steps(self) -> None:
        if not self._has_looped:
            for _ in self._turns():
                pass

    def _turns(self) -> Generator[MemberTurn]:
        session = self._session
        self._has_looped = True
        if self._command.plans is None:
            return
        self._begin_steps(is_stepwise=False)
        planned = self._prepared.plan
        started = frozenset(step.host for step in planned.steps if step.action.starts)
        pending = frozenset(turn_host(session.cluster, wave) for wave in planned.waves)
        try:
            while host := self._next_turn():
                pending -= {host}
                turn = MemberTurn(session, host, self._prepared.situation, repaired=started, pending=pending)
                position = self._position.last
                try:
                    yield turn
                    self.apply_turn(turn)
                finally:
                    self._position.last = position
                    turn.end()
        finally:
            session.open_plan = ""
            if self._has_steps_left:  # After an exception or a `break`, the run ends as after Ctrl-C.
                self._end()
        session.end_if_failed()
        lock_and_uncordon(session)

    def _next_turn(self) -> str:
        """Apply steps until the next turn begins, and return its host; empty if no step is left."""
        while self._has_steps_left and not (self._stop.turn and self._session.may_continue):
            self._advance()
        return self._stop.turn

    def _run_while(self, is_due: Callable[[], bool]) -> None:
        """Run the command while a condition holds, but not into a member's turn. A failure ends the runbook."""
        self._session.end_if_failed(reading_continues=True)
        while not self._has_ended and not self._stop.turn and is_due():
            self._advance()
            self._session.end_if_failed(reading_continues=True)

    def _end(self) -> None:
        """Skip the remaining steps, release the locks, run the checks, and add the report."""
        while not self._has_ended:
            self._advance(skips_steps=True)

    def _advance(self, *, skips_steps: bool = False) -> None:
        """Run the command up to its next stop."""
        session = self._session
        if applied := self._stop.applied:
            applied.stopped |= skips_steps or not session.may_continue
        stop = None
        try:
            stop = next(self._stops, None) if self._stops else None
        finally:  # An exception ends the command too.
            self._stop = stop or Stop(())
            self._has_ended = stop is None
            self._has_steps_left &= not self._has_ended
        if applied := self._stop.applied:
            session.applied = applied
            session.is_in_plan = True
            session.locks = None if session.run.dry_run else self._change.locks
            session.recording = self._change.recording
            session.is_stopped |= applied.stopped and not session.has_failed

    def _read_and_check(self, readings: Generator[Stop, None, Any]) -> Generator[Stop]:
        situation = yield from readings
        report = yield from check_and_report(self._command, ClusterProgress(situation))
        add_report(self._session, self._command, report)

    def _apply_and_check(self) -> Generator[Stop]:
        session = self._session
        session.end_steps()
        try:
            progress = yield from self._change.carry_out(self._prepared)
        finally:
            self._has_steps_left = False
            session.is_in_plan = False
            session.locks = None
            session.recording = None
        session.applied = Applied()  # The command's own report has the steps so far.
        session.is_stopped |= progress.applied.stopped and not progress.applied.failed and not session.has_failed
        # A refusal or an exception in the runbook stops the plan too. The final report says if a stop was requested.
        progress = replace(progress, notes=tuple(note for note in progress.notes if note != STOPPED_NOTE))
        position = len(session.parts)
        if progress.situation is not self._prepared.situation:
            self._changes_seen = session.changes
        if progress.applied.has_ended or progress.plan.refusals or progress.harm:
            report = cluster_report(self._command, progress)  # The runbook must learn of it before its next task.
        else:
            yield Stop(())
            if session.changes != self._changes_seen and self._command.checks and not session.run.dry_run:
                situation = read_again(self._command, progress.situation, progress.situation.observation.facts)
                progress = replace(progress, situation=situation)
            report = yield from check_and_report(self._command, progress)
        add_report(session, self._command, report, position)

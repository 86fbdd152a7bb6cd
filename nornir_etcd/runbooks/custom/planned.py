"""Implements `Plan` for a command with steps: carries them out as far as the user's runbook has asked.

The command's work is a generator that stops before each wave. `order` decides from the runbook's names whether that
wave runs. What the runbook has not asked for when the plan ends is skipped, and reported as left undone. The steps that
do run have the order and the safety checks of the plan, whatever the runbook names.
"""

from collections.abc import Callable, Generator, Sequence
from dataclasses import replace
from functools import partial
from itertools import takewhile

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import step_report
from nornir_etcd.apply.stops import Stop, run_to_end
from nornir_etcd.apply.turns import turn_host
from nornir_etcd.engine.changes import ChangeRunner
from nornir_etcd.engine.interruption import STOPPED_NOTE
from nornir_etcd.engine.outcome import check_and_report, cluster_report
from nornir_etcd.engine.reading import read_again
from nornir_etcd.engine.situation import ClusterProgress
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.plan.members.planner import hosts_to_join
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.step import Waves
from nornir_etcd.report.changes import changes_in
from nornir_etcd.report.model import TASK, StepReport, StepStatus
from nornir_etcd.report.reviewed_plan import unreviewed_refusals
from nornir_etcd.runbooks.custom.commands import BoundCommand, add_report
from nornir_etcd.runbooks.custom.order import LOOP, WORK, Move, Position, Wave
from nornir_etcd.runbooks.custom.session import RunbookEnded, RunbookSession, Undone, planned_step
from nornir_etcd.runbooks.custom.stepwise import StepwiseCommand, Stops
from nornir_etcd.runbooks.custom.undone import describe_steps
from nornir_etcd.runbooks.custom.unpassed import UnpassedTurns

# A run that restarts no member does without these.
lazy from nornir_etcd.runbooks.custom.hosts import hold_turn_locks, lock_and_uncordon
lazy from nornir_etcd.runbooks.custom.nodes import find_cordons
lazy from nornir_etcd.runbooks.custom.turns import MemberTurn


class PlannedChange(StepwiseCommand):
    """A command that a runbook applies task by task, or member by member. A refusal ends the runbook."""

    def __init__(self, session: RunbookSession, bound: BoundCommand, planner: Planner) -> None:
        super().__init__(session, bound)
        self._change = ChangeRunner(bound.command, planner)
        self._prepared = self._change.prepare(self._nr, bound.cluster, bound.run)
        self._has_steps_left = True
        self._has_looped = False
        self._is_whole = False  # Whether the runbook has asked for all steps.
        self._is_leaving = False  # Whether the remaining steps are being skipped, because it has not.
        self._left: Waves = ()  # These are the waves from the first one that was left undone.
        self._changes_seen = session.changes
        planned = self._prepared.plan
        session.take_up(bound.command.name, bound.run.scope)
        if planned.refusals:
            session.add_part(cluster_report(bound.command, run_to_end(self._change.carry_out(self._prepared))))
            raise RunbookEnded
        self._unpassed = UnpassedTurns.read(session, bound.command.name, self._prepared.situation.state)
        session.endings.append(self._report_unlisted_join)
        if planned.steps and not session.reads_only:  # Until the plan begins, all of it is undone.
            session.undone.append(undone_plan(bound, planned.waves))

    @property
    def steps(self) -> list[StepReport]:
        """The turns to repeat, and the steps of the plan that was made before locking."""
        reason = "its turn: the runbook's tasks have not passed in an earlier run"
        repeated = [planned_step(host, TASK, "turn", reason, set()) for host in self._hosts_to_repeat()]
        return [*repeated, *map(step_report, self._prepared.plan.steps)]

    @property
    def holds_locks(self) -> bool:
        """Whether the plan has begun, and has steps left."""
        return self._stops is not None and self._has_steps_left

    def apply(self, task: object) -> None:
        """Carry out the steps of a task, or run the checks; with None, do all that is left."""
        session = self._session
        order = self._position.order
        session.refuse_after_end("plan.apply")
        name = "" if task is None else self._move_to(task)
        if session.turn_of:
            raise InventoryError("plan.apply cannot be used inside a loop of `one_at_a_time`; use member.apply")
        self._unpassed.settle()
        self._is_whole |= not name
        self._is_leaving |= name in order.checks and self._stops is None
        self._begin()
        if name in order.first:
            self._run_waves(partial(self._position.toward_task, name))
        elif name in order.last:
            self._run_waves(self._position.toward_end)
        else:
            if not name:
                self._run_waves(lambda _: "run")
                self._uncordon()
            self.finish()
        session.end_if_failed()

    def turns(self) -> Generator[MemberTurn]:
        """Yield each member's turn before the steps that disturb that member, and run the steps around the turns.

        A turn's own steps only run if the caller calls `apply_turn`.
        """
        session = self._session
        session.refuse_after_end("plan.one_at_a_time")
        if self._has_looped:
            raise InventoryError("a plan can only be applied once; call run.plan again")
        self._move_to(LOOP)
        self._has_looped = True
        self._begin()
        try:
            if hosts := self._hosts_to_repeat():
                with hold_turn_locks(session, self._prepared.situation):
                    for host in hosts:
                        yield from self._turn_of(host)
            while host := self._next_turn():
                yield from self._turn_of(host)
        finally:
            session.open_plan = ""
        self._uncordon()

    def apply_turn(self, turn: MemberTurn, task: object = None) -> None:
        """Carry out the planned steps of the member whose turn it is: up to those of a task, or all that are left."""
        session = self._session
        name = "" if task is None else self._move_to(task, is_in_turn=True)
        is_whole = not name or name == self._position.order.turn[-1]

        def is_due() -> bool:
            waves = takewhile(lambda wave: wave.turn == turn.host, self._waves_ahead())
            return self._stop.turn == turn.host and (is_whole or any(wave.actions & {*WORK[name]} for wave in waves))

        session.end_if_failed()
        if turn.is_skipped:
            return
        if is_due():
            turn.await_health()
            session.before_work()
            turn.node.can_undo &= session.run.dry_run
            if is_whole:  # The run may be killed between the member's restart and the user's next task.
                self._unpassed.mark(turn.host)
            count = len(session.applied.steps)
            while is_due():
                self._run_wave()
            turn.has_begun |= any(step.started_at for step in session.applied.steps[count:])
            turn.allowed = None
        is_as_before = session.applied.has_ended and turn.host not in session.applied.changed
        if is_whole and is_as_before and turn.host not in self._unpassed.earlier:
            self._unpassed.forget(turn.host)
        elif is_whole:
            self._unpassed.open_turn = turn.host
        session.end_if_failed()

    def finish(self) -> None:
        """Skip the remaining steps, release the locks, run the checks, and add the report."""
        # Only the next plan shows whether anything is left, and a member that was started must be awaited.
        while self._has_steps_left and (self._stop.ends_round or self._stop.is_waiting):
            self._advance()
        self._left = self._left or self._stop.waves
        self._is_leaving = True
        while not self._has_ended:
            self._advance()
        self._session.open_plan = ""

    def _begin(self) -> None:
        """Lock the cluster and plan again, unless that is done."""
        if self._stops is not None:
            return
        session = self._session
        command, _, run = self._bound
        session.before_change(command.name)
        session.take_up(command.name, run.scope)
        if not session.is_packaged:
            find_cordons(session, self._prepared.situation.state)
        self._change.is_stepwise = not (session.is_packaged or self._is_whole)
        session.unfinished_plans.append(self)
        self._stops = self._apply_and_check()
        self._advance()
        session.open_plan = "" if self._has_ended else command.name

    def _run_waves(self, decide: Callable[[Sequence[Wave]], Move]) -> None:
        """Run waves while `decide` allows it. A failure ends the runbook."""
        session = self._session
        session.end_if_failed()
        while self._has_steps_left and not self._gives_way():
            stop = self._stop
            if stop.ends_round or stop.is_waiting or (session.applied.skipped and not stop.turn):
                self._advance()  # This starts no step.
            elif (move := decide(self._waves_ahead())) == "run":
                self._run_wave()
            elif move == "wait":
                return
            else:
                self.finish()
                raise RunbookEnded
            session.end_if_failed()

    def _gives_way(self) -> bool:
        """Whether the present call returns at this stop, so that the runbook can run its own tasks here."""
        name = self._position.last
        stop = self._stop
        if self._is_whole:
            return False
        if stop.is_waiting and name == "write_manifest":  # The user's task may be the one that starts the kubelet.
            return self._position.toward_task(name, self._waves_ahead()) != "run"
        if name in self._position.order.first:  # The tasks between the remaining names still run under the locks.
            return stop.ends_round and not stop.plans_again
        return name == LOOP and bool(stop.turn)

    def _run_wave(self) -> None:
        """Run the wave that is due, unless earlier tasks have not passed, or a reviewed plan has left it undone."""
        session = self._session
        stop = self._stop
        if stop.turn:
            self._require_passed(stop.turn)
        review = session.run.reviewed.get(session.cluster.name)
        # Between two turns, the next member has not been offered to the runbook yet.
        if review and not stop.is_waiting and stop.turn == self._waves_ahead()[0].turn and not session.run.dry_run:
            left = changes_in(map(step_report, stop.waves[0])) & review.left
            if refusals := unreviewed_refusals(session.cluster.name, review.changes, left):
                raise session.refuse(*refusals)
        self._advance()

    def _require_passed(self, host: str) -> None:
        if host in self._prepared.situation.state.healthy:
            self._unpassed.require_passed(host)

    def _next_turn(self) -> str:
        """Run the steps before the next turn, and return its host; empty if the loop has no further turn."""
        self._run_waves(self._position.toward_end)
        return self._stop.turn

    def _turn_of(self, host: str) -> Generator[MemberTurn]:
        """Yield a member's turn. The steps that the runbook has not applied by its end are skipped."""
        session = self._session
        self._require_passed(host)
        planned = self._prepared.plan
        started = frozenset(step.host for step in planned.steps if step.action.starts)
        pending = frozenset(wave.turn for wave in self._waves_ahead()) - {host}
        turn = MemberTurn(session, host, self._prepared.situation, repaired=started, pending=pending)
        try:
            yield turn
            self._unpassed.settle()
        finally:
            self._position.last = LOOP
            turn.end()
        session.end_if_failed()
        if self._stop.turn == host:
            self._left = self._left or self._stop.waves
            session.applied.skipped.add(host)
            self._advance()

    def _hosts_to_repeat(self) -> list[str]:
        """Return the selected hosts whose tasks have not passed earlier, and that have no turn in the plan."""
        planned = {wave.turn for wave in _named_waves(self._bound, self._prepared.plan.waves)}
        return sorted((self._unpassed.earlier & self._bound.run.scope) - planned)

    def _uncordon(self) -> None:
        if self._session.selected_cordoned:
            lock_and_uncordon(self._session)

    def _waves_ahead(self) -> list[Wave]:
        return _named_waves(self._bound, self._stop.waves)

    def _report_unlisted_join(self) -> None:
        """Let a dry run report a join that the runbook would leave undone. It is only planned after the restarts."""
        command, cluster, run = self._bound
        is_unnamed = "join_member" in set(self._position.order.last) - self._position.named and not self._is_whole
        has_listed_all = self._stops is not None and not (self._left or self._has_steps_left)
        if not (run.dry_run and is_unnamed and has_listed_all and cluster.managed):
            return
        if hosts := hosts_to_join(self._prepared.situation.state, run.scope):
            work = f"add-learner on {', '.join(sorted(hosts))}"
            self._session.undone.append(Undone(command.name, run.scope, work, _must_call("`plan.apply(join_member)`")))

    def _advance(self, *, leaves_out: bool = False) -> None:
        session = self._session
        if applied := self._stop.applied:
            applied.stopped |= not session.may_continue or (self._is_leaving and bool(self._stop.waves))
        try:
            super()._advance(leaves_out=leaves_out)
        finally:
            self._has_steps_left &= not self._has_ended
        if applied := self._stop.applied:
            session.applied = applied
            session.is_in_plan = True
            session.locks = None if session.run.dry_run else self._change.locks
            session.recording = self._change.recording
            self._note_stop(applied)

    def _note_stop(self, applied: Applied) -> None:
        """End the runbook if the engine has stopped, after a signal or the operator's answer to `pause`."""
        session = self._session
        if applied.stopped and session.may_continue and not (applied.failed or self._is_leaving):
            self._left = self._left or self._prepared.plan.waves
            session.stop_at_request()

    def _carry_out(self) -> Generator[Stop, None, ClusterProgress]:
        """Run the command's rounds. If the runbook only asks for the checks, nothing is even locked."""
        if not self._is_leaving:
            return (yield from self._change.carry_out(self._prepared))
        self._left = self._prepared.plan.waves
        skipped = [step_report(step, status=StepStatus.SKIPPED) for step in self._prepared.plan.steps]
        return replace(self._prepared, applied=Applied(skipped))

    def _apply_and_check(self) -> Stops:
        session = self._session
        command, _, run = self._bound
        session.end_steps()
        try:
            progress = yield from self._carry_out()
        finally:
            self._has_steps_left = False
            session.is_in_plan = False
            session.locks = None
            session.recording = None
        session.applied = Applied()  # The command's own report has the steps so far.
        self._note_stop(progress.applied)
        skipped = [step for step in progress.applied.steps if step.status is StepStatus.SKIPPED and step.action != TASK]
        if skipped and self._left:
            call = self._position.missing_call(_named_waves(self._bound, self._left))
            session.undone.append(Undone(command.name, run.scope, describe_steps(skipped), _must_call(call)))
        # A refusal or an exception in the runbook stops the plan too. The final report says if a stop was requested.
        progress = replace(progress, notes=tuple(note for note in progress.notes if note != STOPPED_NOTE))
        position = len(session.parts)
        if progress.situation is not self._prepared.situation:
            self._changes_seen = session.changes
        if progress.applied.has_ended or progress.plan.refusals or progress.harm:
            report = cluster_report(command, progress)  # The runbook must learn of it before its next task.
        else:
            yield Stop()
            if session.changes != self._changes_seen and command.checks and not session.run.dry_run:
                situation = read_again(command, progress.situation, progress.situation.observation.facts)
                progress = replace(progress, situation=situation)
            report = yield from check_and_report(command, progress)
        add_report(session, command, report, position)


def _named_waves(bound: BoundCommand, waves: Waves) -> list[Wave]:
    return [Wave(frozenset(step.action for step in wave), turn_host(bound.cluster, wave)) for wave in waves]


def _must_call(call: str) -> str:
    return f"the runbook must call {call}"


def undone_plan(bound: BoundCommand, waves: Waves) -> Undone:
    """Describe a plan of which the runbook has carried out nothing."""
    name = bound.command.name
    work = describe_steps([step_report(step) for wave in waves for step in wave])
    return Undone(name, bound.run.scope, work, _must_call(Position(name).missing_call(_named_waves(bound, waves))))

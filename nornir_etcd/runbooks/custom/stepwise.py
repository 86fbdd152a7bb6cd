"""Implements `Plan` for a command that only reads and checks, such as `verify`. `planned` adds steps."""

from collections.abc import Collection, Generator
from typing import TYPE_CHECKING

from nornir_etcd.apply.stops import Stop
from nornir_etcd.engine.one_cluster import nornir_of
from nornir_etcd.engine.outcome import check_and_report
from nornir_etcd.engine.reading import read_for_checks
from nornir_etcd.engine.situation import ClusterProgress
from nornir_etcd.exceptions import argument
from nornir_etcd.report.model import StepReport
from nornir_etcd.runbooks.custom.caller import callers_place
from nornir_etcd.runbooks.custom.commands import BoundCommand, add_report
from nornir_etcd.runbooks.custom.order import LOOP, WORK, Position, name_of
from nornir_etcd.runbooks.custom.session import RunbookSession, Undone

if TYPE_CHECKING:
    from nornir_etcd.runbooks.custom.turns import MemberTurn

Stops = Generator[Stop, bool | None]


class StepwiseCommand:
    """A command whose work is a generator, which only advances when the runbook asks for it."""

    def __init__(self, session: RunbookSession, bound: BoundCommand) -> None:
        command, cluster, run = bound
        self._session = session
        self._bound = bound
        self._position = Position(command.name)
        self._stops: Stops | None = None
        self._stop = Stop()  # This is the stop at which the command waits.
        self._has_ended = False
        # A Nornir object of its own would test each SSH session again. A user's task may have broken one.
        self._nr = session.nr
        if not session.is_packaged or cluster.leaving or command.hosts_in(cluster) != cluster.members:
            self._nr = session.resources.enter_context(nornir_of(command, session.nr, session.inventory, cluster, run))

    def _move_to(self, task: object, *, is_in_turn: bool = False) -> str:
        """Return the name of a task, or end the runbook if it cannot be named here."""
        name = name_of(task)
        if refusal := self._position.move_to(name, is_in_turn=is_in_turn):
            raise self._session.refuse(refusal.under(callers_place()))
        return name

    def _is_ahead(self, work: Collection[object]) -> bool:
        return any(piece in work for piece in self._stop.ahead)

    def _advance(self, *, leaves_out: bool = False) -> None:
        """Run the command up to its next stop. With `leaves_out`, the check that is due does not run."""
        stop = None
        try:
            stop = self._stops.send(leaves_out or None) if self._stops else None
        except StopIteration:
            pass
        finally:  # An exception ends the command too.
            self._stop = stop or Stop()
            self._has_ended = stop is None


class PlannedChecks(StepwiseCommand):
    """A command without steps. Its checks are all its work, so only those run that the runbook names."""

    holds_locks = False

    def __init__(self, session: RunbookSession, bound: BoundCommand) -> None:
        super().__init__(session, bound)
        self._left: list[str] = []
        session.finish_plans()
        session.take_up(bound.command.name, bound.run.scope)
        session.unfinished_plans.append(self)
        self._stops = self._read_and_check()
        self._advance()

    @property
    def steps(self) -> list[StepReport]:
        """No steps."""
        return []

    def apply(self, task: object) -> None:
        """Make the readings up to that of a task, or run its checks; with None, do all that is left."""
        session = self._session
        session.refuse_after_end("plan.apply")
        name = "" if task is None else self._move_to(task)
        is_reading = name in self._position.order.first
        self._position.named.update(() if name else self._position.order.checks)
        while not self._has_ended:
            is_checking = bool(self._stop.ahead) and self._stop.ahead[0] in self._bound.command.checks
            if name and (is_reading or is_checking) and not self._is_ahead(WORK[name]):
                break
            self._advance(leaves_out=self._is_unnamed())
        session.end_if_failed(reading_continues=True)

    def turns(self) -> Generator[MemberTurn]:
        """Yield no turn."""
        self._move_to(LOOP)
        yield from ()

    def finish(self) -> None:
        """Add the report. After a signal or an exception, all checks still run, to show the cluster's state."""
        session = self._session
        while not self._has_ended:
            self._advance(leaves_out=not session.is_cut_off and self._is_unnamed())
        if self._left:
            remedy = f"the runbook must call `plan.apply({self._left[0]})`; to leave checks out, use {argument('skip')}"
            session.undone.append(
                Undone(self._bound.command.name, self._bound.run.scope, ", ".join(self._left), remedy)
            )

    def _is_unnamed(self) -> bool:
        """Whether a check is due that the runbook has not named. It is then recorded, unless the operator skips it."""
        unnamed = (name for name in self._position.order.checks if name not in self._position.named)
        due = [check for check in self._bound.command.checks if check in self._stop.ahead[:1]]
        name = next((name for name in unnamed for check in due if check in WORK[name]), "")
        is_selected = any(self._bound.run.selection.selects(kind.code) for check in due for kind in check.kinds)
        if name and is_selected and name not in self._left:
            self._left.append(name)
        return bool(name)

    def _read_and_check(self) -> Stops:
        command, cluster, run = self._bound
        situation = yield from read_for_checks(command, self._nr, cluster, run)
        report = yield from check_and_report(command, ClusterProgress(situation))
        add_report(self._session, command, report)

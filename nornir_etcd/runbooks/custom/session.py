"""The state of a user's runbook on one cluster: what it has done so far, and whether it may continue."""

from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol
from weakref import WeakSet

from nornir.core import Nornir
from nornir.core.inventory import Hosts, Inventory

from nornir_etcd.apply.applied import Applied
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.model import REBOOT, TASK, ClusterReport, Outcome, StepReport, StepStatus
from nornir_etcd.report.parts import outcome_of_tasks
from nornir_etcd.report.refusal import refusal_fields
from nornir_etcd.runbooks.custom.caller import is_clean_up

if TYPE_CHECKING:  # `verify` runs without them, and starts faster.
    from nornir_etcd.apply.locks.cluster import ClusterLocks
    from nornir_etcd.engine.recording import Recording


class RunbookEnded(BaseException):
    """The exception that ends a user's function. It is not an `Exception`, so `except Exception` lets it pass."""


def planned_step(host: str, action: str, name: str, reason: str, step_ids: set[str]) -> StepReport:
    """Return the report of a step that no planner has made. Its ID is added to `step_ids`, in which it is new."""
    first_id = step_id = f"{host or 'controller'}/{name}"
    number = 1
    while step_id in step_ids:
        number += 1
        step_id = f"{first_id}-{number}"
    step_ids.add(step_id)
    conditions = dict.fromkeys(("precondition", "proof", "undo"), "")
    fields = {"id": step_id, "host": host, "action": action, "reason": reason, "disruptive": False}
    return StepReport.model_validate(fields | conditions | {"task_name": name if action == TASK else ""})


class CalledCommand(NamedTuple):
    """The command whose options a runbook takes, and whose work it is therefore expected to do.

    Attributes:
        in_file: the command that the file names, such as `certs`.
        function: the command that this name stands for in this run, such as `certs_renew`.
        adjust: a function that returns the variant of that command which `nightly` needs; None for no variant.
    """

    in_file: Callable[..., Any]
    function: Callable[..., Any]
    adjust: Callable[[Command], Command] | None = None


class Undone(NamedTuple):
    """Work that was due, and that a runbook has not done.

    Attributes:
        command: the name of the command that has planned it; empty for the turns of the user's own loop.
        hosts: the hosts that were selected for that command.
        work: what is left, such as "upgrade-member on master-2".
        remedy: how to get it done.
    """

    command: str
    hosts: frozenset[str]
    work: str
    remedy: str


class OpenPlan(Protocol):
    """The plan of a command, from `run.plan` until its report is made."""

    @property
    def holds_locks(self) -> bool:
        """Whether the plan has begun, and has steps left."""

    def finish(self) -> None:
        """Leave undone what the runbook has not asked for, and add the command's report."""


@dataclass
class RunbookSession:
    """The mutable state of a user's runbook on one cluster.

    Attributes:
        nr: Nornir with exactly the hosts of the cluster's members.
        whole_inventory: the inventory with all clusters.
        cluster: the cluster as defined in the inventory.
        run: the data that all clusters of the run share.
        shared: the arguments that commands within the runbook inherit.
        reads_only: whether the runbook has promised to change nothing.
        resources: the stack that is closed when the runbook ends.
        function: the name of the user's function.
        is_packaged: whether the runbook is a file of this package, which has no tasks of its own.
        called: the command of the runbook's `options_of`; None if it has none.
        parts: the reports of the finished parts of the runbook, in order. A part is a command or a series of steps.
        applied: the steps since the last finished part.
        locks: the locks that the runbook holds; None if it holds none.
        recording: the record of its changes under these locks.
        first_state: the cluster's state before the first task that may change a host; None until then.
        done: the hosts that have had a turn, or that `is_done` has skipped.
        cordoned: the hosts whose nodes this runbook may have cordoned, each with the report's note if that stays so.
        turn_of: the host whose turn it is; empty outside a loop.
        is_in_plan: whether `applied` belongs to a command's plan, whose own report will list these steps.
        open_plan: the command whose tasks the runbook is naming, until its loop has ended; otherwise empty.
        unfinished_plans: the plans that the runbook has begun, and whose reports are still missing.
        endings: the functions to call when the user's function has ended.
        commands: the names of the commands that the runbook has run or planned.
        undone: the work that the runbook has left undone so far.
        skipped: the reason of each `member.skip`, by host.
        stop_reason: why the runbook or the operator has decided to stop; empty if neither has.
        has_question: whether a dry run has come across a question that the real run asks.
        has_raised: whether the user's function has ended with an exception of its own.
        changes: the number of tasks and commands that have changed something.
        is_stopped: whether a signal, an exception or a decision has ended the runbook early.
        is_stale: whether anything was changed, or listed in a dry run, since the last checks.
    """

    nr: Nornir
    whole_inventory: Inventory
    cluster: Cluster
    run: RunContext
    shared: Mapping[str, Any]
    reads_only: bool
    resources: ExitStack
    function: str = ""
    is_packaged: bool = False
    called: CalledCommand | None = None
    parts: list[ClusterReport] = field(default_factory=list)
    applied: Applied = field(default_factory=Applied)
    locks: "ClusterLocks | None" = None
    recording: "Recording | None" = None
    first_state: ClusterState | None = None
    done: set[str] = field(default_factory=set)
    cordoned: dict[str, str] = field(default_factory=dict)
    turn_of: str = ""
    is_in_plan: bool = False
    open_plan: str = ""
    unfinished_plans: list[OpenPlan] = field(default_factory=list)
    endings: list[Callable[[], None]] = field(default_factory=list)
    commands: set[str] = field(default_factory=set)
    undone: list[Undone] = field(default_factory=list)
    skipped: dict[str, str] = field(default_factory=dict)
    stop_reason: str = ""
    has_question: bool = False
    has_raised: bool = False
    changes: int = 0
    is_stopped: bool = False
    is_stale: bool = False
    _failures_before_clean_up: int | None = None
    _step_ids: set[str] = field(default_factory=set)
    _loops: WeakSet[Generator[Any]] = field(default_factory=WeakSet)

    @property
    def selected(self) -> list[str]:
        """The hosts of the members that may change."""
        return [member.name for member in self.cluster.members if member.name in self.run.scope]

    @property
    def selected_cordoned(self) -> list[str]:
        """The selected hosts whose nodes this runbook may have cordoned."""
        return [host for host in self.selected if host in self.cordoned]

    @property
    def inventory(self) -> Inventory:
        """The whole inventory, in which the cluster's hosts have this run's SSH sessions."""
        whole = self.whole_inventory
        return Inventory(Hosts({**whole.hosts, **self.nr.inventory.hosts}), whole.groups, whole.defaults)

    @property
    def steps(self) -> list[StepReport]:
        """All steps so far."""
        return [*(step for part in self.parts for step in part.plan), *self.applied.steps]

    @property
    def has_failed(self) -> bool:
        """Whether a step has failed, or something was refused."""
        return self.applied.failed or any(part.stopped for part in self.parts)

    @property
    def may_continue(self) -> bool:
        """Whether another step may start: nothing has failed or was refused, and nobody has stopped the run."""
        return not (self.has_failed or self.is_stopped)

    @property
    def is_cut_off(self) -> bool:
        """Whether a signal or an exception has ended the runbook, and not a decision."""
        return self.is_stopped and not self.stop_reason

    @property
    def is_cleaning_up(self) -> bool:
        """Whether the call in progress is clean-up, which neither an earlier failure nor a signal prevents."""
        return self._failures_before_clean_up is not None

    @contextmanager
    def own_work(self) -> Iterator[None]:
        """Surround a call that runs a user's task or only checks. It is clean-up if it comes from a `finally` block."""
        outer = self._failures_before_clean_up
        self._failures_before_clean_up = self._failures() if is_clean_up(RunbookEnded) else None
        try:
            yield
        finally:
            self._failures_before_clean_up = outer

    def lost_lock_reason(self) -> str:
        """Return why the locks may no longer keep other runs out; empty while they do."""
        if self.locks is None:
            return ""
        return self.locks.lost_for_clean_up() if self.is_cleaning_up else self.locks.lost()

    def _failures(self) -> int:
        others = sum(len(part.refusals) + bool(part.error) for part in self.parts)
        return others + sum(step.status is StepStatus.FAILED for step in self.steps)

    def _has_ended(self, *, reading_continues: bool) -> bool:
        may_fail = reading_continues and self.reads_only
        if self._failures_before_clean_up is not None:
            return not may_fail and self._failures() > self._failures_before_clean_up
        return self.is_stopped or (self.has_failed and not may_fail)

    def end_if_failed(self, *, reading_continues: bool = False) -> None:
        """Raise `RunbookEnded` after a failure, a refusal or a stop. Clean-up only ends at its own failure.

        With `reading_continues`, a failure does not end a read-only runbook.
        """
        if self._has_ended(reading_continues=reading_continues):
            raise RunbookEnded

    def refuse_after_end(self, what: str) -> None:
        """Raise `RunbookEnded` if the runbook has ended, and note in the report that its call `what` did nothing."""
        if self._has_ended(reading_continues=True):
            self.add_note(f"{what} was refused, because the runbook had ended; only your own tasks run as clean-up")
            raise RunbookEnded

    def before_work(self, *, reading_continues: bool = False) -> None:
        """Like `end_if_failed`, and also end the runbook after a signal.

        A signal only counts before work that it prevents. So a runbook whose last step was running is complete.
        """
        self.end_if_failed(reading_continues=reading_continues)
        if self.must_stop():
            self.is_stopped = True
            raise RunbookEnded

    def must_stop(self) -> bool:
        """Whether a signal ends the runbook before its next work. Clean-up and unsafe states are not left half done."""
        return not self.is_cleaning_up and not self.applied.must_finish and self.run.interrupted()

    def before_change(self, what: str, *, is_own_task: bool = False) -> None:
        """Raise an error unless the runbook may now begin `what`, an operation that takes the cluster's locks.

        It may not after a failure or a stop, if it is declared `reads_only`, or during a member's turn. Between the
        tasks of a plan, only the user's own tasks may run.
        """
        self.refuse_after_end(what)
        self.before_work()
        if self.reads_only:
            raise InventoryError(f"{what} may change hosts, and the runbook only reads; remove reads_only=True")
        if self.turn_of and not self.is_cleaning_up:
            raise InventoryError(f"{what} cannot be used inside a loop of `one_at_a_time`; move it before or after")
        if is_own_task:
            return
        if self.open_plan:
            raise InventoryError(f"{what} cannot run between the tasks of {self.open_plan}; move it before or after")
        self.finish_plans(needs_locks=True)
        self.end_if_failed()

    def finish_plans(self, *, needs_locks: bool = False) -> None:
        """Finish the earlier plans. One that the runbook can still continue stays, unless its locks are needed."""
        for plan in list(self.unfinished_plans):
            if needs_locks or not self.may_continue or not (plan.holds_locks or self.open_plan):
                self.unfinished_plans.remove(plan)
                plan.finish()

    def take_up(self, command: str, hosts: Collection[str]) -> None:
        """Record that a command runs or plans for these hosts. It finds again what its earlier plans have left."""
        self.commands.add(command)
        self.undone = [work for work in self.undone if work.command != command or not work.hosts <= set(hosts)]

    def stop_at_request(self) -> None:
        """End the runbook after a signal, or else because the operator has declined the question of `pause`."""
        if not self.run.interrupted():
            self.stop("the next member was not confirmed")
        self.is_stopped = True

    def stop(self, reason: str) -> RunbookEnded:
        """Record that the runbook or the operator has decided to stop, and return the exception that ends it."""
        if self.may_continue:
            self.stop_reason = reason
            self.is_stopped = True
        return RunbookEnded()

    def new_step(self, host: str, action: str, name: str, reason: str, *, disruptive: bool = False) -> StepReport:
        """Return the report of a planned step, with an ID that is unique in this session."""
        return planned_step(host, action, name, reason, self._step_ids).model_copy(update={"disruptive": disruptive})

    def add_step(self, step: StepReport) -> None:
        """Add a step that has ended, or that a dry run lists."""
        self.applied.steps.append(step)
        if step.action in {TASK, REBOOT} and (step.changed or step.status is StepStatus.PLANNED):
            self.is_stale = True
            self.changes += 1

    def add_note(self, note: str) -> None:
        """Add a message for the operator to the report."""
        self.applied.notes += (note,)

    def add_part(self, part: ClusterReport) -> None:
        """Add the report of a part, after the steps that came before it."""
        self.end_steps()
        self.parts.append(part)

    def end_steps(self) -> None:
        """Move the steps and notes of `applied` into a finished part, unless they belong to a command's plan."""
        applied = self.applied
        if self.is_in_plan:
            return
        if applied.steps or applied.notes:
            outcome = outcome_of_tasks(applied.steps)
            self.parts.append(self.part(outcome, plan=applied.steps, notes=list(applied.notes)))
        self.applied = Applied()

    def part(self, outcome: Outcome, **fields: Any) -> ClusterReport:
        """Return a partial report for this cluster, with these fields and without members."""
        return ClusterReport(name=self.cluster.name, outcome=outcome, members=[], **fields)

    def refuse(self, *refusals: Refusal) -> RunbookEnded:
        """Record why the runbook does not continue, and return the exception that ends it."""
        self.add_part(self.part(Outcome.REFUSED, **refusal_fields(refusals, self.cluster.name)))
        return RunbookEnded()

    def loop[Member, Turn](self, turns: Generator[Turn], member_of: Callable[[Turn], Member]) -> Iterator[Member]:
        """Return the iterator for a user's `for` loop. After a `break`, Python closes it, which releases the locks."""

        def members() -> Generator[Member]:
            with closing(turns):
                for turn in turns:
                    yield member_of(turn)

        loop = members()
        self._loops.add(loop)
        return loop

    def close_loops(self) -> None:
        """Close the iterators that are still open, because a traceback or a user's variable refers to them."""
        for loop in list(self._loops):
            loop.close()

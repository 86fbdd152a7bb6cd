"""The classes that a user's runbook works with: its run on one cluster, a member, and the plan of a command.

Each method imports its implementation when it is called, so that a script's `--help` loads neither Nornir nor SSH.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.catalogue import commands

if TYPE_CHECKING:
    from nornir.core.inventory import Host
    from nornir.core.task import AggregatedResult, MultiResult

    from nornir_etcd.report.model import ClusterReport, Report, StepReport
    from nornir_etcd.runbooks.custom.planned import PlannedChange
    from nornir_etcd.runbooks.custom.session import RunbookSession
    from nornir_etcd.runbooks.custom.stepwise import PlannedChecks
    from nornir_etcd.runbooks.custom.turns import MemberTurn

NornirTask = Callable[..., object]


def _check_timeout(timeout: object) -> None:
    if not isinstance(timeout, int | float) or not timeout > 0:
        raise InventoryError(f"timeout: expected seconds above 0, found {timeout!r}")


def _as_line(text: object) -> str:
    return " ".join(str(text).split()) or "no reason was given"


class Member:
    """A member's host. In a loop of `one_at_a_time`, it is this member's turn.

    Attributes:
        name: the host's name in the inventory.
    """

    def __init__(self, session: RunbookSession, name: str, turn: MemberTurn | None = None) -> None:
        self.name = name
        self._session = session
        self._turn = turn

    def __repr__(self) -> str:
        return f"<Member {self.name}>"

    @property
    def host(self) -> Host:
        """Nornir's host, with its variables."""
        return self._session.nr.inventory.hosts[self.name]

    def read(
        self, task: NornirTask, *, name: str | None = None, hide_output: bool = False, **arguments: Any
    ) -> MultiResult:
        """Run a task that changes nothing, even in a dry run. If it fails, the runbook ends. See `run`."""
        from nornir_etcd.runbooks.custom.tasks import TaskCall, empty_results, run_task

        call = TaskCall(task, arguments, name, hide_output, reads=True)
        with self._session.own_work():
            if self._turn and self._turn.is_skipped and not (self._turn.is_over or self._session.is_cleaning_up):
                return empty_results(self._session.nr, call, [self.name])[self.name]
            results = run_task(self._session, call, [self.name])
            self._session.end_if_failed()
        return results[self.name]

    def run(
        self,
        task: NornirTask,
        *,
        name: str | None = None,
        hide_output: bool = False,
        in_dry_run: bool = False,
        harmless: bool = False,
        **arguments: Any,
    ) -> MultiResult:
        """Run a task that may change the host or disturb its member. If it fails, the runbook ends.

        Args:
            task: any Nornir task.
            name: the step's name in the report; by default, the task's name, the command of `shell`, or the
                path of `put_file`.
            hide_output: keep the task's result, diff and exception text out of the report and the display. Nornir
                itself logs the exception of a subtask.
            in_dry_run: run the task in a dry run too, because it respects `task.is_dry_run()`. Otherwise, a dry run
                only lists the task, and its result is empty.
            harmless: declare that the task cannot stop or disturb the member. It then runs without the safety checks,
                even as clean-up while another member is down.
            arguments: the task's arguments. `severity_level=logging.INFO` shows a successful `read` without `-v`, as
                `reads_only` does. `logging.DEBUG` hides any task that changes nothing.
        """
        from nornir_etcd.runbooks.custom.tasks import TaskCall

        call = TaskCall(task, arguments, name, hide_output, in_dry_run=in_dry_run)
        with self._session.own_work():
            return self._require_turn("run").run(call, is_harmless=harmless)

    def skip(self, reason: str) -> None:
        """Leave this member as it is, and show the reason in the report. The run then counts as incomplete.

        Follow it with `continue`. Until the turn ends, the member's other methods do nothing, except as clean-up.
        """
        self._require_turn("skip").is_skipped = True
        self._session.skipped[self.name] = _as_line(reason)

    def drain(
        self, *, timeout: float = 600, delete_emptydir_data: bool = False, delete_bare_pods: bool = False
    ) -> None:
        """Cordon the host's Kubernetes node, and evict its Pods. If a Pod stays, the runbook ends.

        The end of the turn uncordons the node when it is Ready, unless it was cordoned before. After a failed task or a
        killed run, the next run of this runbook does. A host that is not a node is not drained. A dry run lists the
        Pods, and the disruption budgets that would block.

        Args:
            timeout: seconds until the Pods must be gone. Until then, it waits for disruption budgets.
            delete_emptydir_data: also evict Pods with an emptyDir volume, whose data is lost.
            delete_bare_pods: also evict Pods without a controller, which nothing replaces.
        """
        from nornir_etcd.plan.drain import DrainOptions

        _check_timeout(timeout)
        self._require_turn("drain").drain(DrainOptions(timeout, delete_emptydir_data, delete_bare_pods))

    def reboot(self, *, timeout: float = 600) -> None:
        """Check again that the machine may stop, reboot it, and wait until its members are healthy.

        It never uses a soft reboot or kexec. A dry run only lists the step.

        Args:
            timeout: seconds until the host must be back.
        """
        self._require_turn("reboot").reboot(timeout)

    def _require_turn(self, method: str) -> MemberTurn:
        self._session.refuse_after_end(f"{self.name}: member.{method}")
        if self._turn is None or self._turn.is_over:
            raise InventoryError(f"{self.name} can only be changed in its turn of `one_at_a_time`")
        return self._turn


class PlannedMember(Member):
    """A member whose turn in the plan of a command has come."""

    def __init__(self, session: RunbookSession, turn: MemberTurn, planned: PlannedChange) -> None:
        super().__init__(session, turn.host, turn)
        self._planned = planned

    def apply(self, task: NornirTask | None = None) -> None:
        """Carry out the plan's steps for this member, with their safety checks, and roll back if they fail.

        If the turn ends without this call, the member stays as it is, and the run counts as incomplete.

        Args:
            task: carry out the steps only up to those of this task, such as `tasks.move_leader`.
        """
        self._planned.apply_turn(self._require_turn("apply"), task)


class Plan:
    """The plan of a command. Nothing is changed until `apply` or `one_at_a_time`."""

    def __init__(self, session: RunbookSession, planned: PlannedChange | PlannedChecks) -> None:
        self._session = session
        self._planned = planned

    @property
    def steps(self) -> list[StepReport]:
        """The planned steps, with their diffs. Some commands plan more steps after these are done."""
        return self._planned.steps

    def apply(self, task: NornirTask | None = None) -> None:
        """Lock the cluster, carry out all steps that are left, and run the command's checks.

        Args:
            task: carry out only the steps of this task, such as `tasks.pull_image`, and the earlier steps that stop,
                start or add no member. If the plan has none, nothing happens. A check ends the plan, and leaves its
                remaining steps undone. Between two calls, you can run your own tasks, `Run.backup` and `Run.verify`.
        """
        self._planned.apply(task)

    def one_at_a_time(self) -> Iterator[PlannedMember]:
        """Yield each member that the plan would restart or pause. That only happens if you call its `apply`.

        The loop also runs the steps around these turns that stop, start or add no member, such as a backup.
        """
        planned: Any = self._planned  # Only a command with steps has turns.
        return self._session.loop(planned.turns(), lambda turn: PlannedMember(self._session, turn, planned))


class Run:
    """A runbook's run on one cluster. Everything it does appears in the report, as steps and findings.

    A refusal, a failed step or an interrupt ends the runbook: the method raises an exception that leaves your function,
    and no further step runs. Only your own tasks in a `finally` block or at the end of a `with` block still do.
    """

    def __init__(self, session: RunbookSession) -> None:
        self._session = session

    def __repr__(self) -> str:
        return f"<Run {self._session.run.name} on {self.cluster}>"

    @property
    def cluster(self) -> str:
        """The cluster's name."""
        return self._session.cluster.name

    @property
    def hosts(self) -> list[str]:
        """The names of the cluster's selected hosts."""
        return self._session.selected

    @property
    def dry_run(self) -> bool:
        """Whether this is a dry run, which changes nothing."""
        return self._session.run.dry_run

    def read(
        self, task: NornirTask, *, name: str | None = None, hide_output: bool = False, **arguments: Any
    ) -> AggregatedResult:
        """Run a task that changes nothing on all selected hosts at once, even in a dry run. See `Member.run`.

        If the task fails on a host, a runbook with `reads_only` continues, so that its checks can show why.
        """
        from nornir_etcd.runbooks.custom.tasks import TaskCall, run_task

        with self._session.own_work():
            results = run_task(self._session, TaskCall(task, arguments, name, hide_output, reads=True), self.hosts)
            self._session.end_if_failed(reading_continues=True)
        return results

    def on_all_hosts(
        self,
        task: NornirTask,
        *,
        name: str | None = None,
        hide_output: bool = False,
        in_dry_run: bool = False,
        **arguments: Any,
    ) -> AggregatedResult:
        """Run a task on all selected hosts at once, under the cluster's locks. See `Member.run`.

        Nothing checks whether a member may stop, so the task must not disturb a member. A dry run only lists it.
        """
        from nornir_etcd.runbooks.custom.hosts import on_all_hosts
        from nornir_etcd.runbooks.custom.tasks import TaskCall

        with self._session.own_work():
            return on_all_hosts(self._session, TaskCall(task, arguments, name, hide_output, in_dry_run=in_dry_run))

    def on_controller[Value](
        self, function: Callable[..., Value], /, *values: Any, name: str | None = None, **arguments: Any
    ) -> Value | None:
        """Call a function on the controller, such as one that silences an alert. A dry run only lists it.

        If the function raises an exception, the runbook ends. The report shows neither its arguments nor its result.

        Args:
            function: any function. It gets no Nornir task.
            values: the function's positional arguments.
            name: the step's name in the report; by default, the function's name.
            arguments: the function's keyword arguments.

        Returns:
            What the function returns; None in a dry run.
        """
        from nornir_etcd.runbooks.custom.tasks import TaskCall, run_on_controller

        with self._session.own_work():
            result: Any = run_on_controller(self._session, TaskCall(partial(function, *values, **arguments), {}, name))
            self._session.end_if_failed()
        return result  # type: ignore[no-any-return]  # the function's own value

    def confirm(self, question: str) -> None:
        """Ask the operator whether to continue, and end the runbook unless the answer is yes.

        `--yes` and `yes=True` answer it in advance. If nobody can answer, the run is refused. A dry run does not ask.
        """
        from nornir_etcd.runbooks.custom.questions import confirm

        confirm(self._session, _as_line(question))

    def stop(self, reason: str) -> NoReturn:
        """End the runbook on this cluster. The report shows the reason and what is left, and counts as incomplete."""
        raise self._session.stop(_as_line(reason))

    def one_at_a_time(self, is_done: Callable[[Member], object] | None = None) -> Iterator[Member]:
        """Yield the selected members under the cluster's locks, the leader last.

        Before each turn, the safety checks ask whether the whole machine may stop, and leadership is moved away from
        it. After each turn, all members on the machine must be healthy again. While a host that is done has no healthy
        member, only members that are down get a turn.

        Args:
            is_done: a function that returns True if a member needs no turn, so that the same command can continue an
                interrupted run. It is called before the first turn, for the selected members and for unselected members
                that are down. It may use `Member.read`. It is not called for a member on which one of your tasks has
                failed in an earlier run: that member gets its turn again, and first.
        """
        from nornir_etcd.runbooks.custom.hosts import turns_of_hosts

        session = self._session
        turns = turns_of_hosts(session, lambda name: bool(is_done and is_done(Member(session, name))))
        return session.loop(turns, lambda turn: Member(session, turn.host, turn))

    def command(self, command: Callable[..., Report], /, **arguments: Any) -> ClusterReport:
        """Run a command, such as `nornir_etcd.maintain`, on this cluster. Findings do not end the runbook.

        Args:
            command: the function of any command but `usage`.
            arguments: the command's arguments. The command also inherits the matching arguments of the runbook's call.
        """
        from nornir_etcd.runbooks.custom.commands import run_whole

        return run_whole(self._session, command, arguments)

    def plan(self, command: Callable[..., Report], /, **arguments: Any) -> Plan:
        """Observe the cluster, and return the plan of a command, such as `nornir_etcd.upgrade`. See `command`.

        `diagnose`, `nightly`, `restore` and `undelete` only run as a whole.
        """
        from nornir_etcd.runbooks.custom.commands import plan_command
        from nornir_etcd.runbooks.custom.stepwise import PlannedChecks

        session = self._session
        bound = plan_command(session, command, arguments)
        if bound.command.plans is None:
            return Plan(session, PlannedChecks(session, bound))
        from nornir_etcd.runbooks.custom.planned import PlannedChange

        return Plan(session, PlannedChange(session, bound, bound.command.plans))

    def backup(self, **arguments: Any) -> ClusterReport:
        """Save a backup, from any healthy member."""
        members = [member.name for member in self._session.cluster.members]
        return self.command(commands()["backup"], **{"hosts": members, **arguments})

    def verify(self, **arguments: Any) -> ClusterReport:
        """Run the checks of `verify`. A dry run skips them once it has listed a change."""
        return self.command(commands()["verify"], **arguments)

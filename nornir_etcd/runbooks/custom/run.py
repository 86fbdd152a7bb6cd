"""What a user's runbook works with: its run on one cluster, a member, and the plan of a command.

These classes only hand each call to a session, so that a script's `--help` loads neither Nornir nor SSH.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.backup import backup
from nornir_etcd.runbooks.verify import verify

if TYPE_CHECKING:
    from nornir.core.inventory import Host
    from nornir.core.task import AggregatedResult, MultiResult

    from nornir_etcd.report.model import ClusterReport, Report, StepReport
    from nornir_etcd.runbooks.custom.commands import PlannedCommand
    from nornir_etcd.runbooks.custom.session import Session
    from nornir_etcd.runbooks.custom.turns import MemberTurn

NornirTask = Callable[..., object]


class Member:
    """A member's host. In a loop of `one_at_a_time`, it is this member's turn.

    Attributes:
        name: of its host in the inventory.
    """

    def __init__(self, session: Session, name: str, turn: MemberTurn | None = None) -> None:
        self.name = name
        self._session = session
        self._turn = turn

    def __repr__(self) -> str:
        return f"<Member {self.name}>"

    @property
    def host(self) -> Host:
        """Nornir's host, with its variables."""
        return self._session.nr.inventory.hosts[self.name]

    def read(self, task: NornirTask, *, name: str = "", hide_output: bool = False, **arguments: Any) -> MultiResult:
        """Run a task that changes nothing, also in a dry run. If it fails, the runbook ends. See `run`."""
        from nornir_etcd.runbooks.custom.tasks import TaskCall, run_task

        call = TaskCall(task, arguments, name, hide_output, reads=True)
        results = run_task(self._session, call, [self.name])
        self._session.end_if_failed()
        return results[self.name]

    def run(
        self, task: NornirTask, *, name: str = "", hide_output: bool = False, in_dry_run: bool = False, **arguments: Any
    ) -> MultiResult:
        """Run a task that may change the host or disturb its member. If it fails, the runbook ends.

        Args:
            task: any Nornir task.
            name: of the step in the report; by default, the task's name, or the command of `shell`.
            hide_output: keep its result, its diff and the text of its exception out of the report and the display.
            in_dry_run: also run it in a dry run, because it heeds `task.is_dry_run()`. Otherwise, it is only listed
                there, and its result is empty.
            arguments: for the task.
        """
        from nornir_etcd.runbooks.custom.tasks import TaskCall

        return self._own_turn().run(TaskCall(task, arguments, name, hide_output, in_dry_run=in_dry_run))

    def reboot(self, *, timeout: float = 600) -> None:
        """Ask the gate again, reboot the host, and wait until it is back and its members are healthy.

        Args:
            timeout: seconds until the host must be back.
        """
        self._own_turn().reboot(timeout)

    def _own_turn(self) -> MemberTurn:
        if self._turn is None or self._turn.is_over:
            raise InventoryError(f"{self.name} can only be changed in its turn of `one_at_a_time`")
        return self._turn


class PlannedMember(Member):
    """A member whose turn in the plan of a command has come."""

    def __init__(self, session: Session, turn: MemberTurn, planned: PlannedCommand) -> None:
        super().__init__(session, turn.host, turn)
        self._planned = planned

    def apply(self) -> None:
        """Carry out the plan's steps for this member: the gate, the change, its proof, and a rollback if it fails.

        If the loop's body does not call it, it is called at the body's end.
        """
        self._planned.apply_turn(self._own_turn())


class Plan:
    """The plan of a command. Nothing is changed until `apply` or `one_at_a_time`."""

    def __init__(self, session: Session, planned: PlannedCommand) -> None:
        self._session = session
        self._planned = planned

    @property
    def steps(self) -> list[StepReport]:
        """The steps, with their diffs. Some commands plan further ones after these."""
        return self._planned.steps

    def apply(self) -> None:
        """Lock the cluster, carry out all steps, and run the command's checks."""
        for _ in self.one_at_a_time():
            pass

    def one_at_a_time(self) -> Iterator[PlannedMember]:
        """Do the same, and yield each member before it is restarted. The other steps run between the turns."""
        turns = self._planned.turns()
        return self._session.loop(turns, lambda turn: PlannedMember(self._session, turn, self._planned))


class Run:
    """A runbook's run on one cluster. All that it does becomes steps and findings of the report.

    A refusal, a failed step or an interrupt ends the runbook: the call does not return, and later ones do nothing.
    """

    def __init__(self, session: Session) -> None:
        self._session = session

    def __repr__(self) -> str:
        return f"<Run {self._session.run.name} on {self.cluster}>"

    @property
    def cluster(self) -> str:
        """The cluster's name."""
        return self._session.cluster.name

    @property
    def hosts(self) -> list[str]:
        """The names of the selected hosts of its members."""
        return self._session.selected

    @property
    def dry_run(self) -> bool:
        """Whether nothing is to be changed."""
        return self._session.run.dry_run

    def read(
        self, task: NornirTask, *, name: str = "", hide_output: bool = False, **arguments: Any
    ) -> AggregatedResult:
        """Run a task that changes nothing on all selected hosts at once, also in a dry run. See `Member.run`.

        If it fails on a host, a runbook that only reads continues, so that its checks can show why.
        """
        from nornir_etcd.runbooks.custom.tasks import TaskCall, run_task

        results = run_task(self._session, TaskCall(task, arguments, name, hide_output, reads=True), self.hosts)
        self._session.end_if_failed(reading_continues=True)
        return results

    def on_all_hosts(
        self, task: NornirTask, *, name: str = "", hide_output: bool = False, in_dry_run: bool = False, **arguments: Any
    ) -> AggregatedResult:
        """Run a task on all selected hosts at once, under the cluster's locks. See `Member.run`.

        The gate is not asked, so the task must not disturb a member.
        """
        from nornir_etcd.runbooks.custom.hosts import on_all_hosts
        from nornir_etcd.runbooks.custom.tasks import TaskCall

        return on_all_hosts(self._session, TaskCall(task, arguments, name, hide_output, in_dry_run=in_dry_run))

    def one_at_a_time(self, is_done: Callable[[Member], object] | None = None) -> Iterator[Member]:
        """Yield the selected members under the cluster's locks, the leader last.

        Before each, the gate must allow its whole machine to stop, and a leader hands over. After each, all members on
        that machine must be healthy again. While a host that is done has no healthy member, only members that are down
        get a turn.

        Args:
            is_done: returns whether a member needs no turn, so that the same command continues a run that has ended
                early. It is called first, for the selected members and for others that are down. It may use
                `Member.read`.
        """
        from nornir_etcd.runbooks.custom.hosts import turns_of_hosts

        session = self._session
        turns = turns_of_hosts(session, lambda name: bool(is_done and is_done(Member(session, name))))
        return session.loop(turns, lambda turn: Member(session, turn.host, turn))

    def command(self, command: Callable[..., Report], /, **arguments: Any) -> ClusterReport:
        """Run a command, such as `nornir_etcd.maintain`, on this cluster. Findings do not end the runbook.

        Args:
            command: its function.
            arguments: its own. It also gets those of the runbook's call that it knows.
        """
        from nornir_etcd.runbooks.custom.commands import run_whole

        return run_whole(self._session, command, arguments)

    def plan(self, command: Callable[..., Report], /, **arguments: Any) -> Plan:
        """Observe the cluster, and return the plan of a command, such as `nornir_etcd.upgrade`. See `command`."""
        from nornir_etcd.runbooks.custom.commands import PlannedCommand

        return Plan(self._session, PlannedCommand(self._session, command, arguments))

    def backup(self, **arguments: Any) -> ClusterReport:
        """Save a backup, from any healthy member."""
        members = [member.name for member in self._session.cluster.members]
        return self.command(backup, **{"hosts": members, **arguments})

    def verify(self, **arguments: Any) -> ClusterReport:
        """Run the checks of `verify`. A dry run leaves that out once it has listed a change."""
        return self.command(verify, **arguments)

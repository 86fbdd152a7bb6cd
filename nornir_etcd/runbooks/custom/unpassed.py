"""Remembers the members on which a user's tasks have not passed, such as a smoke test after an upgrade.

The next plan has no step for such a member, because its upgrade is done. Without a record, the repeated run would never
test it again, and would upgrade the others. So the member's host gets a marker, which the end of a good turn removes.
A run that finds a marker gives that member its turn first, and disturbs no other member until that turn has passed.
"""

from dataclasses import dataclass, field

from nornir_etcd.apply.hosts.turn_marker import marker_path, read_turn_markers, remove_turn_marker, write_turn_marker
from nornir_etcd.exceptions import RemoteError, argument, one_line
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.model import TASK, StepStatus
from nornir_etcd.runbooks.custom.session import RunbookSession, Undone
from nornir_etcd.unknown import Unknown


@dataclass
class UnpassedTurns:
    """The turns of one loop whose tasks have not passed.

    Attributes:
        session: the state of the runbook.
        path: the marker of this loop on each host.
        earlier: the hosts that an earlier run has marked, and whose turns have not passed since.
        marked: all hosts that have the marker.
        open_turn: the host whose member was changed in a turn that has not reached its end; empty if there is none.
    """

    session: RunbookSession
    path: str
    earlier: set[str] = field(default_factory=set)
    marked: set[str] = field(default_factory=set)
    open_turn: str = ""

    @classmethod
    def read(cls, session: RunbookSession, command: str, state: ClusterState) -> UnpassedTurns:
        """Read the markers of the runbook's loop over a command's plan, or of its own loop if `command` is empty."""
        turns = cls(session, marker_path(session.cluster.name, session.function, command))
        if session.is_packaged or session.reads_only:
            return turns
        readable = [member.name for member in state.members if member.host.error is None]
        for host, is_marked in read_turn_markers(session.nr, readable, turns.path).items():
            if isinstance(is_marked, Unknown):
                problem = f"it is unknown whether the runbook's tasks have passed there: {is_marked.reason}"
                raise session.refuse(Refusal("turn.not_passed", host, problem, remedy="run the same command again"))
            if is_marked:
                turns.earlier.add(host)
                turns.marked.add(host)
        for host in sorted(turns.earlier) if session.shared.get("skip_unfinished") else ():
            session.add_note(f"{host}: the tasks that had not passed there are skipped, as requested")
            turns.forget(host)
        session.endings.append(turns.end)
        return turns

    def require_passed(self, host: str) -> None:
        """End the runbook unless a healthy member may be disturbed: the tasks must have passed on all others."""
        waiting = sorted(self.earlier - set(self.session.skipped))
        if waiting and host not in waiting:
            problem = f"not changed, because the runbook's tasks have not passed on {', '.join(waiting)}"
            remedy = f"select only that host with {argument('hosts')} first, or {_skip_remedy()}"
            raise self.session.refuse(Refusal("turn.not_passed", host, problem, remedy=remedy))

    def mark(self, host: str) -> None:
        """Mark a host. A disk that is full must not prevent its repair, so a failure is only a note."""
        session = self.session
        if session.is_packaged or session.run.dry_run or host in self.marked:
            return
        self.marked.add(host)
        try:
            write_turn_marker(session.nr, host, self.path)
        except RemoteError as error:
            session.add_note(f"a later run will not know whether the tasks have passed on {host}: {one_line(error)}")

    def forget(self, host: str) -> None:
        """Remove a host's marker."""
        self.earlier.discard(host)
        if host not in self.marked or self.session.run.dry_run:
            return
        self.marked.remove(host)
        try:
            remove_turn_marker(self.session.nr, host, self.path)
        except RemoteError as error:
            self.session.add_note(f"the next run will repeat the tasks on {host}: {one_line(error)}")

    def settle(self) -> None:
        """Judge the open turn, after the runbook has left it. A `break` or `return` without an error is no failure."""
        session = self.session
        host = self.open_turn
        self.open_turn = ""
        if not host:
            return
        failed = (step for step in session.steps if step.status is StepStatus.FAILED and step.started_at)
        if session.may_continue and host not in session.skipped:
            self.forget(host)
        elif session.has_raised or session.stop_reason or any(step.action == TASK for step in failed):
            self.mark(host)

    def end(self) -> None:
        """Settle the last turn, and report the selected members whose tasks have still not passed."""
        self.settle()
        if hosts := [host for host in self.session.selected if host in self.earlier]:
            work = f"the runbook's tasks on {', '.join(hosts)}, which have not passed in an earlier run"
            self.session.undone.append(Undone("", frozenset(hosts), work, f"let them run, or {_skip_remedy()}"))


def _skip_remedy() -> str:
    return f"pass {argument('skip_unfinished', '=True')} to skip them"

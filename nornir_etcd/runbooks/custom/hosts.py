"""The parts of a user's runbook that change hosts with their own tasks: all at once, or one at a time."""

from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, contextmanager, suppress
from time import monotonic, sleep

from nornir.core.task import AggregatedResult

from nornir_etcd.apply.steps import step_report
from nornir_etcd.engine.changes import LOCK_PAUSE, held, locked
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.reading import read_cluster
from nornir_etcd.engine.situation import Situation
from nornir_etcd.exceptions import LocksRefused
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan import guards
from nornir_etcd.plan.outages import broken_start_refusal
from nornir_etcd.plan.planner import Planner, plan
from nornir_etcd.plan.step import Plan
from nornir_etcd.plan.turns import hand_over, keeps_its_lock, next_host
from nornir_etcd.report.model import TASK, StepStatus
from nornir_etcd.runbooks.custom.session import Ended, Session
from nornir_etcd.runbooks.custom.tasks import TaskCall, run_task
from nornir_etcd.runbooks.custom.turns import MemberTurn, gate_refusal, observed_machine, outages_beside

_GUARDS = Planner(lambda *_: Plan(), refuses=(guards.other_etcd, *guards.UNCLEAR_CLUSTER))
"""It has no steps, and refuses what every command refuses."""


def read_members(session: Session) -> Situation:
    """Observe the cluster, without what only checks need."""
    command = Command(session.run.name, plans=_GUARDS)
    return read_cluster(command, session.nr, session.cluster, session.run, deep=False)


def on_all_hosts(session: Session, call: TaskCall) -> AggregatedResult:
    """Run a task that disturbs no member."""
    session.before_change("on_all_hosts")
    situation = _guarded(session)
    with _locked(session, situation, Locks(respects_hold=False)):
        session.first_state = session.first_state or situation.state
        results = run_task(session, call, session.selected)
    session.end_if_failed()
    return results


def turns_of_hosts(session: Session, is_done: Callable[[str], bool]) -> Generator[MemberTurn, None, None]:
    """Yield the turn of each selected member that is not done, when the gate has allowed it."""
    session.before_change("one_at_a_time")
    situation = _guarded(session)
    pending = [host for host in session.selected if not _is_skipped(session, host, is_done)]
    if not pending:
        return
    locks = Locks(etcd=keeps_its_lock)
    predicted = _predicted_refusals(session, situation, pending, is_done)
    if refusals := dict.fromkeys(filter(None, [held(situation, locks), *predicted])):
        raise session.refuse(*refusals)
    with_turns = frozenset(pending)
    with _locked(session, situation, locks):
        while pending:
            host = next_host(situation.state, pending)
            pending.remove(host)
            turn = MemberTurn(session, host, situation, repaired=with_turns)
            try:
                _begin(turn)
                yield turn
            finally:
                turn.end()
            session.end_if_failed()
            if pending and not session.run.dry_run:
                situation = read_members(session)  # the leader may be another one by now
                _ask_to_continue(session, next_host(situation.state, pending))


def _guarded(session: Session) -> Situation:
    """Observe the cluster. End the runbook if no command would change it."""
    situation = read_members(session)
    if refusals := plan(_GUARDS, situation.desired, situation.observation, situation.content).refusals:
        raise session.refuse(*refusals)
    return situation


def _is_skipped(session: Session, host: str, is_done: Callable[[str], bool]) -> bool:
    if not is_done(host):
        return False
    session.done.add(host)
    step = session.new_step(host, TASK, "turn", "its turn: the runbook says that it is already done")
    session.add_step(step.model_copy(update={"status": StepStatus.SKIPPED}))
    return True


def _predicted_refusals(
    session: Session, situation: Situation, pending: list[str], is_done: Callable[[str], bool]
) -> Iterator[Refusal | None]:
    """Yield why the gate would end the loop on its way. If a member is down, the others depend on its turn."""
    down = [host for host in pending if host not in situation.state.healthy]
    readable = {member.name for member in situation.state.members if member.host.error is None}
    unasked = readable - set(session.selected)
    for host in down or pending:
        with observed_machine(session, host) as machine:
            failing = {outage.host for outage in outages_beside(machine)} | (readable - situation.state.healthy)
            for other in sorted(failing & unasked):
                _ask_about_unselected(session, other, is_done)
            unasked -= failing
            yield gate_refusal(session, machine)
    for host in () if down else sorted((session.done & situation.state.healthy) - set(pending)):
        with observed_machine(session, host) as machine:
            yield broken_start_refusal(machine.question())


def _ask_about_unselected(session: Session, host: str, is_done: Callable[[str], bool]) -> None:
    """Record whether a host is done, so that leaving a broken one out of `--hosts` does not break the next."""
    with suppress(LookupError):  # the function may look it up in results that only have the selected hosts
        if is_done(host):
            session.done.add(host)


def _begin(turn: MemberTurn) -> None:
    session = turn.session
    turn.pass_gate()
    if session.run.dry_run:
        session.applied.steps += map(step_report, hand_over(turn.situation.state, [turn.host]))


def _ask_to_continue(session: Session, host: str) -> None:
    pause = session.run.options.pause
    if pause is not None and not pause(f"{session.cluster.name}: next {host}"):
        session.is_stopped = True
        raise Ended


@contextmanager
def _locked(session: Session, situation: Situation, locks: Locks) -> Iterator[None]:
    """Hold the cluster's locks, unless this is a dry run. End the runbook if they cannot be taken."""
    with ExitStack() as stack:
        end = monotonic() + session.run.options.lock_seconds
        while not session.run.dry_run and session.locks is None:
            try:
                session.locks = stack.enter_context(locked(situation, locks))
                session.applied.notes += session.locks.notes
                situation.announce("locked")
            except LocksRefused as error:  # noqa: PERF203 - it waits for seconds anyway
                if monotonic() >= end or session.run.interrupted():
                    raise session.refuse(*Refusal.all_of("lock.failed", error)) from error
                sleep(LOCK_PAUSE)
        try:
            yield
        finally:
            session.locks = None

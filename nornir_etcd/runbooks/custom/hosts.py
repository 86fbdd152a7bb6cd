"""Implements `Run.on_all_hosts` and `Run.one_at_a_time`, which change hosts with a user's own tasks."""

from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, contextmanager, suppress
from time import monotonic, sleep

from nornir.core.task import AggregatedResult

from nornir_etcd.apply.steps import step_report
from nornir_etcd.engine.absence import read_absence
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.locking import LOCK_RETRY_SECONDS, hold_locks, refusal_for_hold
from nornir_etcd.engine.reading import read_cluster
from nornir_etcd.engine.recording import Recording
from nornir_etcd.engine.situation import Situation
from nornir_etcd.exceptions import LocksRefused
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.unfinished import ALL_WORK, ROLLOUTS
from nornir_etcd.plan import guards
from nornir_etcd.plan.outages import broken_start_refusal
from nornir_etcd.plan.planner import Planner, plan
from nornir_etcd.plan.step import Plan
from nornir_etcd.plan.turns import hand_over_steps, keeps_its_lock, next_host
from nornir_etcd.report.model import TASK, StepStatus
from nornir_etcd.runbooks.custom.nodes import find_cordons
from nornir_etcd.runbooks.custom.session import RunbookEnded, RunbookSession, Undone
from nornir_etcd.runbooks.custom.tasks import TaskCall, run_task
from nornir_etcd.runbooks.custom.turns import (
    MemberTurn,
    await_starting_apiservers,
    gate_refusal,
    observe_machine,
    outages_elsewhere,
    require_locks,
    uncordon_left_nodes,
)
from nornir_etcd.runbooks.custom.unpassed import UnpassedTurns

_GUARDS = Planner(lambda *_: Plan(), independent_of=ROLLOUTS, refuses=(guards.other_etcd, *guards.UNCLEAR_CLUSTER))
"""A planner without steps, which only decides whether a user's tasks may change the cluster's hosts.

It refuses a host whose etcd is not the inventory's member, a cluster without an inventory, differing member lists,
and unfinished work that keeps members stopped. Each built-in command has its own list of guards.
"""
_GUARDS_OF_CLEAN_UP = _GUARDS._replace(independent_of=ALL_WORK, needs_hosts=False)
"""A lost host or unfinished work may be what the failure has left. Neither prevents the clean-up on the other hosts."""
_TURN_LOCKS = Locks(etcd=keeps_its_lock)


def read_members(session: RunbookSession) -> Situation:
    """Observe the cluster, without the facts that only the checks need."""
    command = Command(session.run.name, plans=_GUARDS)
    return read_cluster(command, session.nr, session.cluster, session.run, command.facts_to_plan)


def on_all_hosts(session: RunbookSession, call: TaskCall) -> AggregatedResult:
    """Run a task on all selected hosts at once, under the locks. The task must not disturb a member."""
    session.before_change("on_all_hosts", is_own_task=True)
    if session.is_in_plan or session.locks:  # The cluster has passed the guards, and is locked.
        require_locks(session, session.cluster.name, session.lost_lock_reason())
        results = run_task(session, call, session.selected)
    else:
        situation = _observe_and_guard(session)
        with _hold_locks(session, situation, Locks(respects_hold=False)):
            session.first_state = session.first_state or situation.state
            results = run_task(session, call, session.selected)
    session.end_if_failed()
    return results


def turns_of_hosts(session: RunbookSession, is_done: Callable[[str], bool]) -> Generator[MemberTurn]:
    """Yield the turn of each selected member that is not done, when the gate has allowed it."""
    session.before_change("one_at_a_time")
    situation = _observe_and_guard(session)
    find_cordons(session, situation.state)
    unpassed = UnpassedTurns.read(session, "", situation.state)
    pending = [
        host for host in session.selected if host in unpassed.earlier or not _skip_if_done(session, host, is_done)
    ]
    if not pending:
        lock_and_uncordon(session)
        return
    if absence := read_absence(situation.state):  # The turn would wait for a member that does not exist.
        raise session.refuse(absence.refusal("quorum.none", session.cluster.name))
    predicted = _predicted_refusals(session, situation, pending, is_done)
    if refusals := dict.fromkeys(filter(None, [refusal_for_hold(situation, _TURN_LOCKS), *predicted])):
        raise session.refuse(*refusals)
    try:
        with _hold_locks(session, situation, _TURN_LOCKS):
            yield from _turns(session, situation, pending, unpassed)
            uncordon_left_nodes(session)
    finally:
        if pending:
            work = f"the turn{'s' if len(pending) > 1 else ''} of {', '.join(pending)}"
            session.undone.append(Undone("", frozenset(pending), work, "the runbook has left its loop early"))


def _turns(
    session: RunbookSession, situation: Situation, pending: list[str], unpassed: UnpassedTurns
) -> Generator[MemberTurn]:
    """Yield the turns of the pending hosts, and remove each host from that list when its turn begins."""
    with_turns = frozenset(pending)
    while pending:
        host = next_host(situation.state, pending, unpassed.earlier or session.cordoned)
        if len(pending) < len(with_turns) and not session.run.dry_run:
            _ask_to_continue(session, host)
        if host in situation.state.healthy:
            unpassed.require_passed(host)
        pending.remove(host)
        turn = MemberTurn(session, host, situation, repaired=with_turns, pending=frozenset(pending))
        try:
            _begin_turn(turn)
            yield turn
        finally:
            unpassed.open_turn = host if turn.has_run_task or host in unpassed.earlier else ""
            turn.end()
        unpassed.settle()
        session.end_if_failed()
        if pending and not session.run.dry_run:
            situation = read_members(session)  # The leader may have changed during the turn.


def lock_and_uncordon(session: RunbookSession) -> None:
    """Uncordon the nodes that an earlier run has left cordoned. The locks prove that this earlier run has ended."""
    if not session.selected_cordoned:
        return
    with hold_turn_locks(session, _observe_and_guard(session)):
        uncordon_left_nodes(session)


@contextmanager
def hold_turn_locks(session: RunbookSession, situation: Situation) -> Iterator[None]:
    """Hold the locks that a member's turn needs, unless a plan holds them. A hold of `safe-to-stop` refuses that."""
    if session.locks is None and (refusal := refusal_for_hold(situation, _TURN_LOCKS)):
        raise session.refuse(refusal)
    with _hold_locks(session, situation, _TURN_LOCKS):
        yield


def _observe_and_guard(session: RunbookSession) -> Situation:
    """Observe the cluster and return the situation, or end the runbook if `_GUARDS` refuses the cluster.

    That happens if a selected host cannot be read, a host's etcd is not the inventory's member, the cluster has no
    inventory, its members report different member lists, or unfinished work keeps members stopped. The quorum is not
    checked here: the gate does that before each turn.
    """
    situation = read_members(session)
    planner = _GUARDS_OF_CLEAN_UP if session.is_cleaning_up else _GUARDS
    if refusals := plan(planner, situation.desired, situation.observation, situation.content).refusals:
        raise session.refuse(*refusals)
    return situation


def _skip_if_done(session: RunbookSession, host: str, is_done: Callable[[str], bool]) -> bool:
    if not is_done(host):
        return False
    session.done.add(host)
    step = session.new_step(host, TASK, "turn", "its turn: the runbook says that it is already done")
    session.add_step(step.model_copy(update={"status": StepStatus.SKIPPED}))
    return True


def _predicted_refusals(
    session: RunbookSession, situation: Situation, pending: list[str], is_done: Callable[[str], bool]
) -> Iterator[Refusal | None]:
    """Yield, before the first turn, the refusals that the gate would raise during the loop.

    If pending members are down, only their turns are checked, because later turns depend on whether they come back.
    """
    down = [host for host in pending if host not in situation.state.healthy]
    readable = {member.name for member in situation.state.members if member.host.error is None}
    unasked = readable - set(session.selected)
    began = monotonic()
    for host in down or pending:
        with observe_machine(session, host) as observed:
            machine = await_starting_apiservers(session, observed, began)
            failing = {outage.host for outage in outages_elsewhere(machine)} | (readable - situation.state.healthy)
            for other in sorted(failing & unasked):
                _ask_about_unselected(session, other, is_done)
            unasked -= failing
            yield gate_refusal(session, machine)
    for host in () if down else sorted((session.done & situation.state.healthy) - set(pending)):
        with observe_machine(session, host) as machine:
            yield broken_start_refusal(machine.question())


def _ask_about_unselected(session: RunbookSession, host: str, is_done: Callable[[str], bool]) -> None:
    """Record whether an unselected host is done.

    Otherwise, an operator could omit a host that the runbook has broken from `--hosts`, and break the next host.
    """
    with suppress(LookupError):  # `is_done` may look the host up in results that only cover selected hosts.
        if is_done(host):
            session.done.add(host)


def _begin_turn(turn: MemberTurn) -> None:
    session = turn.session
    turn.pass_gate()
    if session.run.dry_run:
        session.applied.steps += map(step_report, hand_over_steps(turn.situation.state, [turn.host]))


def _ask_to_continue(session: RunbookSession, host: str) -> None:
    pause = session.run.options.pause
    if pause is not None and not pause(f"{session.cluster.name}: next {host}"):
        session.stop_at_request()
        raise RunbookEnded


@contextmanager
def _hold_locks(session: RunbookSession, situation: Situation, locks: Locks) -> Iterator[None]:
    """Hold the cluster's locks, unless this is a dry run. End the runbook if they cannot be taken."""
    held = session.locks
    with ExitStack() as stack:
        deadline = monotonic() + session.run.options.lock_seconds
        while not session.run.dry_run and session.locks is None:
            try:
                session.locks = stack.enter_context(hold_locks(situation, locks))
                session.applied.notes += session.locks.notes
                situation.announce("locked")
                stack.enter_context(_recorded(session, Recording(situation, session.locks)))
            except LocksRefused as error:
                if monotonic() >= deadline or session.run.interrupted():
                    raise session.refuse(*Refusal.all_of("lock.failed", error)) from error
                sleep(LOCK_RETRY_SECONDS)
        try:
            yield
        finally:
            session.locks = held


@contextmanager
def _recorded(session: RunbookSession, recording: Recording) -> Iterator[None]:
    """Record the steps of the block on the hosts. The runbook's report shows whether it has failed."""
    earlier = len(session.steps)
    recording.begin()
    session.recording = recording
    try:
        yield
    finally:
        session.recording = None
        recording.end(session.steps[earlier:], "stopped" if session.is_stopped else "done")

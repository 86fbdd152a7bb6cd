"""Guards one member's turn in a user's runbook: the gate before the user's tasks, and a health check after them.

A user's task may restart etcd, cut the network or reboot the host, and this package cannot tell which. So a turn is
treated as a stop of the whole machine, including the members of other clusters on it.

The invariant is that a task that may disturb a member only runs while the locks are held, and right after the gate has
allowed it. The next turn begins only when the machine's members are healthy again. The one exception is clean-up on a
member that is certainly down: it cannot cost the quorum, and may be what starts that member again.

For example, a runbook calls `member.run(install)` and then `member.reboot()` on the leader's host:

1. `pass_gate` locks the other clusters on the machine, checks a new observation, and moves the leadership away.
2. `run` runs `install`, and sets `is_disturbed`.
3. `reboot` passes the gate again, because another member may have failed during the installation, and reboots.
4. `await_health` waits for the members and the API server, and takes the host's lock again, which the reboot released.
5. `end` uncordons a node that `drain` has cordoned, marks the host as done, and unlocks the other clusters.
"""

import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field

from nornir.core.task import MultiResult

from nornir_etcd.apply.hosts.reboot import reboot_host
from nornir_etcd.apply.locks.cluster import ClusterLocks, cluster_locks
from nornir_etcd.apply.steps import run_host_steps, step_report
from nornir_etcd.apply.task_host import poll_until_ok
from nornir_etcd.apply.trial_start.run import FRESH_SECONDS
from nornir_etcd.engine.changes import SETTLE_SECONDS, apply_context_for
from nornir_etcd.engine.colocated import ColocatedCluster, ObservedMachine, observe_named_machine
from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.exceptions import LocksRefused, StepFailed
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.drain import DrainOptions
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.steps import wave_refusal
from nornir_etcd.plan.outages import Outage, outage_refusal, outages
from nornir_etcd.plan.step import Step
from nornir_etcd.plan.turns import hand_over_steps, keeps_its_lock, machine_refusal, why_not_serving
from nornir_etcd.report.data.step import AWAIT_APISERVER
from nornir_etcd.report.model import REBOOT, TASK, StepStatus
from nornir_etcd.report.refusal import refusal_report
from nornir_etcd.runbooks.custom.nodes import TurnNode
from nornir_etcd.runbooks.custom.session import RunbookSession
from nornir_etcd.runbooks.custom.steps import StepEnd, carry_out
from nornir_etcd.runbooks.custom.tasks import TaskCall, empty_results, new_step, run_task

AGAIN = "run the same command again"
_POLL_SECONDS = 1.0


@contextmanager
def observe_machine(session: RunbookSession, host: str) -> Iterator[ObservedMachine]:
    """Observe all clusters that have a member on a host's machine."""
    clusters = session.run.clusters or clusters_in(session.whole_inventory, session.run.options.overrides)[0]
    with observe_named_machine(session.nr, session.inventory, clusters, host, ssh=True) as machine:
        yield machine


def gate_refusal(session: RunbookSession, machine: ObservedMachine, *, has_begun: bool = False) -> Refusal | None:
    """Return the refusal if a user's task must not disturb the machine now, or else None.

    The gate must allow the whole machine to stop, and `outage_refusal` must accept the outages on other hosts.
    """
    refusal = _machine_refusal(session, machine.question(), has_begun=has_begun)
    return refusal or _outage_refusal(session, outages_elsewhere(machine))


def _machine_refusal(session: RunbookSession, question: Question, *, has_begun: bool) -> Refusal | None:
    return machine_refusal(
        question,
        accept_downtime=session.run.options.accept_downtime,
        accept_unknown=bool(session.shared.get("accept_unknown")),
        has_begun=has_begun,
    )


def outages_elsewhere(machine: ObservedMachine) -> list[Outage]:
    """Return the outages on other hosts of services that still work on this machine."""
    return list(outages([(colocated.state, colocated.hosts) for colocated in machine.tenants]))


def await_starting_apiservers(session: RunbookSession, machine: ObservedMachine, since: float) -> ObservedMachine:
    """Wait for the API servers that are starting on other hosts, and return the machine's latest observation.

    An API server becomes ready later than its member, and neither a command's step nor a killed run waits for that in
    every case. The wait is a step, and ends `etcd_health_timeout` after `since`, which is a value of `time.monotonic`.
    It never fails: the gate decides what an API server that stays down means. Ctrl-C during the wait stops the runbook.
    """
    deadline = since + session.cluster.member(machine.host).settings.etcd_health_timeout

    def starting() -> str:
        return ", ".join(outage.host for outage in outages_elsewhere(machine) if outage.is_starting)

    def wait() -> StepEnd:
        nonlocal machine
        while starting() and time.monotonic() < deadline and not session.must_stop():
            time.sleep(_POLL_SECONDS)
            machine = machine.observed_again()
        if starting():
            return StepEnd(StepStatus.SKIPPED, output=f"the API server on {starting()} is still not ready")
        return StepEnd(changed=False)

    if starting() and time.monotonic() < deadline:
        session.before_work()
        reason = f"wait for the API server on {starting()}, which is starting"
        carry_out(session, session.new_step(machine.host, TASK, AWAIT_APISERVER, reason), wait)
        session.before_work()
    return machine


def _outage_refusal(session: RunbookSession, down: list[Outage]) -> Refusal | None:
    return outage_refusal(down, session.done, accept_unknown=bool(session.shared.get("accept_unknown")))


def uncordon_left_nodes(session: RunbookSession, pending: Collection[str] = ()) -> None:
    """Uncordon the nodes that an earlier run has left cordoned, except those of hosts whose turn is not over."""
    for host in session.selected_cordoned:
        if host in pending:
            continue
        if not session.run.dry_run:
            _await_serving(session, host, [])
        session.before_work()
        require_locks(session, host, session.lost_lock_reason())
        TurnNode(session, host).release(is_back=True)
        session.end_if_failed()


def require_locks(session: RunbookSession, host: str, lost_reason: str) -> None:
    """End the runbook if there is a reason why a lock may be lost."""
    if lost_reason:
        problem = f"not changed: another operator may be changing the cluster: {lost_reason}"
        raise session.refuse(Refusal("lock.lost", host, problem, remedy=AGAIN))


def _await_serving(session: RunbookSession, host: str, before: Sequence[ClusterState]) -> None:
    """Add the step that waits for a host's member, and for all else that has served on its machine in `before`."""
    size = sum(state.database_bytes for state in before)
    seconds = session.cluster.member(host).settings.etcd_start_timeout + seconds_to_read(size)

    def problem() -> str:
        with observe_machine(session, host) as machine:
            return why_not_serving(before, [(colocated.state, colocated.hosts) for colocated in machine.tenants])

    def wait() -> StepEnd:
        if missing := poll_until_ok(problem, seconds, _POLL_SECONDS):
            remedy = "`nornir-etcd verify` shows why"
            raise StepFailed(f"not back in service after {seconds} s", host=host, found=missing, remedy=remedy)
        if session.locks:
            session.locks.take_again(host)  # A reboot releases the host's lock.
        return StepEnd()

    step = step_report(Step(host, Action.AWAIT_MEMBER, "it must be healthy before the runbook continues"))
    step = step.model_copy(update={"id": session.new_step(host, step.action, step.action, "").id})
    carry_out(session, step, wait)


@dataclass
class MemberTurn:
    """The period in which a user's runbook may disturb one member and its machine.

    Attributes:
        session: the state of the runbook on the member's cluster.
        host: the member's host.
        situation: a reading of the cluster from before the turn, for events and built-in steps.
        repaired: the hosts whose members a dry run expects to serve by now, even if they are down.
        pending: the hosts whose turns are still to come.
        has_begun: whether the gate has allowed a task or a planned step in this turn.
        has_run_task: whether a task that may disturb the member has run in this turn.
        is_skipped: whether the runbook has called `skip`, after which only clean-up runs in this turn.
        is_over: whether the turn has ended.
        allowed: the observation on which the gate has allowed the machine to stop; None if the gate must check first.
        allowed_until: the value of `time.monotonic` after which the gate must check again. A task ends it at once.
        is_disturbed: whether a task may have disturbed the member since it was last seen healthy.
        is_rebooted: whether the last task was a reboot.
        neighbours: the locks of the other clusters on the machine.
        node: the host's Kubernetes node.
    """

    session: RunbookSession
    host: str
    situation: Situation
    repaired: frozenset[str] = frozenset()
    pending: frozenset[str] = frozenset()
    has_begun: bool = False
    has_run_task: bool = False
    is_skipped: bool = False
    is_over: bool = False
    allowed: ObservedMachine | None = None
    allowed_until: float = 0
    is_disturbed: bool = False
    is_rebooted: bool = False
    neighbours: list[ClusterLocks] = field(default_factory=list)
    node: TurnNode = field(init=False)
    _resources: ExitStack = field(default_factory=ExitStack)

    def __post_init__(self) -> None:
        self.session.turn_of = self.host
        self.node = TurnNode(self.session, self.host)

    def run(self, call: TaskCall, seconds: float = 0, *, is_harmless: bool = False) -> MultiResult:
        """Run a task on the member's host. Unless it is harmless, pass the gate first, and await the member later.

        `seconds` is the time limit of the task, if it is known.
        """
        session = self.session
        is_clean_up = session.is_cleaning_up
        if self.is_skipped and not is_clean_up:
            return empty_results(session.nr, call, [self.host])[self.host]
        if is_harmless:
            self._require_locks()
        elif not is_clean_up or session.run.dry_run:
            self._require_permission()
        elif refusal := self._clean_up_refusal():
            return self._leave_clean_up(call, refusal)
        if not (is_harmless or session.run.dry_run):
            self.has_run_task = True
            self.is_disturbed = True
            self.allowed_until = 0
            self.node.can_undo &= is_clean_up
            self._announce_restart(seconds)
        results = run_task(session, call._replace(turn_of="" if is_harmless else self.host), [self.host])
        if not is_clean_up:
            self.is_rebooted = call.action == REBOOT
        session.end_if_failed()
        return results[self.host]

    def drain(self, options: DrainOptions) -> None:
        """Drain the host's node. Nodes that an earlier run has left cordoned are uncordoned first, to take its Pods."""
        session = self.session
        if self.is_skipped:
            return
        self._require_permission()
        uncordon_left_nodes(session, self.pending | {self.host})
        self.node.drain(options, must_stop=lambda: session.run.interrupted() or bool(self._lost_lock_reason()))
        self.allowed_until = 0
        session.before_work()
        self._require_locks()

    def reboot(self, timeout: float) -> None:
        """Reboot the host. Earlier tasks may have taken long, or restarted the member, so the gate is asked again."""
        if self.is_skipped:
            return
        self.pass_gate()
        self.run(TaskCall(reboot_host, {"timeout": timeout}, "reboot", action=REBOOT), timeout)
        self.await_health()
        self.session.end_if_failed()

    def pass_gate(self) -> None:
        """Check on a new observation that the machine may stop, and move leadership away from it.

        A refusal ends the runbook. A dry run observes nothing here, and only predicts a refusal.
        """
        session = self.session
        session.before_work()
        if session.run.dry_run:
            self._predict_outages()
            return
        if refusal := self._ask_gate():
            raise session.refuse(refusal)
        session.before_work()

    def _ask_gate(self, *, is_between_tasks: bool = False) -> Refusal | None:
        """Return the gate's refusal on a new observation, or record its permission and move leadership away.

        Between two tasks, only the cluster is judged. The first may have left this machine unable to start etcd, and
        the second may be the one that repairs that.
        """
        session = self.session
        if is_between_tasks and self.allowed and not keeps_its_lock(self.allowed.tenants[0].state):
            return None  # The turn has begun although the cluster does not serve without this member.

        def judge(machine: ObservedMachine) -> Refusal | None:
            if is_between_tasks:
                return _machine_refusal(session, machine.question(judges_start=False), has_begun=True)
            return gate_refusal(session, machine, has_begun=self.is_disturbed)

        machine = await_starting_apiservers(session, self._lock_and_observe(), time.monotonic())
        refusal = judge(machine)
        # A member that has just returned may still be connecting.
        if refusal and (session.is_cleaning_up or not session.run.interrupted()):
            time.sleep(SETTLE_SECONDS)
            machine = machine.observed_again()
            refusal = judge(machine)
        if refusal:
            return refusal
        self._require_locks()
        for colocated in machine.tenants:
            self._hand_over(colocated)
        session.first_state = session.first_state or machine.tenants[0].state
        self.allowed = self.allowed or machine
        self.allowed_until = time.monotonic() + FRESH_SECONDS
        self.has_begun = True
        return None

    def await_health(self) -> None:
        """Wait until the machine's members and its API server serve again, if a task may have disturbed them."""
        before = self.allowed
        if not self.is_disturbed or before is None:
            return
        self.is_disturbed = False
        self.allowed = None
        _await_serving(self.session, self.host, [colocated.state for colocated in before.tenants])

    def end(self) -> None:
        """Wait until the machine's members are healthy, unless the runbook has failed, and end the turn.

        After Ctrl-C, the work on the host may be half done. So its node is only uncordoned if a reboot came last.
        """
        try:
            if not self.session.has_failed:
                self.await_health()
            is_half_done = self.session.is_stopped and not self.is_rebooted
            if not self._lost_lock_reason():  # Otherwise, another run may rely on the cordon by now.
                self.node.release(is_back=not (self.session.has_failed or is_half_done))
        finally:
            self.is_over = True
            self.session.done.update(() if self.is_skipped else [self.host])
            self.session.turn_of = ""
            self._resources.close()

    def _announce_restart(self, seconds: float) -> None:
        """Tell verifications that the machine's members may be down during a task, in each cluster that is locked."""
        tenants = self.allowed.tenants if self.allowed else ()
        locked = [*tenants[:1], *(colocated for colocated in tenants[1:] if colocated.state.phase == "live")]
        for colocated, locks in zip(locked, [self.session.locks, *self.neighbours], strict=False):
            if locks:
                locks.announce_restart(colocated.state, colocated.hosts, seconds)

    def _require_permission(self) -> None:
        self.session.before_work()
        if self.session.run.dry_run:
            self._predict_outages()
        elif time.monotonic() > self.allowed_until or self.allowed is None:
            if refusal := self._ask_gate(is_between_tasks=self.is_disturbed):
                raise self.session.refuse(refusal)
            self.session.before_work()
        self._require_locks()

    def _clean_up_refusal(self) -> Refusal | None:
        """Return why clean-up that may disturb the member must not run; None if it may."""
        with observe_machine(self.session, self.host) as machine:
            is_down = machine.tenants[0].state.member(self.host).is_surely_down
        refusal = None if is_down else self._ask_gate(is_between_tasks=self.is_disturbed)
        self._require_locks()
        return refusal

    def _leave_clean_up(self, call: TaskCall, refusal: Refusal) -> MultiResult:
        """List refused clean-up as a failed step. The rest of its block still runs, and nothing after that."""
        session = self.session
        step = new_step(session, call, self.host)
        error = f'{self.host}: the clean-up "{step.title.removeprefix(f"{TASK} ")}" is left for you to do: '
        error += str(refusal).removeprefix(f"{self.host}: ")
        fields = {"status": StepStatus.FAILED, "error": error, "refusal": refusal_report(refusal, self.host)}
        session.add_step(step.model_copy(update=fields))
        results = empty_results(session.nr, call, [self.host])[self.host]
        results[0].failed = True
        return results

    def _predict_outages(self) -> None:
        """End a dry run at this turn if a member that stays down would end the real run here."""
        down = outages([(self.situation.state, [self.host])])
        if refusal := _outage_refusal(self.session, [outage for outage in down if outage.host not in self.repaired]):
            raise self.session.refuse(refusal)

    def _lock_and_observe(self) -> ObservedMachine:
        """Lock the machine's other clusters that have a quorum, and return an observation made under these locks."""
        machine = self._resources.enter_context(observe_machine(self.session, self.host))
        other_clusters = [colocated for colocated in machine.tenants[1:] if colocated.state.phase == "live"]
        if self.neighbours or not other_clusters:
            return machine
        try:
            for colocated in other_clusters:
                locks = cluster_locks(
                    colocated.nr, colocated.state.cluster, runbook=self.session.run.name, etcd=True, hosts=()
                )
                self.neighbours.append(self._resources.enter_context(locks))
        except LocksRefused as error:
            raise self.session.refuse(*Refusal.all_of("lock.failed", error)) from error
        return machine.observed_again()

    def _hand_over(self, colocated: ColocatedCluster) -> None:
        """Move the leadership of a cluster away from the machine, if its leader runs there and nothing has failed."""
        wave = hand_over_steps(colocated.state, colocated.hosts)
        if not wave or not self.session.may_continue:
            return
        if refusal := wave_refusal(wave, colocated.state):
            raise self.session.refuse(refusal)
        context = apply_context_for(self.situation, self._lost_lock_reason)
        context = context._replace(nr=colocated.nr, desired=context.desired._replace(cluster=colocated.state.cluster))
        run_host_steps(context, wave, colocated.state.observation, self.session.applied)

    def _lost_lock_reason(self) -> str:
        if self.session.is_cleaning_up:
            return self.session.lost_lock_reason()
        # An earlier task may have stopped a member that its quorum needs, and the next task may be the one to start it.
        lost = ClusterLocks.lost_for_repair if self.is_disturbed else ClusterLocks.lost
        all_locks = [self.session.locks, *self.neighbours]
        return "; ".join(reason for locks in all_locks if locks and (reason := lost(locks)))

    def _require_locks(self) -> None:
        require_locks(self.session, self.host, self._lost_lock_reason())

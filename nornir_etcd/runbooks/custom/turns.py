"""The turn of one member in a user's runbook: the gate before it, the user's tasks, and health after it."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import datetime, timezone

from nornir.core.task import MultiResult

from nornir_etcd.apply.hosts.reboot import reboot_host
from nornir_etcd.apply.locks.cluster import ClusterLocks, cluster_locks
from nornir_etcd.apply.steps import on_hosts, step_report
from nornir_etcd.apply.task_host import remaining_problem
from nornir_etcd.engine.changes import SETTLES, step_context
from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.engine.situation import Situation
from nornir_etcd.engine.tenants import ObservedMachine, Tenant, machine_named
from nornir_etcd.exceptions import LocksRefused, NornirEtcdError
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.gate.steps import wave_refusal
from nornir_etcd.plan.outages import Outage, outage_refusal, outages
from nornir_etcd.plan.step import Step
from nornir_etcd.plan.turns import hand_over, machine_refusal, not_back
from nornir_etcd.report.model import REBOOT, StepStatus
from nornir_etcd.runbooks.custom.session import Session
from nornir_etcd.runbooks.custom.tasks import TaskCall, run_task

AGAIN = "run the same command again"
_POLL_SECONDS = 1.0


@contextmanager
def observed_machine(session: Session, host: str) -> Iterator[ObservedMachine]:
    """Observe all clusters that have a member on a host's machine."""
    clusters = session.run.clusters or clusters_in(session.whole_inventory, session.run.options.overrides)[0]
    with machine_named(session.nr, session.inventory, clusters, host, ssh=True) as machine:
        yield machine


def gate_refusal(session: Session, machine: ObservedMachine, *, has_begun: bool = False) -> Refusal | None:
    """Return why a machine must not have its turn; None if it may."""
    refusal = machine_refusal(
        machine.question(),
        accept_downtime=session.run.options.accept_downtime,
        accept_unknown=bool(session.shared.get("accept_unknown")),
        has_begun=has_begun,
    )
    return refusal or _outage_refusal(session, outages_beside(machine))


def outages_beside(machine: ObservedMachine) -> list[Outage]:
    """Return what serves on a machine, and is down on others."""
    return list(outages([(tenant.state, tenant.hosts) for tenant in machine.tenants]))


def _outage_refusal(session: Session, down: list[Outage]) -> Refusal | None:
    return outage_refusal(down, session.done, accept_unknown=bool(session.shared.get("accept_unknown")))


@dataclass
class MemberTurn:
    """A member's turn.

    Attributes:
        session: the runbook on its cluster.
        host: the member's host.
        situation: an earlier one of the cluster, for the steps of this package.
        repaired: the hosts whose members a dry run expects to serve by now, even if they are down.
        is_over: whether the turn has ended.
        allowed: the machine as the gate has allowed it to stop; None if the gate has to be asked.
        is_disturbed: whether a task may have disturbed the member since it was last seen healthy.
        neighbours: the locks of the other clusters on the machine.
    """

    session: Session
    host: str
    situation: Situation
    repaired: frozenset[str] = frozenset()
    is_over: bool = False
    allowed: ObservedMachine | None = None
    is_disturbed: bool = False
    neighbours: list[ClusterLocks] = field(default_factory=list)
    _resources: ExitStack = field(default_factory=ExitStack)

    def __post_init__(self) -> None:
        self.session.turn_of = self.host

    def run(self, call: TaskCall) -> MultiResult:
        """Run a task that may disturb the member."""
        self.session.end_if_failed()
        if self.allowed is None:
            self.pass_gate()
        self._require_locks()
        self.is_disturbed = not self.session.run.dry_run
        results = run_task(self.session, call, [self.host])
        self.session.end_if_failed()
        return results[self.host]

    def reboot(self, timeout: float) -> None:
        """Reboot the host. Earlier tasks may have taken long, or restarted the member, so the gate is asked again."""
        self.session.end_if_failed()
        self.pass_gate()
        self.run(TaskCall(reboot_host, {"timeout": timeout}, "reboot", action=REBOOT))
        self.await_health()
        self.session.end_if_failed()

    def pass_gate(self) -> None:
        """Ask the gate on a new observation, and take the leadership away. A dry run only asks in advance."""
        session = self.session
        if session.run.dry_run:
            self._foresee_outages()
            return
        machine = self._observed()
        refusal = gate_refusal(session, machine, has_begun=self.is_disturbed)
        if refusal and not session.run.interrupted():  # a member that has just returned may still be connecting
            time.sleep(SETTLES)
            machine = machine.observed_again()
            refusal = gate_refusal(session, machine, has_begun=self.is_disturbed)
        if refusal:
            raise self.session.refuse(refusal)
        self._require_locks()
        for tenant in machine.tenants:
            self._hand_over(tenant)
        session.first_state = session.first_state or machine.tenants[0].state
        self.allowed = self.allowed or machine
        session.end_if_failed()

    def await_health(self) -> None:
        """Wait until the machine's members and its API server serve again, if a task may have disturbed them."""
        before = self.allowed
        if not self.is_disturbed or before is None:
            return
        self.is_disturbed = False
        self.allowed = None
        session = self.session
        seconds = session.cluster.member(self.host).settings.etcd_start_timeout
        step = step_report(Step(self.host, Action.AWAIT_MEMBER, "it must be healthy before the runbook continues"))
        step = step.model_copy(update={"id": session.new_step(self.host, step.action, step.action, "").id})
        self.situation.announce("step-started", host=self.host, step=step.id)
        started_at = datetime.now(tz=timezone.utc)
        start = time.monotonic()

        def problem() -> str:
            with observed_machine(session, self.host) as machine:
                earlier = [tenant.state for tenant in before.tenants]
                return not_back(earlier, [(tenant.state, tenant.hosts) for tenant in machine.tenants])

        missing = remaining_problem(problem, seconds, _POLL_SECONDS)
        error = missing and f"{self.host}: not back in service after {seconds} s: {missing}"
        error = f"{error}; `nornir-etcd verify` shows why" if error else self._lock_again()
        status = StepStatus.FAILED if error else StepStatus.DONE
        self.situation.announce("step-finished", host=self.host, step=step.id, status=status.value)
        update = {"status": status, "error": error, "started_at": started_at, "seconds": time.monotonic() - start}
        session.add_step(step.model_copy(update=update))

    def end(self) -> None:
        """End the turn. After a failure nothing follows, so it does not wait."""
        try:
            if not self.session.has_failed:
                self.await_health()
        finally:
            self.is_over = True
            self.session.done.add(self.host)
            self.session.turn_of = ""
            self._resources.close()

    def _foresee_outages(self) -> None:
        """End a dry run at the turn at which a member that stays down would end the real one."""
        down = outages([(self.situation.state, [self.host])])
        if refusal := _outage_refusal(self.session, [outage for outage in down if outage.host not in self.repaired]):
            raise self.session.refuse(refusal)

    def _observed(self) -> ObservedMachine:
        """Observe the machine, with the locks of the other clusters on it."""
        machine = self._resources.enter_context(observed_machine(self.session, self.host))
        others = [tenant for tenant in machine.tenants[1:] if tenant.state.life == "live"]
        if self.neighbours or not others:
            return machine
        try:
            for tenant in others:
                locks = cluster_locks(
                    tenant.nr, tenant.state.cluster, runbook=self.session.run.name, etcd=True, hosts=()
                )
                self.neighbours.append(self._resources.enter_context(locks))
        except LocksRefused as error:
            raise self.session.refuse(*Refusal.all_of("lock.failed", error)) from error
        return machine.observed_again()

    def _hand_over(self, tenant: Tenant) -> None:
        """Move the leadership of a cluster away from the machine."""
        wave = hand_over(tenant.state, tenant.hosts)
        if not wave or self.session.has_failed:
            return
        if refusal := wave_refusal(wave, tenant.state):
            raise self.session.refuse(refusal)
        context = step_context(self.situation, self._lost)
        context = context._replace(nr=tenant.nr, desired=context.desired._replace(cluster=tenant.state.cluster))
        on_hosts(context, wave, tenant.state.observation, self.session.applied)

    def _lost(self) -> str:
        held = [self.session.locks, *self.neighbours]
        return "; ".join(why for locks in held if locks and (why := locks.lost()))

    def _require_locks(self) -> None:
        if lost := self._lost():
            problem = f"not changed: another operator may be changing the cluster: {lost}"
            raise self.session.refuse(Refusal("lock.lost", self.host, problem, remedy=AGAIN))

    def _lock_again(self) -> str:
        """Take the host's lock again, which a reboot has ended. Return why that failed."""
        try:
            if self.session.locks:
                self.session.locks.take_again(self.host)
        except NornirEtcdError as error:
            return str(error)
        return ""

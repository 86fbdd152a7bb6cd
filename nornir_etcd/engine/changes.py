"""Plans the changes of a command on one cluster, and carries them out.

A plan is only right for the observation from which it was made. The operator may take minutes to confirm it, and
another run may change the cluster meanwhile. Also, some steps cannot be planned before others are done: a learner has
no member ID until it has been added.

So a command that takes locks applies only plans that it has made while holding them. The first plan is made without
locks, to refuse early, to ask the operator, and to show a dry run. Under the locks, the run then works in rounds:
observe, plan, apply. It ends when a plan needs no further round, when a step fails, or when a plan would repeat an
earlier one.

For example, the inventory has a new host master-4:

1. `prepare` plans the join of master-4, and finds no reason to refuse.
2. `carry_out` takes the locks, and observes again. If another run has added master-4 by now, nothing is left to do.
3. One round adds the learner, and later rounds start and promote it. If their plan is refused, the learner is removed.
4. The last observation is compared with the first. If a member was healthy and no longer is, the run fails.

The methods are generators that yield between waves, so that a user's runbook can run its tasks there.
"""

import time
from collections.abc import Callable, Generator, Iterable
from dataclasses import dataclass, field, replace

from nornir.core import Nornir

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.deployment.writable import check_files_writable
from nornir_etcd.apply.gate import RESTART_ACTIONS
from nornir_etcd.apply.locks.cluster import ClusterLocks
from nornir_etcd.apply.steps import ApplyContext, step_report
from nornir_etcd.apply.stops import Stop, run_to_end
from nornir_etcd.apply.turns import list_in_turns
from nornir_etcd.apply.waves import JOIN_ACTIONS, apply_in_turns, plan_and_run_rollback
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.consequences import with_consequences
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.instructions import refusal_with_instructions
from nornir_etcd.engine.interruption import STOPPED_NOTE
from nornir_etcd.engine.key_advice import refusal_with_key_advice
from nornir_etcd.engine.lineage import record_start, with_empty_start_consent
from nornir_etcd.engine.locking import LOCK_RETRY_SECONDS, hold_locks, refusal_for_hold
from nornir_etcd.engine.preflight import Preflight, run_preflight
from nornir_etcd.engine.readiness import plan_with_readiness
from nornir_etcd.engine.reading import read_again, read_cluster
from nornir_etcd.engine.recording import Recording
from nornir_etcd.engine.situation import ClusterProgress, Situation
from nornir_etcd.exceptions import LocksRefused, NornirEtcdError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.history import Ending
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.containers import observe_registry
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.access import tls_refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.incidents import find_incidents
from nornir_etcd.plan.outcome import harm, is_repeated, no_progress_reason
from nornir_etcd.plan.planner import Planner, guard_refusals
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.plan.targets import with_targets
from nornir_etcd.plan.upgrade.rollback import manual_rollback_advice
from nornir_etcd.report.changes import changes_in
from nornir_etcd.report.model import Finding, StepStatus
from nornir_etcd.report.reviewed_plan import unreviewed_refusals

SETTLE_SECONDS = 3.0
"""Seconds to wait until the effect of a step is visible, or a leader election is over."""


@dataclass
class ChangeRunner:
    """Drives a command that has a planner through its run on one cluster: first `prepare`, then `carry_out`.

    Attributes:
        command: the description of the command.
        planner: the command's planner.
        locks: the locks that the run has taken.
        recording: the record of its changes under these locks.
        confirmed: the kind and subject of each confirmation that the operator has given, so that none is asked twice.
        is_stepwise: whether the caller may run tasks or stop before any wave, so that no two waves may overlap.
    """

    command: Command
    planner: Planner
    locks: ClusterLocks = field(default_factory=lambda: ClusterLocks({}))
    recording: Recording | None = None
    confirmed: set[tuple[str, str]] = field(default_factory=set)
    is_stepwise: bool = False

    def run(self, nr: Nornir, cluster: Cluster, run: RunContext) -> ClusterProgress:
        """Prepare and carry out the command without pausing between members. Return the input for the report."""
        return run_to_end(self.carry_out(self.prepare(nr, cluster, run)))

    def prepare(self, nr: Nornir, cluster: Cluster, run: RunContext) -> ClusterProgress:
        """Observe, plan, and ask the operator. Nothing is locked or changed.

        Args:
            nr: Nornir with exactly the hosts of the cluster.
            cluster: the cluster as defined in the inventory.
            run: the data that all clusters of the run share.
        """
        command = self.command
        remedy = (command.preflight or Preflight()).without_tls
        if remedy is not None and (refusal := tls_refusal(cluster, command.name, remedy)):
            situation = read_cluster(command, nr, cluster, run, command.facts_to_plan)
            refused = Plan(refusals=(refusal, *situation.blocked), final=True)
            return ClusterProgress(situation, self._with_instructions(refused, situation), is_unsupported=True)
        # If nothing is to be done, the checks judge this observation. A dry run has no checks.
        facts = command.facts_to_plan if run.dry_run else command.facts_to_check(run.selection)
        situation = read_cluster(command, nr, cluster, run, facts)
        planned, findings = self.make_plan(situation)
        # A hold of `safe-to-stop` refuses a dry run too.
        if planned.steps and command.locks and (refusal := refusal_for_hold(situation, command.locks)):
            planned = Plan(refusals=(refusal,))
        inputs = situation.desired.inputs
        for ask in command.asks:
            situation = ask(planned, situation)
        if planned.refusals and situation.desired.inputs != inputs:  # An answer may have removed the cause.
            planned, findings = self.make_plan(situation)
        return ClusterProgress(situation, planned if run.dry_run else self._confirm(run, planned), findings)

    def carry_out(self, prepared: ClusterProgress) -> Generator[Stop, None, ClusterProgress]:
        """Lock, plan again and apply; in a dry run, list the steps. Yield the stops between waves."""
        situation = prepared.situation
        run = situation.run
        if run.dry_run:
            listed = yield from list_in_turns(situation.cluster, prepared.plan)
            return self._conclude(replace(prepared, applied=listed, notes=listed.notes))
        deadline = time.monotonic() + run.options.lock_seconds
        progress = yield from self._attempt(prepared)
        while progress.is_locked_out and time.monotonic() < deadline and not run.interrupted():
            time.sleep(LOCK_RETRY_SECONDS)
            progress = yield from self._attempt(self.prepare(situation.nr, situation.given, run))
        return self._conclude(progress)

    def _conclude(self, progress: ClusterProgress) -> ClusterProgress:
        return self.command.concludes(progress) if self.command.concludes else progress

    def make_plan(self, situation: Situation, *, has_begun: bool = False) -> tuple[Plan, list[Finding]]:
        """Plan for an observed cluster and run the preflight checks. Return the plan and their findings."""
        desired = situation.desired
        observation = situation.observation
        if situation.blocked:
            planned = Plan(refusals=(*guard_refusals(self.planner, desired, situation.state), *situation.blocked))
        else:
            planned = plan_with_readiness(self.planner, situation, has_begun=has_begun)
        pods = {member.name for member in situation.cluster.members if not member.deploy_mode.uses_host_binaries}
        if pulling := pods & {step.host for step in planned.steps if step.action is Action.PULL_IMAGE}:
            observation = observe_registry(situation.nr, situation.cluster, observation, pulling)
        planned, findings = run_preflight(self.command.preflight or Preflight(), desired, observation, planned)
        planned = with_consequences(planned, situation, self.command.name)
        if refusals := check_files_writable(situation.nr, situation.state, planned, desired.definitions):
            planned = Plan(refusals=tuple(refusals), notes=planned.notes)
        planned = self._with_instructions(with_empty_start_consent(planned, situation), situation)
        planned = with_targets(planned, desired)
        steps = () if planned.again and planned.horizon is None else tuple(step.id for step in planned.steps)
        situation.announce("planned", status="refused" if planned.refusals else "", steps=steps)
        return planned, findings

    def _with_instructions(self, planned: Plan, situation: Situation) -> Plan:
        if not planned.refusals:
            return planned
        refusals = (refusal_with_instructions(refusal, self.command, situation) for refusal in planned.refusals)
        return planned._replace(refusals=tuple(refusal_with_key_advice(refusal, situation) for refusal in refusals))

    def _confirm(self, run: RunContext, planned: Plan) -> Plan:
        """Ask for the confirmations that the plan needs. Return the plan, or a refused plan if one is not given."""
        refusals: list[Refusal] = []
        for consent in planned.consents if planned.steps else ():
            if (consent.kind, consent.subject) in self.confirmed:
                continue
            if consent.kind == "restore" and refusals:  # Typing the cluster's name would be in vain.
                continue
            if refusal := run.options.confirmations.refusal(consent):
                refusals.append(refusal)
            else:
                self.confirmed.add((consent.kind, consent.subject))
        return Plan(refusals=tuple(refusals), notes=planned.notes) if refusals else planned

    def _attempt(self, prepared: ClusterProgress) -> Generator[Stop, None, ClusterProgress]:
        situation = prepared.situation
        if not prepared.plan.steps:
            return prepared
        if self.command.locks is None:
            applied = yield from apply_in_turns(self._context(situation), prepared.plan, situation.observation)
            return self._read_incidents(replace(prepared, applied=applied, notes=applied.notes))
        try:
            with hold_locks(situation, self.command.locks) as self.locks:
                situation.announce("locked")
                progress = yield from self._record_rounds(situation)
        except LocksRefused as error:
            return replace(prepared, plan=Plan(refusals=Refusal.all_of("lock.failed", error)), is_locked_out=True)
        progress = replace(progress, notes=(*self.locks.notes, *progress.notes))
        # No step was applied, for example because another run was faster. The checks still need their facts.
        facts = self.command.facts_to_check(situation.run.selection)
        if facts not in progress.situation.observation.facts:
            progress = replace(progress, situation=read_again(self.command, progress.situation, facts))
        return _with_rollback_note(progress)

    def _read_incidents(self, done: ClusterProgress) -> ClusterProgress:
        """Observe the cluster after a run without locks, and add the incidents that happened during the run.

        If the cluster cannot be read, only a note is added, because the work, such as a backup, is already done.
        """
        before = done.situation
        if done.applied.stopped:
            return done
        try:
            after = read_again(self.command, before, self.command.facts_to_check(before.run.selection))
        except NornirEtcdError as error:
            return replace(done, notes=(*done.notes, f"the cluster could not be read after the last step: {error}"))
        return replace(done, situation=after, incidents=find_incidents(before.state, after.state))

    def _context(self, situation: Situation) -> ApplyContext:
        return apply_context_for(situation, self.locks.lost)._replace(
            lost_for_repair=self.locks.lost_for_repair,
            announce_restart=self.locks.announce_restart,
            is_stepwise=self.is_stepwise,
        )

    def _record_rounds(self, before: Situation) -> Generator[Stop, None, ClusterProgress]:
        """Apply the rounds, and record on the hosts how they have ended."""
        recording = self.recording = Recording(before, self.locks)
        applied = Applied()
        outcome: Ending = "failed"
        try:
            progress = yield from self._apply_rounds(before, applied, recording)
            if not (applied.failed or progress.plan.refusals or progress.harm):
                outcome = "stopped" if applied.stopped or applied.skipped else "done"
        finally:
            recording.end(applied.steps, outcome)
        return progress

    def _apply_rounds(
        self, before: Situation, applied: Applied, recording: Recording
    ) -> Generator[Stop, None, ClusterProgress]:
        """Plan and apply until there are no differences, a step fails or the operator stops the run."""
        facts = self.command.facts_to_check(before.run.selection)
        situation = read_again(self.command, before, self.command.facts_to_plan)
        first_state = situation.state
        planned = Plan()
        findings: list[Finding] = []
        last_steps: tuple[Step, ...] = ()
        history: list[tuple[Plan, StoreContent]] = []
        for _ in range(self.planner.rounds):
            last_steps = planned.steps
            situation, planned, findings = self._next_plan(situation, history)
            planned = self._confirm(situation.run, _held_to_review(planned, situation, history))
            if planned.steps:
                history.append((planned, situation.content))
                if any(step.action.changes and step.action.touches != "controller" for step in planned.steps):
                    recording.begin((*applied.steps, *map(step_report, planned.steps)))
                applied.notes += tuple(note for note in record_start(planned, situation) if note not in applied.notes)
                context = self._context(situation)
                waves = apply_in_turns(context, planned, situation.observation, must_finish=applied.must_finish)
                applied.add((yield from waves))
                # This observation also has what the final checks need, which saves another round trip to the hosts.
                situation = read_again(self.command, situation, facts)
            if not planned.again or applied.has_ended or applied.skipped:
                break
        notes = [*applied.notes, *lasting_notes([earlier for earlier, _ in history], planned, applied)]
        joins = [step for step in last_steps if step.host == applied.learner and step.action in JOIN_ACTIONS]
        # The learner that this run has added must not start or become a voter, so it is removed again.
        if planned.refusals and joins:
            if reason := self.locks.lost() or plan_and_run_rollback(self._context(situation), joins[0], applied):
                notes.append(f"{applied.learner}: its learner was not removed: {reason}")
            situation = read_again(self.command, situation, facts)
        if applied.stopped and not applied.failed:
            notes.append(STOPPED_NOTE)
        if applied.steps and not applied.failed:
            situation = reread_if_degraded(self.command, first_state, situation)
        degradation = harm(first_state, situation.state) if applied.steps else ""
        incidents = find_incidents(first_state, situation.state)
        return ClusterProgress(
            situation,
            planned,
            findings,
            applied,
            tuple(notes),
            harm=degradation,
            incidents=incidents,
            first_state=first_state,
        )

    def _next_plan(
        self, situation: Situation, history: list[tuple[Plan, StoreContent]]
    ) -> tuple[Situation, Plan, list[Finding]]:
        """Plan the next round. Refuse a plan that repeats an earlier round, unless a second reading changes it."""
        planned, findings = self.make_plan(situation, has_begun=bool(history))
        if is_repeated(planned, situation.content, history):
            time.sleep(SETTLE_SECONDS)
            situation = read_again(self.command, situation, situation.observation.facts)
            planned, findings = self.make_plan(situation, has_begun=True)
        if is_repeated(planned, situation.content, history):
            planned = Plan(refusals=(no_progress_reason(planned, situation.cluster.name),), notes=planned.notes)
        return situation, planned, findings


def _held_to_review(planned: Plan, situation: Situation, history: Iterable[tuple[Plan, StoreContent]]) -> Plan:
    """Refuse a run's first changes if a reviewed plan lacks them. Later rounds only continue these changes."""
    name = situation.cluster.name
    reviewed = situation.run.reviewed.get(name)
    if reviewed is None or any(changes_in(map(step_report, earlier.steps)) for earlier, _ in history):
        return planned
    refusals = unreviewed_refusals(name, reviewed.changes | reviewed.left, changes_in(map(step_report, planned.steps)))
    return Plan(refusals=refusals) if refusals else planned


def lasting_notes(plans: Iterable[Plan], last: Plan, applied: Applied) -> list[str]:
    """Return the notes that earlier plans attached to completed steps, except notes that the last plan repeats."""
    done = {(step.host, step.action) for step in applied.steps if step.status is StepStatus.DONE}
    notes = [note for planned in plans for step, note in planned.lasting if (step.host, step.action) in done]
    return [note for note in dict.fromkeys(notes) if note not in last.notes]


def apply_context_for(situation: Situation, lost: Callable[[], str]) -> ApplyContext:
    """Return the context in which a plan's steps are applied. `lost` returns why a lock may have been lost."""
    run = situation.run
    return ApplyContext(
        situation.nr,
        situation.desired,
        situation.announce,
        lost,
        run.interrupted,
        pause=run.options.pause,
        ssh=run.options.ssh and situation.cluster.declared,
    )


def reread_if_degraded(command: Command, first_state: ClusterState, situation: Situation) -> Situation:
    """Return the situation, or wait and read a new one if the cluster seems degraded: it may be in an election."""
    if not harm(first_state, situation.state):
        return situation
    time.sleep(SETTLE_SECONDS)
    return read_again(command, situation, situation.observation.facts)


def _with_rollback_note(progress: ClusterProgress) -> ClusterProgress:
    """Add a note on how to roll back the restarted members by hand, if no step failed and that is possible."""
    steps = progress.applied.steps
    restarted = [step.host for step in steps if step.action in RESTART_ACTIONS and step.status is StepStatus.DONE]
    if (
        restarted
        and not progress.applied.failed
        and (rollback := manual_rollback_advice(progress.situation.state, restarted))
    ):
        return replace(progress, notes=(*progress.notes, rollback))
    return progress

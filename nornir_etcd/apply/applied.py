"""The outcome of the steps that were carried out."""

from __future__ import annotations

from dataclasses import dataclass, field

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.model import BackupReport, StepReport, StepStatus


@dataclass
class Applied:
    """The outcome of carrying out a plan: a report of each step, and what the steps have produced."""

    steps: list[StepReport] = field(default_factory=list)
    images: dict[str, frozenset[str]] = field(default_factory=dict)  # digests of the expected image, by host
    stopped: bool = False  # whether the operator stopped the run between two members
    skipped: set[str] = field(default_factory=set)  # the hosts whose turns a runbook has left unfinished
    must_finish: bool = False  # whether a restore or recovery has begun, which no signal stops
    notes: tuple[str, ...] = ()  # messages from the steps for the operator
    backup: BackupReport | None = None  # the backup that a step has saved

    def add(self, later: Applied) -> None:
        """Add the outcome of a later plan in the same run."""
        self.steps += later.steps
        self.notes += later.notes
        self.backup = later.backup or self.backup
        self.stopped = self.stopped or later.stopped
        self.skipped |= later.skipped
        self.must_finish = self.must_finish or later.must_finish

    def add_details(self, reason: str, number: int) -> None:
        """Add details to the error of the step at this index."""
        step = self.steps[number]
        error = f"{step.error}; {reason}" if step.error else reason
        self.steps[number] = step.model_copy(update={"error": error})

    @property
    def failed_index(self) -> int:
        """The index of the last failed step, or else of the last step. Later steps of its wave may have succeeded."""
        indexes = (index for index, step in enumerate(self.steps) if step.status is StepStatus.FAILED)
        return max(indexes, default=len(self.steps) - 1)

    @property
    def failed(self) -> bool:
        """Whether any step has failed."""
        return any(step.status is StepStatus.FAILED for step in self.steps)

    @property
    def has_ended(self) -> bool:
        """Whether no further step may start, because a step has failed or the operator has stopped the run."""
        return self.failed or self.stopped

    def leaves_out(self, turn: str, *, is_forecast: bool) -> bool:
        """Whether a wave must not start. `turn` is the member that it disturbs, if it is part of a turn.

        After a skipped member, only the other members' turns still run. Any other step may assume that all members
        were changed, as the update of kubeadm's configuration does.
        """
        return self.has_ended or (bool(self.skipped) and (is_forecast or not turn or turn in self.skipped))

    @property
    def changed(self) -> frozenset[str]:
        """The hosts that were changed, except those that were rolled back or only received an image."""
        changing = {action for action in Action if action.touches in {"files", "manifest", "data", "running"}}
        changing.add(Action.PROMOTE_MEMBER)  # That may be all that is left of an interrupted join.
        steps = [step for step in self.steps if step.action in changing - {Action.ROLL_BACK_MEMBER}]
        done = {step.host for step in steps if step.status is StepStatus.DONE}
        # A step that the gate refuses has failed too, but has never started.
        failed = {step.host for step in steps if step.status is StepStatus.FAILED and step.started_at is not None}
        return frozenset(done | failed - self._done_on(Action.ROLL_BACK_MEMBER))

    @property
    def learner(self) -> str:
        """The host of a learner that was added and does not vote yet; empty if there is none."""
        return min(self._done_on(Action.ADD_LEARNER) - self._done_on(Action.PROMOTE_MEMBER), default="")

    def _done_on(self, action: Action) -> set[str]:
        """Return the hosts on which an action was carried out."""
        return {step.host for step in self.steps if (step.action, step.status) == (action, StepStatus.DONE)}

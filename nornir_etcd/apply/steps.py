"""Carries out the steps of one wave in parallel, and records a report for each step."""

import time
from collections.abc import Callable, Collection, Generator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, NamedTuple

from nornir.core import Nornir
from nornir.core.exceptions import NornirSubTaskError
from nornir.core.task import MultiResult, Result, Task

from nornir_etcd.apply.actions import CONDITIONS, FIRST_PARTS, FUNCTIONS, StepOutcome, StepWork
from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.deployment.await_member import container_log
from nornir_etcd.apply.stops import run_to_end
from nornir_etcd.etcd_client.route import use_own_files
from nornir_etcd.exceptions import EtcdError, NornirEtcdError, StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Step
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.model import StepReport, StepStatus

PROGRESS_INTERVAL_SECONDS = 1.0
"""Minimum seconds between two announcements of a step's progress."""


class ApplyContext(NamedTuple):
    """The hosts, desired state and callbacks that all steps of a run on one cluster share.

    Attributes:
        nr: Nornir with exactly the hosts of the cluster.
        desired: the expected state of the cluster.
        announce: reports each stage of the run.
        lost: returns why a lock of this run may be lost; empty while all are held.
        interrupted: whether no further step may start.
        pause: asks the operator whether to continue, before each member except the first. If it returns False, the run
            changes nothing more.
        ssh: whether the hosts may be read.
        lost_for_repair: like `lost`, but for a rollback, which may have to do without a quorum; None to ask `lost`.
        announce_restart: tells verifications which hosts' members are about to be down, and for how many more seconds
            than a start may take.
        is_stepwise: whether the caller may wait before any wave, so that no two waves may overlap.
    """

    nr: Nornir
    desired: DesiredState
    announce: Announcer
    lost: Callable[[], str]
    interrupted: Callable[[], bool]
    pause: Callable[[str], bool] | None = None
    ssh: bool = True
    lost_for_repair: Callable[[], str] | None = None
    announce_restart: Callable[[ClusterState, Collection[str], float], None] = lambda *_: None
    is_stepwise: bool = False

    @property
    def cluster(self) -> Cluster:
        """The expected cluster."""
        return self.desired.cluster


@dataclass
class _RunningStep:
    """A step in progress, and its outcome."""

    step: Step
    context: ApplyContext
    status: StepStatus = StepStatus.FAILED
    started_at: datetime | None = None
    seconds: float = 0.0
    announced: float = 0.0  # when progress was last announced
    outcome: StepOutcome = field(default_factory=StepOutcome)

    def work(self, observation: ClusterObservation) -> StepWork:
        """Return the argument for the function in `apply.actions` that carries out this step."""
        context = self.context
        hosts = context.nr.inventory.hosts if context.ssh else {}
        return StepWork(self.step, context.desired, observation, hosts, self.report_progress, self.outcome)

    def run(self, act: Callable[[], Any], *, completes: bool = True) -> Any:
        """Carry out the step, or its first part, between the step's events. Return the result of `act`."""
        announce = self.context.announce
        step = self.step
        if self.started_at is None:
            announce("step-started", host=step.host, step=step.id)
            self.started_at = datetime.now(tz=UTC)
        start = time.monotonic()
        self.status = StepStatus.FAILED
        try:
            result = act()
            self.status = StepStatus.DONE
        finally:
            self.seconds += time.monotonic() - start
            if completes or self.status is StepStatus.FAILED:
                announce("step-finished", host=step.host, step=step.id, status=self.status.value)
        return result

    def report_progress(self, done: int, total: int) -> None:
        """Announce the bytes transferred, at most once a second. Raise StepFailed to abort an interrupted backup."""
        step = self.step
        now = time.monotonic()
        if step.action is Action.SAVE_BACKUP and self.context.interrupted():
            raise StepFailed("the backup was interrupted", host=step.host, remedy="run the same command again")
        if now - self.announced >= PROGRESS_INTERVAL_SECONDS or done == total:
            self.announced = now
            self.context.announce("step-progress", host=step.host, step=step.id, done=done, total=total)

    def report(self, **fields: object) -> StepReport:
        """Return the step's report, with its status, its timing and the given fields."""
        fields["changed"] = self.step.action.changes if self.status is StepStatus.DONE else None
        return step_report(self.step, status=self.status, started_at=self.started_at, seconds=self.seconds, **fields)


def step_report(step: Step, **outcome: object) -> StepReport:
    """Return the report of a step; without `outcome`, the report of a planned step."""
    planned = {name: getattr(step, name) for name in StepReport.model_fields if hasattr(step, name)}
    return StepReport.model_validate(planned | CONDITIONS[step.action] | outcome)


def run_controller_step(context: ApplyContext, step: Step, observation: ClusterObservation, applied: Applied) -> None:
    """Carry out a step on the controller."""
    running = _RunningStep(step, context)
    message = ""
    try:
        running.run(lambda: FUNCTIONS[step.action](running.work(observation)))
    except NornirEtcdError as error:
        message = str(error)
    else:
        # The open etcd connections may still use a client certificate that the step has replaced.
        for host in context.nr.inventory.hosts.values():
            use_own_files(host, context.cluster.member(host.name))
    applied.notes += running.outcome.notes
    applied.steps.append(running.report(error=message))


def run_host_steps(
    context: ApplyContext, wave: Sequence[Step], observation: ClusterObservation, applied: Applied
) -> None:
    """Carry out the steps of a wave on their hosts, in parallel."""
    run_to_end(run_in_parts(context, wave, observation, applied))


def run_in_parts(
    context: ApplyContext, wave: Sequence[Step], observation: ClusterObservation, applied: Applied
) -> Generator[None]:
    """Like `run_host_steps`, but yield once if steps have a first part, when it has succeeded on all their hosts."""
    steps = {executing_host(context, step, observation): _RunningStep(step, context) for step in wave}
    in_parts = {name: running for name, running in steps.items() if running.step.action in FIRST_PARTS}
    first = _run_tasks(context.nr, in_parts, observation, completes=False)
    failed = {name for name, multi in first.items() if multi.failed}
    if in_parts and not failed:
        yield
    unfinished = {name: running for name, running in steps.items() if name not in failed}
    results = first | _run_tasks(context.nr, unfinished, observation, completes=True)
    not_started = sorted(name for name, multi in results.items() if multi.failed and steps[name].step.action.starts)
    logs, denials, remedy = _read_container_logs(context) if not_started else ({}, {}, "")
    errors = {name: error_line(name, multi, denials.get(name)) for name, multi in results.items() if multi.failed}
    if remedy:
        errors[not_started[0]] += f"; {remedy}"
    for name, running in steps.items():
        outcome = running.outcome
        applied.notes += outcome.notes
        applied.backup = outcome.backup or applied.backup
        if outcome.image_digests is not None:
            applied.images[name] = outcome.image_digests
        diff = next((subtask.diff for subtask in (*first.get(name, ()), *results[name]) if subtask.diff), "")
        log = logs.get(name, []) if name in not_started else []
        error = errors.get(name, "")
        applied.steps.append(running.report(error=error, log=log, diff=diff, pause_seconds=outcome.pause_seconds))


def _run_tasks(
    nr: Nornir, steps: Mapping[str, _RunningStep], observation: ClusterObservation, *, completes: bool
) -> dict[str, MultiResult]:
    if not steps:
        return {}
    nr.data.reset_failed_hosts()
    wave_hosts = nr.filter(filter_func=lambda host: host.name in steps)
    # Processors see this name. It is spelled like the public tasks: pull_image, move_leader, upgrade_member.
    name = next(iter(steps.values())).step.action.replace("-", "_")
    arguments: dict[str, Any] = {"steps": steps, "observation": observation, "completes": completes}
    return wave_hosts.run(task=_carry_out, name=name, on_failed=True, **arguments)


def _carry_out(
    task: Task, steps: Mapping[str, _RunningStep], observation: ClusterObservation, *, completes: bool
) -> Result:
    running = steps[task.host.name]
    action = running.step.action
    function = FUNCTIONS[action] if completes else FIRST_PARTS[action]
    work = running.work(observation)
    result = running.run(lambda: task.run(task=function, name=action.value, work=work), completes=completes)[0]
    changed = result.changed and action.touches in {"image", "files", "manifest", "data", "running"}
    return Result(task.host, changed=changed, diff=result.diff, result=result.result)


def executing_host(context: ApplyContext, step: Step, observation: ClusterObservation) -> str:
    """Return the host on which to carry out a step: its own, or a voter's host if the step changes the membership.

    The member that changes is tried last, because it may stop answering.
    """
    if step.action.touches != "membership" and step.host in context.nr.inventory.hosts:
        return step.host
    state = cluster_state(context.cluster, observation)
    voters = [member.name for member in state.serving_hosts if member.entry in state.voters]
    voter = min(voters, key=lambda name: (name == step.host, name != state.leader, name), default=None)
    # If no voter is healthy, any member will do: its error explains why.
    return voter or context.cluster.members[0].name


def error_line(host: str, results: MultiResult, cause: Fault | None = None) -> str:
    """Return why a task failed, in one line: the error of the innermost subtask, which the outer ones only repeat.

    Args:
        host: inventory name.
        results: the task's results: its own first, then those of its subtasks.
        cause: what was found afterwards. With its remedy, it takes the place of the error's general remedy.
    """
    error: BaseException | None = results[0].exception
    while isinstance(error, NornirSubTaskError):
        error = error.result.exception
    if cause and isinstance(error, NornirEtcdError):
        error.remedy = str(cause)
    if isinstance(error, EtcdError) and not error.host:  # The etcd client knows only the address, not the host.
        return f"{host}: {error}"
    if isinstance(error, NornirEtcdError):
        return str(error)
    return f"{host}: internal error: {type(error).__name__}: {' '.join(str(error).split())}; see the log"


def _read_container_logs(context: ApplyContext) -> tuple[dict[str, list[str]], dict[str, Fault | None], str]:
    """Read etcd's log on each host. Return the logs, SELinux's denials, and a remedy if peers reject a certificate.

    If peers reject a member, only their logs show it.
    """
    context.nr.data.reset_failed_hosts()
    results = context.nr.run(task=container_log, cluster=context.cluster, on_failed=True)
    logs = {name: multi[0].result for name, multi in results.items() if not multi.failed}
    denials = {name: getattr(results[name][0], "denial", None) for name in logs}
    unnamed: dict[str, set[str]] = {}
    for name in logs:
        for peer, addresses in getattr(results[name][0], "unnamed", {}).items():
            unnamed.setdefault(peer, set()).update(addresses)
    remedies = [
        f"etcd_extra_sans: [{', '.join(sorted(unnamed[member.name]))}] for {member.name}"
        for member in context.cluster.members
        if member.name in unnamed
    ]
    if not remedies:
        return logs, denials, ""
    return (
        logs,
        denials,
        (
            "its peers see it at an address that is not in its certificate, for example behind NAT: set "
            f"{' and '.join(remedies)}, keep the names that are there, and run the same command again"
        ),
    )

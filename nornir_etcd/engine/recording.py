"""Leaves the record of a run on the hosts. It travels with the signals of the host locks, and needs no answer.

Only the end of a runbook or of `nightly` comes after the locks are free: see `job_record`.
"""

import hashlib
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from nornir.core import Nornir

from nornir_etcd.apply.locks.cluster import ClusterLocks
from nornir_etcd.apply.locks.holder import this_user_and_machine
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.git import commit_of, commit_time
from nornir_etcd.engine.job_record import JobRecord
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.history import Ending, Record
from nornir_etcd.report.changes import hosts_by_action, only_prepares
from nornir_etcd.report.model import ClusterReport, StepReport, StepStatus
from nornir_etcd.workspace import workspace_folder

_MAX_COMMAND_CHARACTERS = 200


@dataclass
class Recording:
    """The record of the changes that a run makes while it holds a cluster's locks.

    Attributes:
        situation: any reading of the cluster in this run.
        locks: the locks that the run holds.
        begun: the first record; None until `begin` is called.
        announced: the label and the host of each step that a record has announced.
    """

    situation: Situation
    locks: ClusterLocks
    begun: Record | None = None
    announced: set[tuple[str, str]] = field(default_factory=set)

    def __post_init__(self) -> None:
        """Ask Git now, because a step may write the shared CAs into the workspace."""
        self._folder = workspace_folder(self.situation.nr.inventory.defaults.data)
        self._commit = commit_of(self._folder)

    def begin(self, planned: Iterable[StepReport] = ()) -> None:
        """Record that changes begin. A later call records the steps that are new, because the run may be killed."""
        new = [step for step in planned if not only_prepares(step) and (step.label, step.host) not in self.announced]
        if self.begun and not new:
            return
        self.announced |= {(step.label, step.host) for step in new}
        self.begun = self.begun or self._first_record()
        self.locks.record(self.begun.later(hosts_by_action(new), "begun").line())

    def _first_record(self) -> Record:
        run = self.situation.run
        user, machine = this_user_and_machine()
        commit, dirty = self._commit
        # Any value but the version may be a secret.
        overrides = (run.options.overrides or {}).items()
        settings = [f"{name}={value if name == 'etcd_version' else '...'}" for name, value in overrides]
        return Record(
            run=run.id,
            at=datetime.now(tz=UTC),
            cluster=self.situation.cluster.name,
            user=user,
            machine=machine,
            command=" --set ".join((run.name, *settings))[:_MAX_COMMAND_CHARACTERS],
            commit=commit,
            commit_time=commit_time(self._folder, commit),
            copy_id=copy_id(self._folder),
            dirty=dirty,
            reviewed=bool(run.reviewed),
            outcome="begun",
        )

    def end(self, steps: Iterable[StepReport], outcome: Ending) -> None:
        """Record what these steps have changed and how the work has ended, if it has begun. A job does that itself."""
        if self.begun is None:
            return
        # A step that has failed may have done a part of its work.
        changed = [step for step in steps if step.changed or (step.status is StepStatus.FAILED and step.started_at)]
        if job := self.situation.run.job:
            job.begun = self.begun
            job.hosts.update(self.locks.hosts)
            job.changed += changed
            job.is_stopped |= outcome == "stopped"
        else:
            self.locks.record(self.begun.later(hosts_by_action(changed), outcome).line())


def copy_id(folder: Path) -> str:
    """Return the value by which a copy of the workspace recognises its own records."""
    _, machine = this_user_and_machine()
    return hashlib.sha256(repr((machine, folder.resolve())).encode()).hexdigest()[:12]


def run_as_job(nr: Nornir, run: RunContext, work: Callable[[RunContext], ClusterReport]) -> ClusterReport:
    """Call `work`, which may take the locks several times, and record its end unless it is part of another job."""
    if run.job:
        return work(run)
    job = JobRecord(run.interrupted)
    report = None
    try:
        report = work(run._replace(job=job, interrupted=job.interrupted))
    finally:
        job.end(nr, report)
    return report

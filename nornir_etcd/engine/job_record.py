"""Ends the record of a job: a runbook or `nightly`, whose parts each take the locks for themselves.

A part cannot know whether it is the last one, or whether the next one is refused. So the parts only record what they
begin, and the job records its end, when it no longer holds a lock.
"""

import shlex
from collections.abc import Callable
from dataclasses import dataclass, field

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.model.history import HISTORY_FILE, Ending, Record
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.report.changes import hosts_by_action
from nornir_etcd.report.model import ClusterReport, StepReport
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.session import usable_session

_DEADLINE_SECONDS = 5.0


@dataclass
class JobRecord:
    """What the parts of a job have done on one cluster so far.

    Attributes:
        asks_interrupted: the `interrupted` of the run's context.
        begun: a record that a part has sent; None if no part has begun a change.
        hosts: the hosts to which such records went.
        changed: the steps that have changed something.
        is_stopped: whether the operator has ended the job early.
    """

    asks_interrupted: Callable[[], bool]
    begun: Record | None = None
    hosts: set[str] = field(default_factory=set)
    changed: list[StepReport] = field(default_factory=list)
    is_stopped: bool = False

    def interrupted(self) -> bool:
        """Return whether a signal prevents further work, and remember it."""
        is_interrupted = self.asks_interrupted()
        self.is_stopped |= is_interrupted
        return is_interrupted

    def end(self, nr: Nornir, report: ClusterReport | None) -> None:
        """Record the end on the hosts that still answer. Without a report, an error has ended the job."""
        if self.begun is None:
            return
        outcome: Ending = "failed"
        if report and not report.is_aborted:
            outcome = "stopped" if self.is_stopped or report.stopped else "done"
        record = self.begun.later(hosts_by_action(self.changed), outcome)
        run_on_hosts(nr, _append_record, hosts=self.hosts, line=record.line())


def _append_record(task: Task, line: bytes) -> None:
    if usable_session(task.host):  # A new login to a host that has failed would only delay the report.
        script = f"printf %s {shlex.quote(line.decode())} >>{HISTORY_FILE}"
        purpose = "record the end of the run"
        run_script(task.host, task.nornir.config, script, deadline=_DEADLINE_SECONDS, purpose=purpose, check=False)

"""Carries out the steps that this package adds to a turn. Unlike a user's tasks, they can also run after a failure."""

import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import NamedTuple

from nornir_etcd.exceptions import NornirEtcdError, one_line
from nornir_etcd.report.model import StepReport, StepStatus
from nornir_etcd.runbooks.custom.session import RunbookSession


class StepEnd(NamedTuple):
    """The fields of a step's report that its work decides."""

    status: StepStatus = StepStatus.DONE
    changed: bool | None = None
    output: str = ""
    error: str = ""


def carry_out(session: RunbookSession, step: StepReport, work: Callable[[], StepEnd]) -> None:
    """Call `work` between the step's events, and add the step to the report. An error of this package fails it."""
    if session.recording:
        session.recording.begin([step])
    announce = session.run.announcer(session.cluster)
    announce("step-started", host=step.host, step=step.id)
    started_at = datetime.now(tz=UTC)
    start = time.monotonic()
    try:
        end = work()
    except NornirEtcdError as error:
        end = StepEnd(StepStatus.FAILED, error=one_line(error))
    announce("step-finished", host=step.host, step=step.id, status=end.status.value)
    times = {"started_at": started_at, "seconds": time.monotonic() - start}
    session.applied.steps.append(step.model_copy(update=end._asdict() | times))

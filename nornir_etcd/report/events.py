"""The events of a run, for programs that monitor it: as JSON lines, or passed to a function."""

import json
import logging
import os
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Literal, NamedTuple

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.util import textfile

logger = logging.getLogger(__name__)

Boundary = Literal[
    "run-started",  # `total` is the number of clusters.
    # Another process runs the cluster, and its events follow when it ends. `status` is may-change or empty.
    "cluster-sent",
    "observed",
    "planned",  # `status` is refused or empty.
    "notice",  # `text` is what the operator should know at once, such as the reason for a long wait.
    "locked",  # The cluster is locked for this run, which now observes and plans again.
    "wave-started",  # `status` is must-finish once a signal no longer stops the run; otherwise empty.
    "step-started",
    "step-progress",  # It is sent at most once a second. `done` and `total` are bytes.
    "step-finished",  # `status` is done, failed or skipped.
    "wave-finished",
    "verified",
    "cluster-finished",  # `status` is the cluster's outcome in the report. `text` is its state and the cause.
    "run-finished",  # `status` is the exit code.
]


def _now() -> str:
    return datetime.now(tz=UTC).isoformat(timespec="milliseconds")


@dataclass(frozen=True)
class Event:
    """An event of a run. Fields that do not apply are empty. Events contain no secrets.

    Args:
        event: type of the event.
        runbook: name of the runbook.
        cluster: name of the cluster; empty for the whole run.
        host: inventory name; empty for the controller.
        step: ID of the step, as in the report's plan.
        status: the result.
        steps: only with `planned`: the IDs of all steps that remain. Empty if some of them are planned later.
        done: only with `step-progress`: the bytes that were transferred.
        total: with `step-progress`: all bytes of the transfer. With `run-started`: the number of clusters.
        time: the controller's time, in UTC, as ISO 8601 with milliseconds.
        text: only with `notice` and `cluster-finished`: one line.
    """

    event: Boundary
    runbook: str
    cluster: str = ""
    host: str = ""
    step: str = ""
    status: str = ""
    steps: tuple[str, ...] = ()
    done: int = 0
    total: int = 0
    time: str = field(default_factory=_now)
    text: str = ""


Events = Callable[[Event], None]
"""The type of a runbook's argument `events`. Several threads call the function at the same time. It must not raise
exceptions. The run waits until it returns."""


def broadcast_to(*listeners: Events | None) -> Events:
    """Return a function that passes each event to every listener that is not None."""

    def events(event: Event) -> None:
        for listener in filter(None, listeners):
            try:
                listener(event)
            except OSError as error:
                logger.warning("events: %s; lost: %s", error.strerror or error, event.event)

    return events


class Announcer(NamedTuple):
    """Sends the events of a run, or of a cluster in it, and logs them."""

    events: Events | None
    runbook: str
    cluster: str = ""

    def __call__(  # noqa: PLR0913 - one keyword for each field
        self,
        event: Boundary,
        *,
        host: str = "",
        step: str = "",
        status: str = "",
        steps: tuple[str, ...] = (),
        done: int = 0,
        total: int = 0,
        text: str = "",
    ) -> None:
        """Send an event. The arguments are the same as for `Event`."""
        if not event.startswith("wave") and event != "step-progress":
            outcome = f"exit code {status}" if event == "run-finished" else status
            parts = (
                f"{self.runbook} {self.cluster}".strip(),
                event.replace("-", " "),
                step,
                outcome,
                "" if status else text,
            )
            logger.log(logging.ERROR if status == "failed" else logging.INFO, ": ".join(filter(None, parts)))
        if self.events is not None:
            self.events(Event(event, self.runbook, self.cluster, host, step, status, steps, done, total, text=text))


class EventFile:
    """Appends each event to a file as one line of JSON. The run waits until it is written.

    The file is opened again for each line. So no line is lost if the run is killed, and a file that was renamed is
    created again. Each line is a single write, so several runs can use the same file.

    Args:
        path: path of the file; created with mode 0644 if missing. If it is a pipe, it must already have a reader.

    Raises:
        InventoryError: it cannot be written.
    """

    def __init__(self, path: Path) -> None:
        self._path = path.absolute()
        try:
            self._append(b"")
        except OSError as error:
            problem = f"cannot write {path}: {error.strerror}"
            raise InventoryError(f"{argument('events')}: {problem}") from error

    def __call__(self, event: Event) -> None:
        """Append an event. If that fails, log the error and continue: a missing line must not stop a run."""
        line = json.dumps({"time": event.time, **asdict(event)}, ensure_ascii=False)
        try:
            self._append(f"{line}\n".encode(errors="backslashreplace"))
        except OSError as error:
            logger.warning("events: %s: %s; lost: %s", self._path, error.strerror, line)

    def _append(self, line: bytes) -> None:
        descriptor = textfile.open_safely(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NONBLOCK, 0o644)
        try:
            if line:
                os.write(descriptor, line)
        finally:
            os.close(descriptor)

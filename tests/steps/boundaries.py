"""The boundaries between the steps of a run, and a run that waits at one of them."""

from __future__ import annotations

import json
import os
import re
import threading
import time
from collections import Counter
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.report.events import Event, EventFile
from tests.forked import Forked

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from tests.lab.workspace import Workspace

RECORDED = Path(__file__).with_name("steps.json")
"""The actions of each scenario's steps without a fault. A test keeps it current."""
SIDES = {"step-started": "before", "step-finished": "after"}
LONGEST_WAIT = 120
"""Seconds that a run waits at a boundary, if its test has gone."""


class Boundary(NamedTuple):
    """Before or after the step that is the `number`th of its action. Before it, the gate has already let it pass.

    inside.py has those with the side `inside`.
    """

    side: str
    action: str
    number: int

    def __str__(self) -> str:
        return f"{self.side}-{self.action}-{self.number}"


def recorded() -> dict[str, list[str]]:
    return json.loads(RECORDED.read_text(encoding="utf-8"))


def assert_recorded(scenario: str, actions: list[str]) -> None:
    """Hold that a scenario has its recorded steps. With RECORD_STEPS=1, record them first."""
    if os.environ.get("RECORD_STEPS"):
        lines = (f" {json.dumps(name)}: {json.dumps(it)}" for name, it in (recorded() | {scenario: actions}).items())
        RECORDED.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")
    is_same = scenario in recorded() and _in_one_order(actions) == _in_one_order(recorded()[scenario])
    assert is_same, f"its steps are {actions}; if that is meant, run with RECORD_STEPS=1"


def _in_one_order(actions: list[str]) -> list[str]:
    """Put first the pulls of new hosts. These run beside the other steps, and only have to precede the first start."""
    if "prepare-member" not in actions or "start-member" not in actions:
        return actions
    start = actions.index("start-member")
    return sorted(actions[:start], key=lambda action: action != "pull-image") + actions[start:]


def boundaries_of(actions: Iterable[str]) -> list[Boundary]:
    counts: Counter[str] = Counter()
    found = []
    for action in actions:
        counts[action] += 1
        found += [Boundary(side, action, counts[action]) for side in SIDES.values()]
    return found


def action_of(step: str) -> str:
    """Return the action in a step's ID, or the name of a user's task. A runbook numbers a step that it repeats."""
    return re.sub(r"-\d+$", "", step.partition("/")[2])


def _wait_at(boundary: Boundary, reached: Path) -> None:
    """In the program's process: write the event of that boundary to a file, and wait until the file is removed.

    A run waits for each event to be written, so this is only a slow listener. Its other threads go on.
    """
    write = EventFile.__call__
    lock = threading.Lock()
    counts: Counter[tuple[str, str]] = Counter()

    def write_and_wait(file: EventFile, event: Event) -> None:
        write(file, event)
        kind = SIDES.get(event.event, ""), action_of(event.step)
        with lock:
            counts[kind] += 1
            if Boundary(*kind, counts[kind]) != boundary:
                return
        reached.with_suffix(".new").write_text(event.host, encoding="utf-8")
        reached.with_suffix(".new").replace(reached)
        end = time.monotonic() + LONGEST_WAIT
        while reached.exists() and time.monotonic() < end:
            time.sleep(0.02)

    EventFile.__call__ = write_and_wait  # type: ignore[method-assign, assignment]


class HeldRun:
    """A run of the program or of a script that waits at a boundary, if one is given."""

    def __init__(self, workspace: Workspace, argv: Sequence[str], boundary: Boundary | None = None) -> None:
        folder = workspace.directory
        self.began = time.time()
        self._reached = folder / "reached"
        self._events = folder / "events.jsonl"
        for path in (self._events, folder / "report.json"):
            path.unlink(missing_ok=True)
        argv = (*argv, "--output", str(folder / "report.json"), "--events", str(self._events))
        prepare = partial(_wait_at, boundary, self._reached) if boundary else None
        self.process = Forked(argv, folder, {**os.environ, "COLUMNS": "1000"}, folder / "out", folder / "err", prepare)

    def host_at_boundary(self, timeout: float) -> str | None:
        """Wait for the boundary, and return the host of its step: empty for the controller, None if it never came."""
        end = time.monotonic() + timeout
        while (host := self._waiting_host()) is None:
            if self.process.poll() is not None or time.monotonic() > end:
                return None
            time.sleep(0.02)
        return host

    def _waiting_host(self) -> str | None:
        return self._reached.read_text(encoding="utf-8") if self._reached.exists() else None

    def release(self) -> None:
        self._reached.unlink(missing_ok=True)

    def close(self) -> None:
        self.process.kill()
        self._reached.unlink(missing_ok=True)

    def actions(self) -> list[str]:
        """Return the actions of the steps that have begun."""
        return [action_of(event["step"]) for event in self._starts()]

    def start_of(self, action: str) -> float | None:
        """Return when the first step of an action began, in seconds since the epoch; None if none did."""
        times = (event["time"] for event in self._starts() if action_of(event["step"]) == action)
        return min((datetime.fromisoformat(text).timestamp() for text in times), default=None)

    def steps(self, status: str = "") -> frozenset[tuple[str, str]]:
        """Return the action and the host of the steps that have begun, or else have ended with this status."""
        events = [event for event in self._read("step-finished") if event["status"] == status]
        return frozenset((action_of(event["step"]), event["host"]) for event in (events if status else self._starts()))

    def _starts(self) -> list[dict[str, str]]:
        return self._read("step-started")

    def _read(self, kind: str) -> list[dict[str, str]]:
        lines = self._events.read_text(encoding="utf-8").splitlines() if self._events.exists() else []
        return [event for event in map(json.loads, lines) if event["event"] == kind]

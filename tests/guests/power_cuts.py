"""Runs a command to its end, and cuts the power of its hosts after each step. Steps that run together share a cut."""

from __future__ import annotations

import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from nornir_etcd.report.events import Event, EventFile
from tests.forked import Forked
from tests.guests.cluster import OUR_PATHS, RUN_SECONDS, START_SECONDS
from tests.lab.workspace import PROGRAM
from tests.steps.boundaries import action_of
from tests.steps.stage import comes_true
from tests.steps.strikes import WRITE_ON_CONTROLLER

if TYPE_CHECKING:
    from collections.abc import Callable, Collection
    from pathlib import Path

    from tests.guests.cluster import GuestCluster

MAX_CUTS = 30
FILES = f"""
find {OUR_PATHS} -printf '%p %y %m %u %Z %l\\n' -type f -exec sha256sum {{}} +
find /var/lib/etcd* -maxdepth 1 -printf '%p %y %m %u %Z\\n'
find /var/lib/containerd/*/snapshots -type f -path '*/bin/*' -printf '%p %s\\n'
"""
"""Lists our files with their content, the folders of the data, and the programs in the images. It flushes nothing."""
RUNS = "pgrep -x etcd"


def _is_on_controller(event: Event) -> bool:
    return action_of(event.step) in WRITE_ON_CONTROLLER


def _hold_after_new_steps(survived: Collection[str], reached: Path, prepare: Callable[[], None] | None) -> None:
    """In the program's process: once no step runs and a new one has finished, write their IDs to a file, and wait."""
    if prepare:
        prepare()
    write = EventFile.__call__
    lock = threading.Lock()
    running: set[str] = set()
    finished: dict[str, str] = {}

    def write_and_wait(file: EventFile, event: Event) -> None:
        write(file, event)
        with lock:
            if event.event == "step-started":
                running.add(event.step)
            if event.event == "step-finished":
                running.discard(event.step)
                if (
                    event.host
                    and event.status == "done"
                    and event.step not in survived
                    and not _is_on_controller(event)
                ):
                    finished[event.step] = event.host
            if finished and not running:
                reached.with_suffix(".new").write_text(json.dumps(finished))
                reached.with_suffix(".new").replace(reached)
                time.sleep(RUN_SECONDS)

    EventFile.__call__ = write_and_wait  # type: ignore[method-assign, assignment]


@dataclass
class PowerCuts:
    """The cuts of one command.

    Attributes:
        words: the command, which is typed again after each cut.
        prepare: runs in the program's process before it starts.
        after_boot: runs after each cut, when the members are back.
        last_action: the action that completes a command which would begin anew if it were typed once more.
        survived: the IDs of the steps after which the power was cut.
    """

    cluster: GuestCluster
    words: str
    prepare: Callable[[], None] | None = None
    after_boot: Callable[[], None] = lambda: None
    last_action: str = ""
    survived: list[str] = field(default_factory=list)

    @property
    def actions(self) -> set[str]:
        return {step.partition("/")[2] for step in self.survived}

    def run(self) -> None:
        for _ in range(MAX_CUTS):
            if not self._cut_after_next_steps() or self.last_action in self.actions:
                return
        raise AssertionError(f"no end after {MAX_CUTS} cuts: {self.survived}")

    def _cut_after_next_steps(self) -> bool:
        """Return whether there was a new step. If not, the command must have completed."""
        folder = self.cluster.workspace.directory
        reached = folder / "reached"
        reached.unlink(missing_ok=True)
        argv = (str(PROGRAM), *self.words.split(), "--events", str(folder / "events.jsonl"))
        hold = partial(_hold_after_new_steps, self.survived, reached, self.prepare)
        process = Forked(argv, folder, {**os.environ, "COLUMNS": "1000"}, folder / "out", folder / "err", hold)
        try:
            comes_true(lambda: reached.exists() or process.poll() is not None, RUN_SECONDS)
            if not reached.exists():
                run = self.cluster.workspace.finish(process, 1)
                assert run.code == 0, f"after cuts at {self.survived}:\n{run.out}\n{run.err}"
                return False
        finally:
            process.kill()
        steps = json.loads(reached.read_text())
        self.survived += steps
        print(time.strftime("%X"), "cut after", *steps, flush=True)  # noqa: T201 - pytest adds it to a failure
        self._cut(sorted({*steps.values()}))
        return True

    def _cut(self, hosts: list[str]) -> None:
        cluster = self.cluster
        with ThreadPoolExecutor() as pool:
            before = dict(zip(hosts, pool.map(self._files, hosts), strict=True))
            ran = [host for host in cluster.hosts if cluster.holds(host, RUNS)]
            served = [host for host in ran if cluster.ask(host, "get", "any")]
            list(pool.map(cluster.lab.kill, hosts))
            list(pool.map(cluster.lab.start, hosts))
            after = dict(zip(hosts, pool.map(self._files, hosts), strict=True))
        for host in hosts:
            lost = "\n".join(sorted(before[host] ^ after[host]))
            assert not lost, f"{host}: the cut after {self.survived[-1]} has changed files:\n{lost}"
        cluster.await_members(served)
        assert comes_true(lambda: all(cluster.holds(host, RUNS) for host in served), START_SECONDS)
        if not {*hosts} <= {*served}:
            self._assert_advice()
        self.after_boot()

    def _files(self, host: str) -> set[str]:
        return set(self.cluster.lab.run(host, FILES, check=False, timeout=120).stdout.splitlines())

    def _assert_advice(self) -> None:
        """Hold that `verify` names the command, which is about to complete the work."""
        command = " ".join(word for word in self.words.split()[:2] if not word.startswith("-"))
        run = self.cluster.workspace.run("verify", timeout=RUN_SECONDS)
        assert run.code == 0 or f"nornir-etcd {command}" in run.out, f"after {self.survived[-1]}:\n{run.out}\n{run.err}"

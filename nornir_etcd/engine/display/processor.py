"""The Nornir processor that shows the progress of a run."""

from __future__ import annotations

import threading
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any, Self

from nornir.core.inventory import Host
from nornir.core.task import MultiResult, Task
from rich.console import Console

from nornir_etcd.engine.display.bars import names_or_count
from nornir_etcd.engine.display.transfer_meter import TransferMeter
from nornir_etcd.engine.display.views import ClusterDisplay, NotebookDisplay, TerminalDisplay
from nornir_etcd.engine.interruption import interrupt_process
from nornir_etcd.plan.actions import Action
from nornir_etcd.report.events import Event
from nornir_etcd.report.fleet import FleetTotals
from nornir_etcd.util.backlog import await_backlog, write_in_order
from nornir_etcd.util.escape import escape_controls

LABELS = {action.value: action.value for action in Action} | {
    "observe_host": "reading the host",
    "observe_endpoint": "asking etcd",
    "observe_deeper": "reading its metrics",
    "scan_for_hash": "hashing its data",
    "digest_snapshot": "reading its snapshot",
    "read_crash_log": "reading etcd's log",
    "await_watch": "watching",
    "digest_log": "reading its log",
    "check_v2store": "checking its v2 store",
    "read_stored_version": "reading the version of its data",
    "container_log": "reading etcd's log",
}
"""The text to show while a task runs, by task name. Steps have the same text as in the plan.

Tasks that are not listed here are not shown.
"""


_ABORTABLE_STEP_SUFFIXES = tuple(f"/{action}" for action in Action if action.touches in {"controller", "image"})
"""The ID suffixes of steps that Ctrl-C may abort at any time: they only touch the controller or an image."""
_EXIT_POLL_SECONDS = 0.05


def ignore_event(*_: Any, **__: Any) -> None:
    """Do nothing. Handles events that a processor does not need."""


def _begins_change(event: Event) -> bool:
    """Return whether an event announces work that the end of the process must not cut off."""
    if event.event == "step-started":
        return not event.step.endswith(_ABORTABLE_STEP_SUFFIXES)
    return event.event in {"cluster-sent", "wave-started"} and bool(event.status)


class ProgressProcessor:
    """Shows how far each cluster is, and a line for each host with a running task.

    It draws on stderr if that is a terminal, or in a notebook. Otherwise it shows nothing. Use it as a context manager
    and pass it to `nr.with_processors([...])`. Nornir calls processors from worker threads, for several clusters at
    once, so a lock protects its state.

    Args:
        drawn: False to draw nothing, and only track the running tasks for the message after Ctrl-C.
    """

    task_completed = ignore_event

    def __init__(self, *, drawn: bool = True) -> None:
        self._display = NotebookDisplay() if Console(stderr=True).is_jupyter else TerminalDisplay()
        self._display.disable |= not drawn
        self._lock = threading.Lock()
        self._doing: defaultdict[str, list[str]] = defaultdict(list)
        self._counts: defaultdict[str, ClusterDisplay] = defaultdict(ClusterDisplay)
        self._transfers: defaultdict[tuple[str, str], TransferMeter] = defaultdict(TransferMeter)
        self._has_begun_changes = False
        self._may_exit = False
        self._standing = FleetTotals(0)

    def __enter__(self) -> Self:
        self._display.start()
        return self

    def __exit__(self, *_: object) -> None:
        await_backlog()
        self._display.stop()

    def interrupted(self) -> str:
        """Erase the display after Ctrl-C, and return what the hosts are doing, as text.

        This method takes no lock, because another thread may hold it.
        """
        hosts: dict[str, list[str]] = {}
        for name, labels in sorted(self._doing.copy().items()):
            for latest in labels[-1:]:
                hosts.setdefault(latest, []).append(escape_controls(name))
        self._display.stop()
        return " and ".join(f"{names_or_count(names)}: {doing}" for doing, names in hosts.items())

    def finish(self) -> bool:
        """If the run has begun to change hosts, ask it to end after its running steps. Return whether it was asked.

        If it has not, no change begins any longer, and the caller must end the process.
        """
        self._may_exit = True
        if not self._has_begun_changes:
            return False
        interrupt_process()
        self._may_exit = False
        return True

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Hide the display while a question is on the terminal."""
        await_backlog()
        self._display.stop()
        try:
            yield
        finally:
            self._display.start()

    def show_event(self, event: Event) -> None:
        """Count steps and bytes. Every runbook calls this method of a processor for each of its events."""
        if _begins_change(event):
            self._has_begun_changes = True
            while self._may_exit:  # `finish` may have missed this change, and the exit would then cut it off.
                time.sleep(_EXIT_POLL_SECONDS)
        with self._lock:
            if event.event == "notice":
                note = escape_controls(f"note: {event.cluster}: {event.text}")
                write_in_order(lambda: self._display.console.out(note, highlight=False))
            if event.event in {"step-started", "step-finished"}:
                self._show_step(event)
            self._show_transfer(event)
            if event.event == "run-started":
                self._counts.clear()
                self._transfers.clear()
                self._standing = FleetTotals(event.total)
                self._display.begin(self._standing)
            if event.event == "cluster-finished":
                self._standing.add(event.cluster, event.text)
                self._display.show_finished(event.cluster, self._standing)
            if event.event not in {"planned", "step-finished"} or event.status == "skipped":
                return
            count = self._counts[event.cluster]
            if event.event == "planned":
                count.remaining = set(event.steps)
            else:
                count.remaining.discard(event.step)
                count.done += 1
            self._display.show_cluster(event.cluster, count)

    def _show_transfer(self, event: Event) -> None:
        """Show how far a transfer is, or remove it when its step has finished or the reading before a plan is over."""
        name = event.host or "controller"
        if event.event == "step-progress":
            arrived = self._transfers[event.cluster, name].shown(event.done, event.total, time.monotonic())
            self._display.show_host(name, [*self._doing[name], arrived])
        elif event.event in {"step-finished", "planned"}:
            name = event.cluster if event.event == "planned" else name
            if self._transfers.pop((event.cluster, name), None):
                self._display.show_host(name, self._doing[name])

    def _show_step(self, event: Event) -> None:
        """Show or remove a step on a host. Users' tasks have no label, and a wait has no task."""
        name = event.step.removeprefix(f"{event.host}/")
        if not event.host:
            return
        label = escape_controls(" ".join(name.split()))
        doing = self._doing[event.host]
        if event.event == "step-started":
            doing.append(label)
        elif label in doing:
            doing.remove(label)
        else:
            return
        self._display.show_host(event.host, doing)

    def task_started(self, task: Task) -> None:
        """Count the hosts that are about to be read."""
        self._count_hosts(task, task.nornir.inventory.hosts, done=False)

    def _count_hosts(self, task: Task, hosts: Iterable[str], *, done: bool) -> None:
        cluster: Any = task.params.get("cluster")
        if task.name == "observe_host" and cluster is not None:
            with self._lock:
                count = self._counts[cluster.name]
                count.hosts |= dict.fromkeys(hosts, done)
                self._display.show_cluster(cluster.name, count)

    def task_instance_started(self, task: Task, host: Host) -> None:
        """Show a task that has started on a host."""
        if label := LABELS.get(task.name):
            with self._lock:
                self._doing[host.name].append(label)
                self._display.show_host(host.name, self._doing[host.name])

    def task_instance_completed(self, task: Task, host: Host, result: MultiResult) -> None:  # noqa: ARG002 - Nornir's interface
        """Remove a task that has ended on a host."""
        label = LABELS.get(task.name)
        self._count_hosts(task, [host.name], done=True)
        with self._lock:
            if label in self._doing[host.name]:
                self._doing[host.name].remove(label)
                self._display.show_host(host.name, self._doing[host.name])

    subtask_instance_started = task_instance_started
    subtask_instance_completed = task_instance_completed

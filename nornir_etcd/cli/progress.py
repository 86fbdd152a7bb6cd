"""Nornir processors that show a run: one shows its progress, the other prints every result."""

from __future__ import annotations

import io
import re
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from html import escape
from typing import Any

from nornir.core.inventory import Host
from nornir.core.task import AggregatedResult, MultiResult, Task
from rich.console import Console, RenderableType
from rich.progress import (
    BarColumn,
    DownloadColumn,
    Progress,
    ProgressColumn,
    TaskID,
    TextColumn,
    TimeElapsedColumn,
    TransferSpeedColumn,
)
from rich.text import Text

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.events import Event
from nornir_etcd.report.figures import plural, size
from nornir_etcd.report.fleet import Standing
from nornir_etcd.report.layout import STYLES
from nornir_etcd.util.escape import harmless

LABELS = {action.value: action.value for action in Action} | {
    "observe_host": "reading the host",
    "observe_endpoint": "asking etcd",
    "observe_deeper": "reading its metrics",
    "read_crash_log": "reading the container's log",
    "check_v2store": "checking its v2 store",
    "container_log": "reading the container's log",
}
"""The text to show while a task of that name runs; for a step, the same text as in the plan. Other tasks are not
shown."""

FEW_CLUSTERS = 5
"""With more, only the running clusters have a line, and no host: they would not fit on a terminal."""

HARMLESS = tuple(f"/{action}" for action in Action if action.touches in {"controller", "image"})
"""How the IDs of steps end that can be broken off at any time."""


def _ignore_event(*_: Any, **__: Any) -> None:
    """Do nothing. Handles events that a processor does not need."""


def _few(names: Sequence[str]) -> str:
    most = 5
    return ", ".join(names) if len(names) <= most else f"{len(names)} hosts"


class _Lines(Progress):
    """Lines at the end of stderr, which are removed at the end. Shows nothing if stderr is not a terminal.

    If the terminal disappears, transfers and runs continue. An exception in a processor would end Nornir's run.
    """

    def __init__(self, *columns: ProgressColumn) -> None:
        console = Console(stderr=True)
        # With FORCE_COLOR, rich treats a pipe as a terminal. That is right for colours, but not for animation.
        drawn = console.is_interactive and sys.stderr.isatty()
        name = TextColumn("{task.description}", style="bold", markup=False)
        super().__init__(name, *columns, console=console, transient=True, disable=not drawn)

    def start(self) -> None:
        """Start the display."""
        with suppress(OSError):
            super().start()

    def stop(self) -> None:
        """Remove the lines. Without a terminal, rich 13 would print an empty one."""
        with suppress(OSError):
            if not self.disable:
                super().stop()

    def refresh(self) -> None:
        """Draw."""
        with suppress(OSError):
            super().refresh()


class _Count:
    """How far the run of a cluster is."""

    def __init__(self) -> None:
        self.hosts: dict[str, bool] = {}  # whether each has been read
        self.done = 0
        self.remaining: set[str] = set()  # IDs of steps

    def __str__(self) -> str:
        """Return the number of steps, with their total if it is known. Before the first step, count hosts."""
        if self.remaining:
            return f"{self.done} of {plural(self.done + len(self.remaining), 'step')}"
        if self.done:
            return f"{plural(self.done, 'step')} done"
        return f"{sum(self.hosts.values())} of {plural(len(self.hosts), 'host')}"


class _Transfer:
    """How many bytes a host has transferred, and how fast."""

    def __init__(self) -> None:
        self._done = 0
        self._at = time.monotonic()
        self._rate = 0.0

    def shown(self, done: int, total: int) -> str:
        """Return the bytes that have arrived, their total, and the rate since the last call."""
        now = time.monotonic()
        if now > self._at and done > self._done:
            self._rate = (done - self._done) / (now - self._at)
        self._done = done
        self._at = now
        return f"{size(done)} of {size(total)}, {size(self._rate)}/s"


class ProgressProcessor:
    """Shows how far each cluster is, and a line for each host with a running task.

    It draws on stderr if that is a terminal, or in a notebook. Otherwise it shows nothing. Use it as a context manager
    and pass it to `nr.with_processors([...])`. Nornir calls processors from worker threads, for several clusters at
    once, so a lock protects its state.

    Args:
        drawn: False if it should only know what is in progress.
    """

    task_completed = _ignore_event

    def __init__(self, *, drawn: bool = True) -> None:
        self._picture = _Notebook() if Console(stderr=True).is_jupyter else _Terminal()
        self._picture.disable |= not drawn
        self._lock = threading.Lock()
        self._doing: defaultdict[str, list[str]] = defaultdict(list)
        self._counts: defaultdict[str, _Count] = defaultdict(_Count)
        self._transfers: defaultdict[str, _Transfer] = defaultdict(_Transfer)
        self._changing = False
        self._standing = Standing(0)

    def __enter__(self) -> ProgressProcessor:  # noqa: PYI034 - Self came with Python 3.11
        self._picture.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._picture.stop()

    def interrupted(self) -> str:
        """Remove the lines, and return what the hosts are doing. Takes no lock: another thread may hold it."""
        hosts: dict[str, list[str]] = {}
        for name, labels in sorted(self._doing.copy().items()):
            for latest in labels[-1:]:
                hosts.setdefault(latest, []).append(harmless(name))
        self._picture.stop()
        return " and ".join(f"{_few(names)}: {doing}" for doing, names in hosts.items())

    def finish(self) -> bool:
        """End a run that has begun to change hosts after its running steps. Return whether there is one."""
        if self._changing:
            from nornir_etcd.engine.interruption import interrupt

            interrupt()
        return self._changing

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Hide the display while a question is on the terminal."""
        self._picture.stop()
        try:
            yield
        finally:
            self._picture.start()

    def show_event(self, event: Event) -> None:
        """Count steps and bytes. Every runbook calls this method of a processor for each of its events."""
        with self._lock:
            if event.event == "notice":
                with suppress(OSError):
                    self._picture.console.out(harmless(f"note: {event.cluster}: {event.text}"), highlight=False)
            if event.event == "step-started":
                self._changing |= not event.step.endswith(HARMLESS)
            if event.event in {"step-started", "step-finished"}:
                self._show_own_step(event)
            if event.event == "step-progress":
                arrived = self._transfers[event.host].shown(event.done, event.total)
                self._picture.draw(event.host, [*self._doing[event.host], arrived])
            if event.event == "run-started":
                self._counts.clear()
                self._transfers.clear()
                self._standing = Standing(event.total)
                self._picture.begin(self._standing)
            if event.event == "cluster-sent":
                self._changing |= bool(event.status)
            if event.event == "cluster-finished":
                self._standing.add(event.cluster, event.text)
                self._picture.ended(event.cluster, self._standing)
            if event.event not in {"planned", "step-finished"} or event.status == "skipped":
                return
            count = self._counts[event.cluster]
            if event.event == "planned":
                count.remaining = set(event.steps)
            else:
                count.remaining.discard(event.step)
                count.done += 1
            self._picture.count(event.cluster, count)

    def _show_own_step(self, event: Event) -> None:
        """Show or remove a step of a user's runbook. Only its event names it: `LABELS` does not have its task."""
        name = event.step.removeprefix(f"{event.host}/")
        if not event.host or name in LABELS:
            return
        label = harmless(" ".join(name.split()))
        doing = self._doing[event.host]
        if event.event == "step-started":
            doing.append(label)
        elif label in doing:
            doing.remove(label)
        else:
            return
        self._picture.draw(event.host, doing)

    def task_started(self, task: Task) -> None:
        """Count the hosts that are about to be read."""
        self._read(task, task.nornir.inventory.hosts, done=False)

    def _read(self, task: Task, hosts: Iterable[str], *, done: bool) -> None:
        cluster: Any = task.params.get("cluster")
        if task.name == "observe_host" and cluster is not None:
            with self._lock:
                count = self._counts[cluster.name]
                count.hosts |= dict.fromkeys(hosts, done)
                self._picture.count(cluster.name, count)

    def task_instance_started(self, task: Task, host: Host) -> None:
        """Show a task that has started on a host."""
        if label := LABELS.get(task.name):
            with self._lock:
                self._doing[host.name].append(label)
                self._picture.draw(host.name, self._doing[host.name])

    def task_instance_completed(self, task: Task, host: Host, result: MultiResult) -> None:  # noqa: ARG002 - Nornir's interface
        """Remove a task that has ended on a host."""
        label = LABELS.get(task.name)
        self._read(task, [host.name], done=True)
        with self._lock:
            if label in self._doing[host.name]:
                self._doing[host.name].remove(label)
                self._picture.draw(host.name, self._doing[host.name])

    subtask_instance_started = task_instance_started
    subtask_instance_completed = task_instance_completed


class _Terminal(_Lines):
    """A line for each cluster and each host, below the standing of the clusters that have ended."""

    standing: Sequence[tuple[str, str]] = ()
    _are_many = False

    def __init__(self) -> None:
        super().__init__(TimeElapsedColumn(), TextColumn("{task.fields[doing]}", markup=False))
        self._hosts: dict[str, TaskID] = {}
        self._clusters: dict[str, TaskID] = {}

    def get_renderables(self) -> Iterable[RenderableType]:
        """Return what rich draws."""
        for word, line in self.standing:
            yield Text(line, STYLES.get(word, "bold"), no_wrap=True, overflow="ellipsis")
        yield from super().get_renderables()

    def begin(self, standing: Standing) -> None:
        """Begin a run."""
        self.standing = standing.lines()
        self._are_many = standing.total > FEW_CLUSTERS

    def ended(self, cluster: str, standing: Standing) -> None:
        """Show that a cluster has ended."""
        self.standing = standing.lines()
        if self._are_many and cluster in self._clusters:
            self.remove_task(self._clusters.pop(cluster))

    def count(self, cluster: str, count: _Count) -> None:
        """Show how far a cluster is."""
        if cluster not in self._clusters:
            self._clusters[cluster] = self.add_task(harmless(cluster), total=None, doing="")
        self.update(self._clusters[cluster], doing=str(count))

    def draw(self, name: str, doing: Sequence[str]) -> None:
        """Show what a host is doing."""
        if self._are_many:
            return
        if name not in self._hosts:
            self._hosts[name] = self.add_task(harmless(name), total=None, doing="")
        elif len(doing) == 1:
            self.reset(self._hosts[name])
        self.update(self._hosts[name], doing=", ".join(dict.fromkeys(doing)))


class _Notebook(_Terminal):
    """Lines in the output of a notebook cell, which are removed when the run ends.

    In a notebook, rich can only draw with ipywidgets, which neither Jupyter nor this package installs. A display that
    is updated by its ID needs only IPython, which every notebook has.
    """

    PAUSE = 0.5
    """Seconds between two updates: short enough to look live, and few messages for a distant browser."""

    def start(self) -> None:
        """Start the display."""
        from IPython.display import HTML, display

        self._html: Any = HTML
        self._display: Any = display(HTML(""), display_id=True)  # type: ignore[no-untyped-call] # IPython's own
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._draw_often, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Remove the lines."""
        self._ended.set()
        self._thread.join()
        self._display.update(self._html(""))

    def _draw_often(self) -> None:
        while not self._ended.wait(self.PAUSE):
            self._display.update(self._html(self._picture()))

    def _picture(self) -> str:
        busy = [task for task in self.tasks if task.fields["doing"]]
        lines = [escape(line) for _, line in self.standing]
        for task in busy:
            doing = escape(task.fields["doing"], quote=False)
            lines.append(f"<b>{escape(task.description)}</b> {task.elapsed:.0f} s  {doing}")
        return f"<pre>{chr(10).join(lines)}</pre>"


class Transfers(_Lines):
    """Shows a progress bar for each file that is sent or read. A context manager.

    Args:
        doing: what happens to the files.
    """

    def __init__(self, doing: str = "sending") -> None:
        self._doing = doing
        super().__init__(BarColumn(), DownloadColumn(), TransferSpeedColumn())

    def interrupted(self) -> str:
        """Remove the lines, and return what is in progress."""
        names = [task.description for task in self.tasks if not task.finished]
        self.stop()
        return f"{_few(names)}: {self._doing}" if names else ""

    def begin(self, name: str, size: int) -> Callable[[int], None]:
        """Show a file, and return a function to call with the number of bytes that are done.

        Args:
            name: name to show.
            size: size in bytes.
        """
        line = self.add_task(harmless(name), total=size)
        return lambda done: self.update(line, completed=done, visible=done < size)


class ResultProcessor:
    """Prints the result of every task, with its diff, as `nornir_utils.print_result` does."""

    task_started = task_instance_started = task_instance_completed = _ignore_event
    subtask_instance_started = subtask_instance_completed = _ignore_event

    def __init__(self) -> None:
        # Importing it permanently wraps stdout and stderr (colorama). So import it while they are redirected.
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()):
            from nornir_utils.plugins.functions import print_result
        self._print_result = print_result
        self._lock = threading.Lock()

    def task_completed(self, task: Task, result: AggregatedResult) -> None:  # noqa: ARG002 - Nornir's interface
        """Print the results of a task on all its hosts."""
        with self._lock, redirect_stdout(io.StringIO()) as printed:
            self._print_result(result)
        text = re.sub(r"\x1b\[\d+m", "", printed.getvalue())  # print_result's own colours
        with self._lock, suppress(OSError):
            sys.stdout.write("".join(f"{harmless(line)}\n" for line in text.splitlines()))
            sys.stdout.flush()

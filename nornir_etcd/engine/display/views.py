"""Draws the progress of a run on a terminal or in a notebook. `processor.ProgressProcessor` decides what is shown."""

import threading
from collections.abc import Iterable, Sequence
from html import escape
from typing import Any

from rich.console import RenderableType
from rich.progress import (
    TaskID,
    TextColumn,
    TimeElapsedColumn,
)
from rich.text import Text

from nornir_etcd.engine.display.bars import ProgressLines
from nornir_etcd.report.figures import plural
from nornir_etcd.report.fleet import FleetTotals
from nornir_etcd.report.layout import STYLES
from nornir_etcd.util.escape import escape_controls

MAX_DETAILED_CLUSTERS = 5
"""The most clusters that are shown with their hosts. In a larger run, only each running cluster gets a line."""


class ClusterDisplay:
    """The progress of one cluster: how many hosts have been read, and how many steps are done."""

    def __init__(self) -> None:
        self.hosts: dict[str, bool] = {}  # The value says whether the host has been read.
        self.done = 0
        self.remaining: set[str] = set()  # These are the IDs of the steps that have not finished.

    def __str__(self) -> str:
        """Return the number of steps, with their total if it is known. Before the first step, count hosts."""
        if self.remaining:
            return f"{self.done} of {plural(self.done + len(self.remaining), 'step')}"
        if self.done:
            return f"{plural(self.done, 'step')} done"
        return f"{sum(self.hosts.values())} of {plural(len(self.hosts), 'host')}"


class TerminalDisplay(ProgressLines):
    """The progress display on a terminal: totals of the finished clusters, then a line for each cluster and host."""

    standing: Sequence[tuple[str, str]] = ()
    _has_many_clusters = False

    def __init__(self) -> None:
        super().__init__(TimeElapsedColumn(), TextColumn("{task.fields[doing]}", markup=False))
        self._hosts: dict[str, TaskID] = {}
        self._clusters: dict[str, TaskID] = {}

    def get_renderables(self) -> Iterable[RenderableType]:
        """Yield the totals of the finished clusters, then the progress lines, for rich to draw."""
        for word, line in self.standing:
            yield Text(line, STYLES.get(word, "bold"), no_wrap=True, overflow="ellipsis")
        yield from super().get_renderables()

    def begin(self, standing: FleetTotals) -> None:
        """Show the initial totals of a run, and decide whether it has too many clusters to show their hosts."""
        self.standing = standing.lines()
        self._has_many_clusters = standing.total > MAX_DETAILED_CLUSTERS

    def show_finished(self, cluster: str, standing: FleetTotals) -> None:
        """Show that a cluster has ended."""
        self.standing = standing.lines()
        if self._has_many_clusters and cluster in self._clusters:
            self.remove_task(self._clusters.pop(cluster))

    def show_cluster(self, cluster: str, count: ClusterDisplay) -> None:
        """Show how far a cluster is."""
        if cluster not in self._clusters:
            self._clusters[cluster] = self.add_task(escape_controls(cluster), total=None, doing="")
        self.update(self._clusters[cluster], doing=str(count))

    def show_host(self, name: str, doing: Sequence[str]) -> None:
        """Show what a host is doing."""
        if self._has_many_clusters:
            return
        if name not in self._hosts:
            self._hosts[name] = self.add_task(escape_controls(name), total=None, doing="")
        elif len(doing) == 1:
            self.reset(self._hosts[name])
        self.update(self._hosts[name], doing=", ".join(dict.fromkeys(doing)))


class NotebookDisplay(TerminalDisplay):
    """The progress display in the output of a notebook cell. It is erased when the run ends.

    In a notebook, rich can only draw with ipywidgets, which neither Jupyter nor this package installs. A display that
    is updated by its ID needs only IPython, which every notebook has.
    """

    REDRAW_SECONDS = 0.5
    """The time between two updates: short enough to look live, and long enough for a slow link to the browser."""

    def start(self) -> None:
        """Start the display."""
        from IPython.display import HTML, display  # noqa: PLC0415 - IPython is optional

        self._html: Any = HTML
        self._display: Any = display(HTML(""), display_id=True)  # type: ignore[no-untyped-call] # IPython's own
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._redraw_until_stopped, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Remove the lines."""
        self._ended.set()
        self._thread.join()
        self._display.update(self._html(""))

    def _redraw_until_stopped(self) -> None:
        while not self._ended.wait(self.REDRAW_SECONDS):
            self._display.update(self._html(self._as_html()))

    def _as_html(self) -> str:
        busy = [task for task in self.tasks if task.fields["doing"]]
        lines = [escape(line) for _, line in self.standing]
        for task in busy:
            doing = escape(task.fields["doing"], quote=False)
            lines.append(f"<b>{escape(task.description)}</b> {task.elapsed:.0f} s  {doing}")
        return f"<pre>{chr(10).join(lines)}</pre>"

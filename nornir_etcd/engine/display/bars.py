"""Live progress lines on stderr, and the progress bars for file transfers."""

import sys
from collections.abc import Callable, Sequence
from contextlib import suppress

from rich.console import Console
from rich.progress import (
    BarColumn,
    DownloadColumn,
    Progress,
    ProgressColumn,
    TextColumn,
    TimeRemainingColumn,
    TransferSpeedColumn,
)

from nornir_etcd.util.escape import escape_controls


def names_or_count(names: Sequence[str]) -> str:
    """Return the names of a few hosts separated by commas, or only their number if there are many."""
    max_names = 5
    return ", ".join(names) if len(names) <= max_names else f"{len(names)} hosts"


class _Console(Console):
    def on_broken_pipe(self) -> None:
        """Discard all further output. rich would exit instead, in the middle of a step."""
        self.quiet = True


class ProgressLines(Progress):
    """A live display at the bottom of stderr, which is erased when it stops. It needs a terminal to show anything.

    Write errors are ignored, so that transfers and runs continue if the terminal disappears. An exception in a
    processor would end Nornir's run.
    """

    def __init__(self, *columns: ProgressColumn) -> None:
        console = _Console(stderr=True)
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
        """Leave all drawing to rich's own thread, so that no task waits for a terminal that takes no output."""


class TransferBars(ProgressLines):
    """A context manager that shows a progress bar for each file that is sent or read.

    Args:
        doing: the word for the activity in the message after Ctrl-C, such as "reading".
    """

    def __init__(self, doing: str = "sending") -> None:
        self._doing = doing
        super().__init__(BarColumn(), DownloadColumn(), TransferSpeedColumn(), TimeRemainingColumn())

    def stop_and_describe(self) -> str:
        """Erase the bars after Ctrl-C, and return the unfinished transfers as text."""
        names = [task.description for task in self.tasks if not task.finished]
        self.stop()
        return f"{names_or_count(names)}: {self._doing}" if names else ""

    def begin(self, name: str, size: int) -> Callable[[int], None]:
        """Add a progress bar, and return a function to call with the number of bytes that are done.

        Args:
            name: name to show.
            size: size in bytes.
        """
        line = self.add_task(escape_controls(name), total=size)
        return lambda done: self.update(line, completed=done, visible=done < size)

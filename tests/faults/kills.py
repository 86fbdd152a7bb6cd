"""These helpers kill the controller at each boundary of a run, and start the same command again."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from tests.faults.boundaries import Watched
from tests.faults.faults import NODES, nothing_is_half, reads

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.lab.workspace import Workspace

MAX_RUNS = 80
"""More than there are boundaries: every run but the last is killed at one that no run before it was killed at."""


def place(event: dict[str, Any]) -> tuple[str, str]:
    """Return what makes a boundary another one where the hosts follow one another."""
    return event["event"], event["step"]


def kill_at_every_boundary(
    workspace: Workspace, key: Callable[[dict[str, Any]], tuple[str, str]], *words: str, lives: bool
) -> set[tuple[str, str]]:
    """Run, and kill the run at the first boundary at which none was killed yet, until one gets through."""
    struck: set[tuple[str, str]] = set()
    for _ in range(MAX_RUNS):
        with Watched(workspace, *words) as run:
            event = run.next()
            while event is not None and key(event) in struck:
                event = run.next()
            run.kill()
            if event is None:
                assert run.process.returncode == 0, (workspace.directory / "out").read_text()
                return struck
            struck.add(key(event))
            assert run.process.returncode in (-9, 0), f"{event}: {run.process.returncode}"
        for node in NODES:
            nothing_is_half(workspace.lab, node)
        assert not lives or reads(workspace), event
    raise AssertionError(f"no run got through: {struck}")

"""`python -m benchmarks.diagnose`, as root: what `diagnose` costs the members, and a client that writes meanwhile."""

from __future__ import annotations

import os
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from statistics import median, quantiles

from nornir_etcd.testing import lab_for_tests
from tests.lab.slowness.stage import Stage, stage
from tests.lab.workspace import Workspace

ROUNDS = 3
QUIET_SECONDS = 20
PAUSE_SECONDS = 0.01
COMMANDS = ("", "diagnose", "diagnose --write")


def main() -> None:
    """Print the medians of some rounds, in each of which all commands take turns."""
    rounds = defaultdict(list)
    with lab_for_tests("-bench") as lab, tempfile.TemporaryDirectory() as folder:
        workspace = Workspace(lab, Path(folder))
        workspace.inventory()
        with stage(workspace) as staged:
            for command in COMMANDS * ROUNDS:
                rounds[command].append(_measure(staged, command))
    medians = {command: list(map(median, zip(*figures, strict=True))) for command, figures in rounds.items()}
    print("| beside the client | median write | 99th percentile | CPU of a member |\n| --- | --- | --- | --- |")
    for command, figures in medians.items():
        columns = zip(figures, medians[""], ("ms", "ms", "%"), strict=True)
        cells = (f"{figure:.1f} {unit} ({figure / alone:.2f})" for figure, alone, unit in columns)
        print(f"| {command or 'nothing'} | {' | '.join(cells)} |")


def _measure(staged: Stage, command: str) -> tuple[float, float, float]:
    """Return the median and the 99th percentile of the writes in ms, and a member's percentage of a core."""
    client = staged.clients[staged.leader()]
    used = _cpu_seconds(staged)
    begun = time.monotonic()
    process = staged.workspace.start(*command.split()) if command else None
    milliseconds = []
    while process.poll() is None if process else time.monotonic() < begun + QUIET_SECONDS:
        sent = time.monotonic()
        client.put(b"benchmark", 1024)
        milliseconds.append((time.monotonic() - sent) * 1000)
        time.sleep(PAUSE_SECONDS)
    if process and process.returncode:
        raise SystemExit(f"{command} has failed with the exit code {process.returncode}")
    cores = (_cpu_seconds(staged) - used) / (time.monotonic() - begun) / len(staged.names)
    return median(milliseconds), quantiles(milliseconds, n=100)[-1], cores * 100


def _cpu_seconds(staged: Stage) -> float:
    """Return utime and stime of all members: see proc_pid_stat(5)."""
    lines = (Path(f"/proc/{staged.pid(name)}/stat").read_text(encoding="ascii") for name in staged.names)
    return sum(int(ticks) for line in lines for ticks in line.split()[13:15]) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    main()

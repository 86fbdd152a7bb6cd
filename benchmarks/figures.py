"""Holds, saves and loads the benchmark's results. It uses only the standard library, because plot.py imports it."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

RESULTS = Path(__file__).parent / "results"
MEMBERS = 3
"""The number of members in each cluster."""
OURS, ANSIBLE, PYINFRA, FLOOR = PROGRAMS = ("nornir-etcd", "ansible-core", "pyinfra", "floor")
FIRST, SECOND, VERIFY = CASES = ("first deploy", "second deploy", "verify")
RSA = "verify, RSA key"
IMPORTS = "imports"
WITH_SSH, WITHOUT_SSH = MODES = ("with SSH", "without SSH")
START = "one cluster"
FLEET = "all clusters"
RESTORE, SLOW_RESTORE = DATA_CASES = ("restore", "restore, slow link")
BY_HAND = "by hand"
GZIP_ONLY = "hosts without zstd"
MB = 1_000_000


@dataclass
class Cost:
    """The cost of one run."""

    wall: float = 0.0
    cpu: float = 0.0  # CPU seconds of the controller with all its child processes.
    host_cpu: float = 0.0  # CPU seconds of the SSH sessions on all hosts, with their commands.
    memory: float = 0.0  # Peak RSS of the controller's largest process in MiB; not measured for plain SSH.
    handshakes: int = 0  # The highest number of SSH logins on any host.
    commands: int = 0  # The highest number of SSH commands on any host.
    sent: int = 0  # Bytes from the controller to all hosts; only measured for restores.


@dataclass
class Figures:
    """The results of all runs with one number of hosts.

    Attributes:
        hosts: the number of hosts in the inventory.
        setting: the date, the machine and the versions.
        runs: the costs, by case and program, or by mode and inventory. Runs at the same index belong to one round, and
            a program with fewer runs took part in the first rounds.
        failures: the program's name for each attempt that failed and was discarded.
        round_trip_ms: the measured round trip between controller and hosts; 0 on a LAN.
        round_trips: the number of round trips that a run waits for, by program and case.
        megabits: the measured Mbit/s of a limited link; 0 without a limit.
    """

    hosts: int
    setting: str
    runs: dict[str, dict[str, list[Cost]]] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)
    round_trip_ms: float = 0.0
    round_trips: dict[str, dict[str, int]] = field(default_factory=dict)
    megabits: float = 0.0

    def add(self, case: str, who: str, cost: Cost) -> None:
        """Store the cost of a run, and print it."""
        self.runs.setdefault(case, {}).setdefault(who, []).append(cost)
        print(f"{self.hosts} hosts, {case}, {who}: {cost.wall:.2f} s, CPU {cost.cpu:.2f} s", flush=True)

    def values(self, case: str, who: str, quantity: str) -> list[float]:
        """Return one field of `Cost` for each round."""
        return [getattr(cost, quantity) for cost in self.runs[case][who]]

    def per_host(self, mode: str, quantity: str) -> list[float]:
        """Return for each round of a scale run what one more host costs, beyond a run with one cluster."""
        rounds = zip(self.values(mode, FLEET, quantity), self.values(mode, START, quantity), strict=True)
        return [(fleet - start) / (self.hosts - MEMBERS) for fleet, start in rounds]


def save(name: str, content: dict[str, Any], folder: Path) -> None:
    """Save the results of one part of the benchmark as NAME.json, rounded to four decimals."""
    folder.mkdir(exist_ok=True)
    rounded = json.loads(json.dumps(content), parse_float=lambda text: round(float(text), 4))
    (folder / f"{name}.json").write_text(json.dumps(rounded) + "\n", encoding="utf-8")


def read(name: str, folder: Path) -> dict[str, Any]:
    """Return the saved results of one part of the benchmark."""
    content: dict[str, Any] = json.loads((folder / f"{name}.json").read_text(encoding="utf-8"))
    return content


def load(part: str, folder: Path) -> list[Figures]:
    """Return the saved figures of `compare`, `distance`, `restore` or `scale`, fewest hosts first."""
    saved = []
    for path in folder.glob(f"{part}-*.json"):
        content = read(path.stem, folder)
        for sides in content["runs"].values():
            sides.update({who: [Cost(**cost) for cost in costs] for who, costs in sides.items()})
        saved.append(Figures(**content))
    return sorted(saved, key=lambda figures: figures.hosts)

"""`python -m benchmarks`: run the cases, print ratios and write all figures as JSON."""

from __future__ import annotations

import argparse
import json
import os
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, fields
from datetime import datetime, timezone
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

from benchmarks import restarts
from benchmarks.cost import Cost
from benchmarks.floor import Floor
from benchmarks.subject import MEMBERS, Subject
from nornir_etcd.lab import Lab

if TYPE_CHECKING:
    from collections.abc import Iterator

RESULTS = Path(__file__).parent / "results"
Case = tuple[str, Callable[[], Cost]]
Figures = dict[str, dict[str, list[Cost]]]


@contextmanager
def lab_of(hosts: int) -> Iterator[tuple[Lab, Subject, Floor]]:
    """Create a lab with its images on every host, a workspace for nornir-etcd, and the floor."""
    made = Lab(f"bench-{os.getpid()}", hosts, preload=True, until_exit=True)
    made.up()
    try:
        with tempfile.TemporaryDirectory(prefix="bench-") as directory:
            yield made, Subject(made, Path(directory)), Floor(made)
    finally:
        made.down()


def wipe(lab: Lab) -> None:
    """Reset all hosts."""
    with ThreadPoolExecutor(max_workers=MEMBERS) as pool:
        list(pool.map(lambda node: lab.wipe(node.name), lab.nodes))


def small(runs: int, figures: Figures) -> None:
    """Measure one cluster: a first deployment, a second one, and verify, with nornir-etcd and the floor in turn."""
    with lab_of(MEMBERS) as (lab, subject, floor):
        subject.run(
            "deploy"
        )  # not measured: fills bytecode and page cache, and creates the files that the floor copies
        floor.keep_files()
        for _ in range(runs):
            wipe(lab)
            add(figures, "first deploy, 3 hosts", "floor", floor.deploy())
            wipe(lab)
            subject.forget()
            add(figures, "first deploy, 3 hosts", "program", subject.run("deploy"))
            floor.keep_files()
            add(figures, "second deploy, 3 hosts", "floor", floor.deploy_again())
            add(figures, "second deploy, 3 hosts", "program", subject.run("deploy"))
            add(figures, "verify, 3 hosts", "floor", floor.verify())
            add(figures, "verify, 3 hosts", "program", subject.run("verify"))


def large(hosts: int, runs: int, figures: Figures) -> None:
    """Measure verify with many clusters."""
    # All members share this machine's cores, so they need a longer timeout than members with their own.
    patient = ("--set", "etcd_timeout=60")
    with lab_of(hosts) as (_, subject, floor):
        for cluster in subject.clusters:  # one at a time: all at once would exceed even this timeout
            subject.run("deploy", *patient, "--filter", f"deploy_name={cluster}")
        floor.verify()
        for _ in range(runs):
            add(figures, f"verify, {hosts} hosts", "floor", floor.verify())
            add(figures, f"verify, {hosts} hosts", "program", subject.run("verify", *patient))


def add(figures: Figures, case: str, who: str, cost: Cost) -> None:
    """Store the cost of a run, and print it."""
    figures.setdefault(case, {}).setdefault(who, []).append(cost)
    print(f"{case}: {who}: {cost.wall:.2f} s, CPU {cost.cpu:.2f} s, load {os.getloadavg()[0]:.1f}", flush=True)


def medians(costs: list[Cost]) -> dict[str, float]:
    """Return the median of each figure."""
    return {field.name: round(median(getattr(cost, field.name) for cost in costs), 3) for field in fields(Cost)}


def table(figures: Figures) -> str:
    """Return the medians as a table, ratios first."""
    lines = [
        "| medians | wall: ratio | program s | floor s | CPU: ratio | program s | floor s | handshakes | commands |",
        "|---|---|---|---|---|---|---|---|---|",
    ]
    for case, sides in figures.items():
        program, floor = medians(sides["program"]), medians(sides["floor"])
        cells = [case]
        for what in ("wall", "cpu"):
            ratio = program[what] / floor[what]
            cells += [f"**{ratio:.2f}**", f"{program[what]:.2f}", f"{floor[what]:.2f}"]
        cells += [f"{program['handshakes']:g}", f"{program['commands']:g}"]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    parser.add_argument(
        "--runs", type=int, default=5, help="runs of each case; 0 leaves only the restarts (default: 5)"
    )
    parser.add_argument(
        "--hosts", type=int, default=30, help="hosts for the case with many clusters; 0 skips it (default: 30)"
    )
    parser.add_argument("--no-restarts", action="store_true", help="skip the restarts beside API servers (6 minutes)")
    chosen = parser.parse_args()
    figures: Figures = {}
    if chosen.runs:
        small(chosen.runs, figures)
    if chosen.runs and chosen.hosts:
        large(chosen.hosts, chosen.runs, figures)
    pauses = {}
    if not chosen.no_restarts:
        with lab_of(MEMBERS) as (lab, subject, _):
            pauses = restarts.measure(lab, subject)
    now = datetime.now(tz=timezone.utc)
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"{now:%Y-%m-%dT%H%M%SZ}.json"
    cases = {
        case: {
            who: {"medians": medians(costs), "runs": [asdict(cost) for cost in costs]} for who, costs in sides.items()
        }
        for case, sides in figures.items()
    }
    content = {"taken_at": now.isoformat(), "cores": os.cpu_count(), "load": os.getloadavg(), "cases": cases}
    content["restarts"] = {case: figure._asdict() for case, figure in pauses.items()}
    path.write_text(json.dumps(content, indent=2) + "\n", encoding="utf-8")
    print("", *filter(None, (figures and table(figures), pauses and restarts.table(pauses))), path, sep="\n\n")


if __name__ == "__main__":
    main()

"""Run each operation whose time grows with the database once, with the default timeouts, and print its cost.

The disk needs twice the database for each member, and once more for the controller. BENCH_PROGRAM names another
nornir-etcd than the one that `make bench` installs.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.cost import SECONDS, RunFailed
from benchmarks.services import DATA, NAME, RESTORE, STOP, Services
from benchmarks.subject import PROGRAM
from nornir_etcd.lab import Lab, LabError
from tests.contract.releases import newer_patch, programs

if TYPE_CHECKING:
    from benchmarks.figures import Cost

MIB = 2**20
GIB = 2**30
LOSE_DATA = f"{STOP} && find {DATA} -mindepth 1 -delete"


def _backup(cluster: Services) -> Cost:
    return cluster.run_with_steps("backup", "create")


def _test_on_controller(cluster: Services) -> Cost:
    return cluster.run("backup", "check", "--rehearse", with_etcd=True)


def _test_on_host(cluster: Services) -> Cost:
    return cluster.run("backup", "check", "--rehearse", "--set", f"etcd_rehearsal_host={cluster.lab.nodes[-1].name}")


def _rehearse(cluster: Services) -> Cost:
    release = newer_patch()
    source = programs(release, cluster.directory)
    return cluster.run_with_steps("upgrade", "--to", release, "--rehearse-only", "--set", f"etcd_programs={source}")


def _restore(cluster: Services) -> Cost:
    if not any(cluster.directory.glob("backups/*/*.tar.zst")):
        raise RunFailed("there is no backup, so the members keep their data; run the operation backup first")
    cluster.on_hosts(LOSE_DATA)
    cost = cluster.run_with_steps(*RESTORE)
    cluster.check_keys()
    return cost


def _recover(cluster: Services) -> Cost:
    lost = cluster.lab.nodes[1:]
    if not lost:
        raise RunFailed("a single member cannot lose its quorum; use at least 2 members")
    for node in lost:
        node.run(LOSE_DATA, timeout=SECONDS)
    cost = cluster.run_with_steps("recover", "--confirm", NAME)
    cluster.check_keys()
    return cost


OPERATIONS = {
    "backup": _backup,
    "test-on-controller": _test_on_controller,
    "test-on-host": _test_on_host,
    "rehearsal": _rehearse,
    "restore": _restore,
    "recover": _recover,
}


def main() -> int:
    """Run the operations, and return the exit code: 1 if any has failed."""
    options = _options()
    lab = Lab(f"large-{options.mib}-{options.members}", options.members, systemd=True, until_exit=not options.keep)
    with ExitStack() as stack:
        if options.keep:
            directory = options.keep.resolve() / lab.name
            print(f"Afterwards, run `nornir-etcd lab down --name {lab.name}`, and delete {directory}.", flush=True)
        else:
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
            stack.callback(lab.down)
        cluster = _filled(lab, directory, options.mib * MIB)
        successes = [_measure(name, cluster) for name in options.only]
    return 0 if all(successes) else 1


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.large_database", description=__doc__)
    parser.add_argument("mib", type=int, help="size of the database in MiB")
    parser.add_argument("members", type=int, help="number of members")
    parser.add_argument("--only", nargs="+", choices=OPERATIONS, default=OPERATIONS, help="run these, in this order")
    keep = "keep the lab, and its workspace below DIR; the next run with the same size, members and DIR uses them"
    parser.add_argument("--keep", type=Path, metavar="DIR", help=keep)
    options = parser.parse_args()
    if min(options.mib, options.members) < 1:
        parser.error(f"expected at least 1 MiB and 1 member, found {options.mib} and {options.members}")
    if not PROGRAM.exists():
        parser.error(f"{PROGRAM} is missing; run `make bench BENCH=--help`, or set BENCH_PROGRAM")
    return options


def _filled(lab: Lab, directory: Path, size: int) -> Services:
    """Return the cluster that an earlier run has kept, or else a new one."""
    marker = directory / "filled"
    if marker.exists() and lab.is_up():
        return Services(lab, directory, size)
    started = time.monotonic()
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(mode=0o700, parents=True)
    lab.up()
    cluster = Services(lab, directory, size)
    cluster.create()
    marker.touch()
    print(f"Created {cluster.keys:,} keys on each member in {time.monotonic() - started:.0f} s.", flush=True)
    return cluster


def _measure(name: str, cluster: Services) -> bool:
    """Run an operation, print its cost or its error, and return whether it has succeeded."""
    started = time.monotonic()
    try:
        cluster.remove_old_data()
        print(f"\n{name} starts with {shutil.disk_usage(cluster.directory).free / GIB:.0f} GiB free", flush=True)
        cost = OPERATIONS[name](cluster)
    except (RunFailed, LabError) as error:
        print(f"{name}: FAILED after {time.monotonic() - started:.0f} s: {error}", flush=True)
        return False
    for line in cluster.output.read_text(encoding="utf-8").splitlines()[-3:]:
        print(f"    {line}")
    times = f"{cost.wall:.1f} s, {cost.wall * GIB / cluster.size:.1f} s/GiB, CPU {cost.cpu:.1f} s"
    print(f"{name}: {times}, peak RSS {cost.memory:.0f} MiB", flush=True)
    return True


if __name__ == "__main__":
    sys.exit(main())

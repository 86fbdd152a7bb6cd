"""`python -m benchmarks.reading`, as root: what a writer notices of each command that only reads.

A client writes through each of three members, 10 ms after its last answer. The longest wait grows with the time that is
watched, so each command is compared with the idle run whose length is nearest. The hosts and the controller share the
cores, so any work delays the writer. The cases "busy" show by how much: each host starts programs that do nothing.
The controller's files are in memory, because it would have a disk of its own.

`python -m benchmarks.reading scans` instead lets all members scan small databases that are not in the page cache. It
shows up to which size that may be done (`nornir_etcd.observe.hashes.MAX_SCANNED_BYTES`).
"""

from __future__ import annotations

import argparse
import os
import re
import shlex
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, NamedTuple

from benchmarks.cost import SECONDS, run
from benchmarks.services import DATA, NAME, Services
from benchmarks.subject import PROGRAM, PYTHON
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.compaction import COMPACTED_KEY
from nornir_etcd.etcd_client.connection import Etcd
from nornir_etcd.etcd_client.revisions import newest_revision
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import newer_patch, programs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from etcd3 import MultiEndpointEtcd3Client

PAUSE_SECONDS = 0.01
SCANNED_MIB = (0.5, 1, 2, 8)
IN_MEMORY = "/dev/shm"  # noqa: S108 - only as the parent of private folders
REFERENCE_SECONDS = (4, 25)
IDLE, BUSY = ([f"{kind}, {seconds} s" for seconds in REFERENCE_SECONDS] for kind in ("idle", "busy"))
SCAN = "HashKV, on all members"
KEPT = "verify, with kept hashes"
COMMANDS = (
    "verify",
    "verify --check cis",
    "verify --check cluster.hash",
    "members status",
    "members plan",
    "certs status",
    "safe-to-stop node-1",
    "deploy --dry-run",
    "deploy",
    "maintain --dry-run",
    "upgrade --dry-run",
    "kernels.py",
    "diagnose",
    "usage",
    "backup create",
    "backup check --rehearse",
    "restore --dry-run",
    "nightly",
    KEPT,
    SCAN,
)
# process_madvise(2) with MADV_PAGEOUT is the only way to evict pages that etcd has mapped, without a restart.
_EVICT = f"""
import ctypes, os, sys
pid = int(sys.argv[1])
(span,) = (line.split()[0] for line in open(f"/proc/{{pid}}/maps") if line.rstrip().endswith("snap/db"))
file = os.open("{DATA}/member/snap/db", os.O_RDONLY)
os.fsync(file)
vector = (ctypes.c_size_t * 2)(int(span.split("-")[0], 16), os.fstat(file).st_size)
syscall = ctypes.CDLL(None).syscall  # Not every build of Python has os.pidfd_open, which is 434.
assert syscall(440, syscall(434, pid, 0), vector, 1, 21, 0) > 0
os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
"""


class Sample(NamedTuple):
    """One run of a case."""

    seconds: float
    wait: float
    scans: int


def main() -> None:
    """Print a table with the medians of some rounds."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.reading", description=__doc__)
    parser.add_argument("cases", nargs="*", metavar="CASE", help="scans, or some of the commands (default: all)")
    parser.add_argument("--size", type=int, default=1000, metavar="MB")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--cold", action="store_true", help="evict the databases from the page cache before each run")
    options = parser.parse_args()
    os.environ["TMPDIR"] = IN_MEMORY
    if options.cases == ["scans"]:
        for mib in SCANNED_MIB:
            print(f"\n{mib} MiB")
            _print_table(_measure([*IDLE[:1], SCAN], int(mib * 2**20), options.runs, is_cold=True))
    else:
        cases = [*IDLE, *BUSY, *(options.cases or COMMANDS)]
        _print_table(_measure(cases, options.size * 10**6, options.runs, is_cold=options.cold))


def _measure(cases: list[str], size: int, runs: int, *, is_cold: bool) -> dict[str, list[Sample]]:
    """Let the cases take turns. The one with kept hashes comes last, because its compactions change the others."""
    samples: dict[str, list[Sample]] = {case: [] for case in cases}
    turns = sorted(cases * runs, key=lambda case: case == KEPT)
    with _cluster(size) as (cluster, clients):
        for case in turns:
            if case == KEPT and not samples[KEPT]:
                _compact_as_kubernetes(clients[0])
            if case == SCAN and size <= max(SCANNED_MIB) * 2**20:  # The writer's history would multiply that size.
                clients[0].compact(newest_revision(clients[0], timeout=SECONDS), physical=True)
                time.sleep(1)
            if is_cold:
                cluster.on_hosts(f"python3 -c {shlex.quote(_EVICT)} $(systemctl show --value -p MainPID etcd)")
            work = partial(_scan, clients) if case == SCAN else _work(case, cluster)
            scans = _count_scans(cluster)
            samples[case].append(Sample(*_longest_wait(clients, work), _count_scans(cluster) - scans))
            print(case, samples[case][-1], file=sys.stderr, flush=True)
    return samples


def _print_table(samples: dict[str, list[Sample]]) -> None:
    medians = {case: Sample(*map(median, zip(*runs, strict=True))) for case, runs in samples.items()}
    idle_runs = [sample for case, sample in medians.items() if case in IDLE]
    print("| beside the writer | time, s | longest wait, ms | ratio to idle | scans |\n|" + " --- |" * 5)
    for case, sample in medians.items():
        distances = [abs(idle.seconds - sample.seconds) for idle in idle_runs]
        ratio = sample.wait / idle_runs[distances.index(min(distances))].wait
        waits = sorted(round(1000 * run.wait) for run in samples[case])
        spread = f"{1000 * sample.wait:.0f} ({waits[0]} to {waits[-1]})"
        print(f"| {case} | {sample.seconds:.1f} | {spread} | {ratio:.1f} | {sample.scans:.0f} |", flush=True)


@contextmanager
def _cluster(size: int) -> Iterator[tuple[Services, list[MultiEndpointEtcd3Client]]]:
    with ExitStack() as stack:
        lab = stack.enter_context(lab_for_tests("-bench", systemd=True))
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir=IN_MEMORY))
        cluster = Services(lab, Path(folder), size)
        cluster.create()
        cluster.run("backup", "create")
        cluster.remove_old_data()
        files = cluster.directory / "certs" / NAME
        extras = {"cacert": f"{files}/ca.pem", "cert": f"{files}/client.pem", "key": f"{files}/client-key.pem"}
        clients = []
        for node in lab.nodes:
            plugin = stack.enter_context(closing(Etcd()))
            plugin.open(node.address, None, None, 22, None, extras=extras | {"port": 2379})
            clients.append(plugin.connection)
        yield cluster, clients


def _work(name: str, cluster: Services) -> Callable[[], object]:
    if name in IDLE:
        return partial(time.sleep, REFERENCE_SECONDS[IDLE.index(name)])
    if name in BUSY:
        loop = f"timeout {REFERENCE_SECONDS[BUSY.index(name)]} sh -c 'while /bin/true; do :; done' || true"
        return partial(cluster.on_hosts, loop)
    argv: list[str | Path] = [PROGRAM, *("verify" if name == KEPT else name).split()]
    if name == "kernels.py":
        argv = [PYTHON, Path(__file__).parent.parent / "runbooks" / name]
    elif name.startswith("upgrade"):
        argv += ["--to", newer_patch(), "--set", f"etcd_programs={programs(newer_patch(), cluster.directory)}"]
    return partial(run, argv, cluster.directory, log=cluster.output)


def _scan(clients: list[MultiEndpointEtcd3Client]) -> None:
    """Let all members scan at once. The pauses around that make the case as long as the short idle run."""
    time.sleep(REFERENCE_SECONDS[0] / 2)
    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(partial(rpc.hash_kv, revision=0, timeout=SECONDS), clients))
    time.sleep(REFERENCE_SECONDS[0] / 2)


def _compact_as_kubernetes(client: MultiEndpointEtcd3Client) -> None:
    for _ in range(2):
        revision = newest_revision(client, timeout=SECONDS)
        client.put(COMPACTED_KEY, str(revision))
        client.compact(revision, physical=True)
    time.sleep(10)  # The other members may take longer.


def _count_scans(cluster: Services) -> int:
    texts = (node.run("curl -s http://127.0.0.1:2381/metrics").stdout for node in cluster.lab.nodes)
    counts = (re.findall(r"(?m)^etcd_mvcc_hash_rev_duration_seconds_count (\d+)", text)[0] for text in texts)
    return sum(map(int, counts))


def _longest_wait(clients: list[MultiEndpointEtcd3Client], work: Callable[[], object]) -> tuple[float, float]:
    """Return the seconds that some work takes, and those of the slowest write meanwhile."""
    stop = threading.Event()

    def write(client: MultiEndpointEtcd3Client) -> float:
        longest = 0.0
        while not stop.wait(PAUSE_SECONDS):
            began = time.monotonic()
            rpc.call_etcd(client, "KV/Txn", SECONDS, success=[{"request_put": {"key": b"writer", "value": bytes(500)}}])
            longest = max(longest, time.monotonic() - began)
        return longest

    with ThreadPoolExecutor(len(clients)) as pool:
        waits = pool.map(write, clients)
        began = time.monotonic()
        try:
            work()
        finally:
            stop.set()
        return time.monotonic() - began, max(waits)


if __name__ == "__main__":
    main()

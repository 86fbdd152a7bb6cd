"""What `usage` costs on a database of 2 GiB and a million keys: memory, time, and the latency of other clients.

Only the live databases are in the page cache. Each client writes 500 bytes or reads, 20 ms after its last answer.
"""

from __future__ import annotations

import os
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from statistics import median, quantiles
from typing import TYPE_CHECKING, Any

from benchmarks.cost import SECONDS, run
from benchmarks.figures import MEMBERS, Cost
from benchmarks.kubernetes_data import fill
from benchmarks.subject import PROGRAM
from nornir_etcd.etcd_client import rpc
from nornir_etcd.report.document import from_json
from nornir_etcd.report.figures import size
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.releases import AT_HAND, programs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from etcd3 import MultiEndpointEtcd3Client

FLAGS = ("--quota-backend-bytes=8589934592", "--heartbeat-interval=100", "--election-timeout=1000")
SMALL = 0.01
"""The share of the keys in a second, small database, which shows whether memory grows with the number of keys."""
QUIET = 30
PAUSE = 0.02
"""`QUIET` is how long clients are measured without `usage`, and `PAUSE` the time between requests, in seconds."""
SOURCES = LIVE, SNAPSHOT, BACKUP = ("live", "snapshot", "backup")
FIGURES = ("median", "99th percentile", "slowest")

_LAUNCHER = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
with open("peak", "w") as file:
    print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss, file=file)
"""

Figures = dict[str, list[float]]
"""The measured values of all rounds, keyed by the name of the quantity."""


def measure(runs: int, share: float = 1) -> tuple[str, Figures]:
    """Measure `usage` on each source. Return a description of the database, and the figures."""
    figures: Figures = {}
    with _filled(share * SMALL) as (cluster, files):
        for source in SOURCES:
            _add(figures, f"{source} small MiB", _cost(_command(cluster, files.get(source)), cluster.directory).memory)
    with _filled(share) as (cluster, files):
        for _ in range(runs):
            _live_round(cluster, figures)
            for source, path in files.items():
                _offline_round(source, path, figures)
        report = from_json((cluster.directory / "usage.json").read_text(encoding="utf-8"))
    usage = report.clusters[0].usage
    assert usage  # noqa: S101 - the command has succeeded
    return (
        f"etcd {report.members[0].version}, {usage.total.key_count:,} keys, a database of {size(usage.db_size)}",
        figures,
    )


@contextmanager
def _filled(share: float) -> Iterator[tuple[EtcdCluster, dict[str, Path]]]:
    """Yield a cluster with this share of a million keys, and a snapshot and a backup of it."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        cluster = EtcdCluster(folder, MEMBERS, flags=FLAGS)
        binary = programs(AT_HAND[-1], folder) / "etcd"
        for node in cluster.nodes:
            node.binary = binary
        with cluster, closing(cluster.open(cluster.nodes[0])) as plugin:
            cluster.wait_healthy()
            fill(plugin.connection, share)
            cluster.wait_healthy()
            with (folder / "snapshot.db").open("wb") as file:
                file.writelines(answer.blob for answer in rpc.snapshot(plugin.connection, timeout=SECONDS))
            run([PROGRAM, "backup", "create", *_endpoints(cluster), "--set", "etcd_timeout=60"], folder)
            os.sync()
            yield cluster, {SNAPSHOT: folder / "snapshot.db", BACKUP: next(folder.glob("backups/*/*.tar.zst"))}


def _endpoints(cluster: EtcdCluster) -> list[str | Path]:
    files = cluster.client_files
    addresses = ",".join(node.address for node in cluster.nodes)
    return ["--endpoints", addresses, "--cacert", cluster.ca.path, "--cert", files.cert, "--key", files.key]


def _command(cluster: EtcdCluster, path: Path | None = None) -> list[str | Path]:
    return [PROGRAM, "usage", *(["--from", path] if path else [*_endpoints(cluster), "--output", "usage.json"])]


def _cost(argv: list[str | Path], folder: Path) -> Cost:
    """Measure a program through a small launcher, because a child's peak RSS is at least that of its parent."""
    cost = run([sys.executable, "-S", "-c", _LAUNCHER, *argv], folder)
    return replace(cost, memory=int((folder / "peak").read_text(encoding="ascii")) / 1024)


def _live_round(cluster: EtcdCluster, figures: Figures) -> None:
    """Measure the clients alone, and then beside `usage`. The databases are in the page cache, as etcd expects."""
    for path in cluster.directory.glob("*/member/snap/db"):
        _seconds_to_read(path)
    with _clients(cluster, figures, "alone"):
        time.sleep(QUIET)
    with _clients(cluster, figures, "beside"):
        cost = _cost(_command(cluster), cluster.directory)
    _add(figures, f"{LIVE} s", cost.wall)
    _add(figures, f"{LIVE} MiB", cost.memory)


@contextmanager
def _clients(cluster: EtcdCluster, figures: Figures, case: str) -> Iterator[None]:
    """Measure client latency during the block, on the leader and on the first follower, which `usage` reads."""
    stop = threading.Event()
    with ExitStack() as stack:
        clients = [stack.enter_context(closing(cluster.open(node))).connection for node in cluster.nodes]
        statuses = {client: rpc.member_status(client, timeout=SECONDS) for client in clients}
        first, *_, leader = sorted(clients, key=lambda client: statuses[client].leader == statuses[client].member_id)
        requests = {
            f"{verb}, {member}": partial(request, client)
            for member, client in (("leader", leader), ("member that is read", first))
            for verb, request in (("write", _write), ("read", _read))
        }
        pool = stack.enter_context(ThreadPoolExecutor(len(requests)))
        stack.callback(stop.set)
        results = {name: pool.submit(_milliseconds, request, stop) for name, request in requests.items()}
        yield
    for name, result in results.items():
        times = result.result()
        for figure, value in zip(
            FIGURES, (median(times), quantiles(times, n=100, method="inclusive")[-1], max(times)), strict=True
        ):
            _add(figures, f"{name}: {figure} {case}", value)


def _write(client: MultiEndpointEtcd3Client) -> None:
    put = {"key": b"/registry/leases/kube-node-lease/node", "value": bytes(500)}
    rpc.call_etcd(client, "KV/Txn", SECONDS, success=[{"request_put": put}])


def _read(client: MultiEndpointEtcd3Client) -> None:
    rpc.linearizable_read(client, timeout=SECONDS)


def _milliseconds(request: Callable[[], Any], stop: threading.Event) -> list[float]:
    times: list[float] = []
    while not stop.wait(PAUSE) and len(times) < SECONDS / PAUSE:
        start = time.monotonic()
        request()
        times.append(1000 * (time.monotonic() - start))
    return times


def _offline_round(source: str, path: Path, figures: Figures) -> None:
    """Time a plain read of a file, and then `usage --from` on it. The file is evicted from the page cache each time."""
    with path.open("rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        _add(figures, f"{source} read s", _seconds_to_read(path))
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    cost = _cost([PROGRAM, "usage", "--from", path], path.parent)
    _add(figures, f"{source} s", cost.wall)
    _add(figures, f"{source} MiB", cost.memory)


def _seconds_to_read(path: Path) -> float:
    start = time.monotonic()
    with path.open("rb", buffering=0) as file:
        for _ in iter(partial(file.read, 1024 * 1024), b""):
            pass
    return time.monotonic() - start


def _add(figures: Figures, name: str, value: float) -> None:
    figures.setdefault(name, []).append(value)
    print(f"usage, {name}: {value:.2f}", flush=True)


def tables(figures: Figures) -> str:
    """Return the costs of each source, and the latencies of the clients. Ratios are medians of the rounds' ratios."""

    def ratio(name: str, base: str) -> str:
        ratios = [value / other for value, other in zip(figures[name], figures[base], strict=True)]
        return f"**{median(ratios):.2f}** ({min(ratios):.2f} to {max(ratios):.2f})"

    def middle(name: str) -> str:
        return f"{median(figures[name]):.1f}"

    costs = [
        ["source", "memory, MiB", "with 1 % of the keys", "time, s", "only reading the file, s", "ratio"],
        ["---"] * 6,
    ]
    for source in SOURCES:
        read = f"{source} read s"
        file = [middle(read), ratio(f"{source} s", read)] if read in figures else ["", ""]
        costs.append([source, *(middle(f"{source} {name}") for name in ("MiB", "small MiB", "s")), *file])
    headings = ["client", "ratio of medians", *(f"{figure}, ms" for figure in FIGURES)]
    clients = [headings, ["---"] * len(headings)]
    for client in dict.fromkeys(name.partition(":")[0] for name in figures if ":" in name):
        pairs = (f"{middle(f'{client}: {name} alone')} → {middle(f'{client}: {name} beside')}" for name in FIGURES)
        clients.append([client, ratio(f"{client}: median beside", f"{client}: median alone"), *pairs])
    return "\n\n".join("\n".join(f"| {' | '.join(row)} |" for row in table) for table in (costs, clients))

"""Compares `restore` of a large database with the same work by hand.

- By hand, a restore sends the snapshot to all hosts at once, and restores it with a revision bump. Then it stops the
  members, moves the data, starts them and waits until all are healthy.
- nornir-etcd's backup has neither encryption nor a test restore. The bytes that are sent include headers.
- The slow link's rate is shared by all hosts, and the link runs on the same cores.
- The sides take turns, in reverse order in every second round. Before each run, old data is deleted and the disk is
  flushed. A restore finds its source in the page cache. Afterwards, the keys of each member are counted.
- By hand, the members start at once, so etcd's initial corruption check waits 7 s for each of the two peers. They also
  stop at once, and the leader waits 7 s for its transfer. nornir-etcd starts them apart, and stops the leader last.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks import services
from benchmarks.by_hand import ByHand
from benchmarks.cost import retried
from benchmarks.distance import bytes_sent, far_from, limit_rate
from benchmarks.figures import BY_HAND, GZIP_ONLY, MB, MEMBERS, OURS, RESTORE, SLOW_RESTORE, Cost, Figures
from nornir_etcd.lab import Lab

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

DEFAULT_MB = 965
RESTORERS = (OURS, BY_HAND, GZIP_ONLY)
"""The run by hand stands between the two runs that are compared with it."""


def measure(megabytes: int, rounds: int, setting: str) -> Iterator[Figures]:
    """Yield the figures after the rounds on a LAN, and again with one round on the slow link, which takes long."""
    lab = Lab(f"bench-{os.getpid()}", MEMBERS, systemd=True, until_exit=True)
    lab.up()
    try:
        with tempfile.TemporaryDirectory(prefix="bench-") as directory:
            cluster = services.Services(lab, Path(directory), megabytes * MB)
            cluster.create()
            yield from _compare(cluster, rounds, Figures(MEMBERS, setting))
    finally:
        lab.down()


def _compare(cluster: services.Services, rounds: int, figures: Figures) -> Iterator[Figures]:
    by_hand = ByHand(cluster)
    cluster.run("backup", "create")
    by_hand.save()
    database, backup = (path.stat().st_size / MB for path in (by_hand.snapshot, _newest_backup(cluster)))
    figures.setting += f", {cluster.keys:,} keys, a database of {database:.0f} MB, a backup of {backup:.0f} MB"
    for who in _alternating(RESTORERS, rounds):
        figures.add(RESTORE, who, retried(who, partial(_restore, who, cluster, by_hand), figures.failures))
    yield figures
    with far_from(cluster.lab) as milliseconds:
        figures.round_trip_ms = milliseconds
        figures.megabits = retried("the link", partial(limit_rate, cluster.lab), figures.failures)
        for who in RESTORERS:
            figures.add(SLOW_RESTORE, who, retried(who, partial(_restore, who, cluster, by_hand), figures.failures))
    yield figures


def _alternating(sides: Sequence[str], rounds: int) -> Iterator[str]:
    for number in range(rounds):
        yield from reversed(sides) if number % 2 else sides


def _restore(who: str, cluster: services.Services, by_hand: ByHand) -> Cost:
    """Measure a restore of the running cluster, and check the result without trusting the program."""
    cluster.add_key()
    cluster.remove_old_data()
    _read_into_cache(by_hand.snapshot if who == BY_HAND else _newest_backup(cluster))
    with cluster.without_zstd() if who == GZIP_ONLY else nullcontext():
        before = bytes_sent(cluster.lab)
        cost = by_hand.restore() if who == BY_HAND else cluster.run_with_steps(*services.RESTORE)
        cost.sent = bytes_sent(cluster.lab) - before
    cluster.check_keys()
    return cost


def _newest_backup(cluster: services.Services) -> Path:
    return max(cluster.directory.glob("backups/*/*.tar.zst"))


def _read_into_cache(path: Path) -> None:
    with path.open("rb") as file, Path(os.devnull).open("wb") as nowhere:
        shutil.copyfileobj(file, nowhere)

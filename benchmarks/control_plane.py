"""`python -m benchmarks.control_plane PART...`, as root: what the clients of real API servers notice of an operation.

The parts are restarts, rehearsals and defragmentation. Each case gets a new control plane from kubeadm.
The rehearsals need `mkfs.xfs`, which `.ci/packages bench` installs.
"""

from __future__ import annotations

import argparse
import os
import tempfile
import time
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.lab.clusters import kubeadm
from nornir_etcd.lab.machine import run_program
from nornir_etcd.testing import lab_for_tests
from tests.kubernetes.plane import HOSTS, Plane, eventually
from tests.lab.databases import MIB, statuses
from tests.lab.in_place import vary_group
from tests.lab.workspace import MANIFEST
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_etcd.lab.node import Node
    from tests.lab.workspace import Run

ETCDCTL = f"{kubeadm.CLIENT.etcdctl} --command-timeout=120s"  # A large compaction keeps a member busy for a while.
DISK_BYTES = 8 * 2**30
LARGE_MIB = 512
KEPT_MIB = 350
FREED_MIB = 500
FILL_SECONDS = 600
# This script upgrades a member as kubeadm does: it renames a changed manifest into place, and waits until a new
# container answers.
BY_HAND = """
old=$(crictl ps -q --name '^etcd$')
sed '/image:/s/:{former}/:{later}/' {manifest} >/etc/kubernetes/etcd.yaml && mv /etc/kubernetes/etcd.yaml {manifest}
until new=$(crictl ps -q --name '^etcd$') && [ "${{new:-$old}}" != "$old" ] && {etcdctl} endpoint health; do
    sleep 0.2
done
"""


@dataclass
class Row:
    """The figures of all runs of one case. Times are in seconds."""

    case: str
    run_seconds: list[float] = field(default_factory=list)
    member_seconds: list[float] = field(default_factory=list)
    pause_seconds: list[float] = field(default_factory=list)
    writes: int = 0
    failures: int = 0

    def measure(self, plane: Plane, operation: Callable[[Plane], list[float]]) -> None:
        """Add a run. The operation returns how long it has taken for each member."""
        writer = plane.writer
        writer.wait()
        failures = writer.failures
        began = time.time()
        self.member_seconds += operation(plane)
        self.run_seconds.append(time.time() - began)
        writer.wait()
        ended = time.time()
        pauses = writer.pauses(began, ended)
        self.pause_seconds += [pauses[host] for host in HOSTS]
        self.writes += len(writer.between(began, ended))
        self.failures += writer.failures - failures

    def __str__(self) -> str:
        spans = map(_span, (self.run_seconds, self.member_seconds, self.pause_seconds))
        failed = f"{self.failures:,} of {self.failures + self.writes:,}"
        return f"| {self.case} | {len(self.run_seconds)} | {' | '.join(spans)} | {failed} |"


def _span(seconds: list[float]) -> str:
    if len(seconds) > 1:
        return f"{min(seconds):.1f} to {max(seconds):.1f}"
    return f"{seconds[0]:.1f}" if seconds else ""


def restarts() -> Iterator[Row]:
    """Upgrade an almost empty cluster."""
    with _new_plane() as plane:
        yield _row("manifests replaced, as by kubeadm", plane, _upgrade_by_hand, runs=1)
    with _new_plane() as plane:
        yield _row("API servers with one member", plane, _upgrade, runs=1)
        yield _row("the same, again within ten minutes", plane, _upgrade, runs=2)
    with _new_plane() as plane:
        plane.run("apiservers")
        yield _row("API servers with all members", plane, _upgrade, runs=6)


def rehearsals() -> Iterator[Row]:
    """Rehearse an upgrade of a large database."""
    for case, reflink in (("XFS with reflinks", 1), ("XFS without reflinks", 0)):
        with _new_plane(xfs_options=f"reflink={reflink}") as plane:
            _put(plane, "kept", LARGE_MIB)
            _fill_page_cache(plane)
            yield _row(case, plane, _rehearse, runs=3)


def defragmentation() -> Iterator[Row]:
    """Defragment a large database."""
    for case, has_all_members, divert in (
        ("all members, clients diverted", True, "always"),
        ("all members, not diverted", True, "never"),
        ("one member", False, "never"),
    ):
        with _new_plane(is_upgraded=True) as plane:
            if has_all_members:
                plane.run("apiservers")
            vary_group(plane.workspace, etcd_divert_clients=divert)
            _put(plane, "kept", KEPT_MIB)
            yield _row(case, plane, _defragment, runs=3, prepare=_fragment)


@contextmanager
def _new_plane(*, is_upgraded: bool = False, xfs_options: str = "") -> Iterator[Plane]:
    with lab_for_tests("-bench", kubernetes=kubernetes_programs()) as lab, tempfile.TemporaryDirectory() as folder:
        if xfs_options:
            lab.each(lambda node: _mount_xfs(node, xfs_options))
        plane = Plane(lab, Path(folder))
        plane.build(plane.next_release if is_upgraded else plane.release)
        plane.adopt()
        yield plane


def _mount_xfs(node: Node, options: str) -> None:
    """Give a host a disk for etcd's data. The kernel removes it together with the host's mounts."""
    with tempfile.NamedTemporaryFile() as image:
        image.truncate(DISK_BYTES)
        device = run_program("losetup", "--find", "--show", "--direct-io=on", image.name).stdout.strip()
    try:
        run_program("mkfs.xfs", "-q", "-m", options, device)
        number = Path(device).stat().st_rdev
        node.run(f"mknod {device} b {os.major(number)} {os.minor(number)}")
        node.run(f"mkdir -p {kubeadm.DATA} && mount {device} {kubeadm.DATA} && chmod 700 {kubeadm.DATA}")
    finally:
        run_program("losetup", "--detach", device)


def _row(
    case: str,
    plane: Plane,
    operation: Callable[[Plane], list[float]],
    *,
    runs: int,
    prepare: Callable[[Plane], None] | None = None,
) -> Row:
    row = Row(case)
    with plane.writing():
        for _ in range(runs):
            if prepare:
                prepare(plane)
            row.measure(plane, operation)
    return row


def _put(plane: Plane, prefix: str, count: int) -> None:
    """Put keys with 1 MiB of random bytes, beside those of Kubernetes."""
    put = f"head -c {MIB} /dev/urandom | {ETCDCTL} put /{prefix}/$number >/dev/null"
    plane.lab.run(HOSTS[0], f"for number in $(seq {count}); do {put} || exit; done", timeout=FILL_SECONDS)


def _fragment(plane: Plane) -> None:
    _put(plane, "freed", FREED_MIB)
    plane.lab.run(HOSTS[0], f"{ETCDCTL} del --prefix /freed/ && {ETCDCTL} put /small value")
    revision = max(status["header"]["revision"] for status in statuses(plane.lab, ETCDCTL))
    plane.lab.run(HOSTS[0], f"{ETCDCTL} compact --physical {revision}", timeout=FILL_SECONDS)

    def is_free() -> bool:
        free = [status["dbSize"] - status["dbSizeInUse"] for status in statuses(plane.lab, ETCDCTL)]
        return min(free) > 0.9 * FREED_MIB * MIB

    eventually(is_free, "free space in every database")
    _fill_page_cache(plane)


def _fill_page_cache(plane: Plane) -> None:
    """Let the members read their new data once, so that the pause of that first read is not measured again."""
    plane.lab.each(lambda node: node.run(f"{kubeadm.CLIENT.etcdctl} --command-timeout=60s endpoint hashkv", timeout=90))


def _upgrade_by_hand(plane: Plane) -> list[float]:
    etcdctl = kubeadm.CLIENT.etcdctl  # With its short default timeout, so that it soon asks the new container.
    script = BY_HAND.format(former=plane.release, later=plane.next_release, manifest=MANIFEST, etcdctl=etcdctl)
    seconds = []
    for host in HOSTS:
        began = time.monotonic()
        plane.lab.run(host, script, timeout=300)
        seconds.append(time.monotonic() - began)
    return seconds


def _upgrade(plane: Plane) -> list[float]:
    """Change to the other release, so that the next call changes back."""
    run = plane.upgrade()
    plane.release, plane.next_release = plane.next_release, plane.release
    return _figure_of_each_member(run, "upgrade-member", "seconds")


def _rehearse(plane: Plane) -> list[float]:
    run = plane.run("upgrade", "--to", plane.next_release, "--rehearse-only")
    return _figure_of_each_member(run, "rehearse-upgrade", "seconds")


def _defragment(plane: Plane) -> list[float]:
    return _figure_of_each_member(plane.run("maintain"), "defragment", "pause_seconds")


def _figure_of_each_member(run: Run, action: str, key: str) -> list[float]:
    """Return a field of the steps with this action. A run that has skipped a member would look too fast."""
    steps = run.steps(action)
    if {step["host"] for step in steps} != set(HOSTS):
        raise SystemExit(f"expected the step {action} on every host, found:\n{run.out}")
    return [step[key] for step in steps]


PARTS = {part.__name__: part for part in (restarts, rehearsals, defragmentation)}


def main() -> None:
    """Print the rows of each part as they are measured."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.control_plane", description=__doc__)
    parser.add_argument("parts", nargs="+", choices=PARTS)
    for name in parser.parse_args().parts:
        print(f"| {name} | runs | whole run, s | one member, s | longest pause of an API server, s | failed writes |")
        for row in PARTS[name]():
            print(row, flush=True)


if __name__ == "__main__":
    main()

"""Measures how long each member and the API server on its host are unavailable during a rolling restart."""

from __future__ import annotations

import time
from statistics import median
from typing import TYPE_CHECKING, NamedTuple

from tests.lab import apiserver

if TYPE_CHECKING:
    from collections.abc import Callable

    from benchmarks.subject import Subject
    from nornir_etcd.lab import Lab

KUBELET_DELAY = "10-15"
"""Seconds after which a real kubelet starts a Pod that has replaced another."""
# This script restarts etcd as kubeadm does: it renames a changed manifest into place, and waits until a new container
# answers.
BY_HAND = """
cd /etc/kubernetes && old=$(crictl ps -q --name '^etcd$')
sed 's/--snapshot-count=/&1/' manifests/etcd.yaml >etcd.yaml && mv etcd.yaml manifests/
until new=$(crictl ps -q --name '^etcd$') && [ "${new:-$old}" != "$old" ] &&
    etcdctl --endpoints=https://127.0.0.1:2379 --cacert=pki/ca.pem --cert=pki/etcd.pem --key=pki/etcd-key.pem \
        endpoint health; do sleep 0.2; done
"""


class Restarts(NamedTuple):
    """The restart time per member, the median of the API servers' longest pauses, and their failed writes."""

    member: float
    pause: float
    failed: int


def measure(lab: Lab, subject: Subject) -> dict[str, Restarts]:
    """Restart the members of a new cluster with three methods. The lab has its images, and no cluster."""
    former, later = lab.versions[-2:]
    subject.run("deploy", "--set", f"etcd_version={former}")
    for node in lab.nodes:
        apiserver.place(lab, node.name, lingers=60)
        apiserver.await_mirrors(lab, node.name)
    subject.run("certs", "--set", f"etcd_version={former}")
    lab.set_delay(KUBELET_DELAY)

    def by_hand() -> None:
        for node in lab.nodes:
            lab.run(node.name, BY_HAND, timeout=300)

    figures = {"manifests replaced, as by kubeadm": _watched(lab, by_hand)}
    figures["upgrade, API servers with one member"] = _watched(lab, lambda: subject.run("upgrade", "--to", later))
    subject.run("apiservers", "--set", f"etcd_version={later}")
    figures["upgrade, API servers with all members"] = _watched(lab, lambda: subject.run("upgrade", "--to", former))
    return figures


def _watched(lab: Lab, restart: Callable[[], object]) -> Restarts:
    since = time.time()
    restart()
    seconds = time.time() - since
    names = [node.name for node in lab.nodes]
    time.sleep(1)  # Wait for the last API server's next write.
    pause = median(apiserver.longest_pause(lab, name, since) for name in names)
    failed = sum(line.time > since for name in names for line in apiserver.failures(lab, name))
    return Restarts(round(seconds / len(names), 1), round(pause, 1), failed)


def table(figures: dict[str, Restarts]) -> str:
    """Return the figures as a table, with ratios to the first row."""
    floor = next(iter(figures.values()))
    lines = [
        "| restart | one member: ratio | s | API server's pause: ratio | s | failed writes to etcd |",
        "|---" * 6 + "|",
    ]
    for case, (member, pause, failed) in figures.items():
        cells = (f"**{member / floor.member:.2f}**", member, f"**{pause / floor.pause:.2f}**", pause, failed)
        lines.append(f"| {case} | {' | '.join(map(str, cells))} |")
    return "\n".join(lines)

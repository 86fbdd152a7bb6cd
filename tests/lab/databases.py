"""Fills the databases of a lab's cluster, as clients do, and reads them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from tests.contract.releases import release_that_defragments
from tests.faults.faults import wait_for
from tests.lab.workspace import ETCDCTL

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

MIB = 2**20
SMALL = {"etcd_fragmentation_warning_bytes": MIB, "etcd_fragmentation_warning_percent": 45}
LOOPING = "/registry/configmaps/shop/state"
KEPT = "/registry/secrets/shop/kept"


def safe() -> dict[str, str]:
    """Return the setting for a release that may defragment while it runs."""
    return {"etcd_version": release_that_defragments()}


def statuses(lab: Lab, etcdctl: str = ETCDCTL) -> list[dict]:
    """Return the status of every member."""
    answers = json.loads(lab.run("node-1", f"{etcdctl} endpoint status --cluster -w json").stdout)
    return [answer["Status"] for answer in answers]


def sizes(lab: Lab, etcdctl: str = ETCDCTL) -> list[int]:
    """Return the bytes of every member's database."""
    return [status["dbSize"] for status in statuses(lab, etcdctl)]


def _put(etcdctl: str, key: str, size: int = 1_000_000) -> str:
    return f"head -c {size} /dev/zero | tr '\\0' x | {etcdctl} put {key} >/dev/null"


def put_hex_dumps(lab: Lab, count: int) -> None:
    """Put keys of about 1 MB, which compression reduces to about half."""
    dump = "head -c 300000 /dev/urandom | od -An -tx1"
    lab.run("node-1", f"for key in $(seq {count}); do {dump} | {ETCDCTL} put key-$key; done")


def fragment(lab: Lab, etcdctl: str = ETCDCTL, key: str = LOOPING) -> None:
    """Leave some 10 MiB of free space in every database."""
    lab.run("node-1", f"for n in $(seq 10); do {_put(etcdctl, key)} || exit; done; {etcdctl} put {key} small")
    lab.run(
        "node-1", f"{etcdctl} compact --physical {max(one['header']['revision'] for one in statuses(lab, etcdctl))}"
    )

    def is_free() -> bool:  # a member compacts in its own time, and frees pages with its next writes
        lab.run("node-1", f"{etcdctl} put small value")
        return all(one["dbSize"] - one["dbSizeInUse"] > 8 * MIB for one in statuses(lab, etcdctl))

    wait_for(is_free, "the space is free", 30)


def fill(lab: Lab, etcdctl: str = ETCDCTL, key: str = LOOPING, size: int = 1_000_000) -> None:
    """Write until etcd raises the alarm NOSPACE. With $n in the key, no revision is a former one."""
    lab.run("node-1", f"{etcdctl} put {KEPT} precious")
    # etcd compares the size of the file with the quota, and writes to the file every 100 ms.
    put = f"{_put(etcdctl, key, size)} || exit 0; sleep {size / 10_000_000}"
    lab.run("node-1", f"for n in $(seq {100_000_000 // size}); do {put}; done; exit 1", timeout=180)
    wait_for(lambda: "NOSPACE" in lab.run("node-1", f"{etcdctl} alarm list").stdout, "the alarm is raised", 10)


def is_repaired(lab: Lab, etcdctl: str = ETCDCTL) -> bool:
    """Whether there is no alarm, a write succeeds, and the key from before is there."""
    script = f"{etcdctl} alarm list; {etcdctl} put after repair; {etcdctl} get --print-value-only {KEPT}"
    return lab.run("node-1", script, check=False).stdout.split() == ["OK", "precious"]

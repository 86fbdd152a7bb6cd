"""The jobs as an operator types them, with etcd's own tools and OpenSSH. Each function returns its seconds.

They do the job and nothing else: no check before or after, and no report. All clusters are handled at once.
"""

from __future__ import annotations

import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from benchmarks.commands.preparations import followers, save_snapshot
from benchmarks.cost import SECONDS, run
from benchmarks.floor import ETCDCTL, PKI, etcdctl_for, ssh_everywhere

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from benchmarks.commands.site import Site
    from nornir_etcd.lab import Node


def read_hosts(site: Site) -> float:
    """Log in to every host, and ask its member for its health, its status and the members."""
    command = f"{ETCDCTL} endpoint health && {ETCDCTL} endpoint status && {ETCDCTL} member list"
    return ssh_everywhere(site.lab, lambda _: command).wall


def read_certificates(site: Site) -> float:
    """Log in to every host, and show when its certificates expire."""
    command = " && ".join(f"openssl x509 -noout -enddate -in {PKI}/{name}.pem" for name in ("ca", "etcd"))
    return ssh_everywhere(site.lab, lambda _: command).wall


def scan_host_keys(site: Site) -> float:
    """Run `ssh-keyscan`."""
    return run(["ssh-keyscan", *(node.address for node in site.lab.nodes)], site.directory).wall


def endpoint_health(site: Site) -> float:
    """Run `etcdctl endpoint health --cluster`."""
    return _etcdctl(site, lambda _: ["endpoint", "health", "--cluster"])


def member_list(site: Site) -> float:
    """Run `etcdctl member list`."""
    return _etcdctl(site, lambda _: ["member", "list"])


def defragment(site: Site) -> float:
    """Run `etcdctl defrag --cluster`."""
    return _etcdctl(site, lambda _: ["defrag", "--cluster", f"--command-timeout={SECONDS}s"])


def snapshot_save(site: Site) -> float:
    """Run `etcdctl snapshot save`."""
    for path in site.directory.glob("node-*.db"):
        path.unlink()
    return _etcdctl(site, lambda node: ["snapshot", "save", f"{node.name}.db"])


def snapshot_status(site: Site) -> float:
    """Run `etcdutl snapshot status`, which reads every key."""
    return run([site.programs / "etcdutl", "snapshot", "status", save_snapshot(site)], site.directory).wall


def snapshot_restore(site: Site) -> float:
    """Run `etcdutl snapshot restore` on the controller."""
    folder = site.directory / "restored"
    words = ["snapshot", "restore", str(save_snapshot(site)), f"--data-dir={folder}"]
    seconds = run([site.programs / "etcdutl", *words], site.directory).wall
    shutil.rmtree(folder)
    return seconds


def move_leader(site: Site) -> float:
    """Run `etcdctl move-leader`. Finding the leader and the new leader's ID is not timed."""
    cluster = site.clusters[0]
    others = followers(site, cluster)
    (leader,) = set(cluster) - set(others)
    member_id = site.ask(others[0], "endpoint status")[0]["Status"]["header"]["member_id"]
    return run([*etcdctl_for(leader, site.programs), "move-leader", f"{member_id:x}"], site.directory).wall


def restore(site: Site) -> float:
    """Restore a snapshot on all hosts of a cluster of services."""
    return site.by_hand.restore().wall


def _etcdctl(site: Site, words: Callable[[Node], Sequence[str]]) -> float:
    commands = [[*etcdctl_for(node, site.programs), *words(node)] for node, *_ in site.clusters]
    with ThreadPoolExecutor(len(commands)) as pool:
        began = time.monotonic()
        list(pool.map(lambda argv: run(argv, site.directory), commands))
        return time.monotonic() - began

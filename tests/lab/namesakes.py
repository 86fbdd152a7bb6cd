"""Processes on lab hosts that only have the names of etcd, the API server and the kubelet."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from tests.contract.releases import OWN, programs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from nornir_etcd.lab.node import Node

FOLDER = "/dev/shm/namesakes"  # noqa: S108 - on a lab host
AS_NOBODY = "setpriv --reuid=nobody --regid=nogroup --clear-groups"
NAMES = ("etcd", "kube-apiserver", "kubelet", "containerd")
FLAGS = "--listen-client-urls=https://0.0.0.0:2379 --data-dir=/var/lib/etcd --pod-manifest-path=/srv --etcd-prefix=/x"
USED = f"find {FOLDER}/*/bin -type f -atime -1"
"""Prints the programs that were run or copied. Either sets the time of their last access."""


def start(node: Node, command: str) -> int:
    """Start a command that `namesakes` ends, and return its process."""
    pid = node.run(f"cd {FOLDER}; setsid {command} >>log 2>&1 </dev/null & echo $! | tee -a pids").stdout
    return int(pid)


def forget_use(node: Node) -> None:
    node.run(f"touch -a -d 2000-01-01 {FOLDER}/*/bin/*")


def install_etcd(node: Node, directory: Path) -> str:
    """Give a host a real etcd that nothing else uses, and return its path."""
    node.run(f"mkdir -p {FOLDER}/real/bin && chmod -R 755 {FOLDER}/real && install -d -o nobody {FOLDER}/data")
    for name in ("etcd", "etcdutl"):
        node.write(f"{FOLDER}/real/bin/{name}", (programs(OWN, directory) / name).read_bytes(), 0o755)
    return f"{FOLDER}/real/bin/etcd"


def start_hidden_etcd(node: Node, directory: Path) -> int:
    """Start a real etcd as root, on the usual ports of a network of its own."""
    etcd = f"{install_etcd(node, directory)} --data-dir=data/hidden"
    pid = start(node, f"unshare --net sh -c 'ip link set lo up && exec {etcd}'")
    node.run(f"until grep -q 'ready to serve client requests' {FOLDER}/log; do sleep 0.1; done")
    forget_use(node)
    return pid


@contextmanager
def namesakes(lab: Lab) -> Iterator[None]:
    """Let the user nobody run copies of a shell under those names. None may be run, copied or ended meanwhile."""
    try:
        for node in lab.nodes:
            copy = f"for name in {' '.join(NAMES)} etcdutl etcdctl; do cp /bin/dash $name; done"
            node.run(f"umask 022; mkdir -p {FOLDER}/shell/bin && cd {FOLDER}/shell/bin && {copy} && chown -R nobody .")
            forget_use(node)
            for name in NAMES:
                start(node, f"{AS_NOBODY} {FOLDER}/shell/bin/{name} -c 'echo started; sleep 1d; :' {FLAGS}")
            node.run(f"until [ $(grep -c started {FOLDER}/log) = {len(NAMES)} ]; do sleep 0.05; done")
            assert len(node.run(USED).stdout.split()) == len(NAMES), "a start is noticed"
            forget_use(node)
        yield
        for node in lab.nodes:
            assert node.run(USED).stdout == ""
            node.run(f"kill -0 $(cat {FOLDER}/pids)")
    finally:
        for node in lab.nodes:
            node.run(f"for pid in $(cat {FOLDER}/pids); do kill -KILL -$pid; done; rm -rf {FOLDER}", check=False)

"""The baseline ("floor"): plain SSH copies the same files and runs the same commands as nornir-etcd.

It uses one OpenSSH connection per host (curve25519) for all commands, all hosts in parallel, and one tar per host. Then
it runs etcdctl on the host until it reports healthy. It plans nothing, checks nothing, issues no certificate and writes
no report.
"""

from __future__ import annotations

import io
import os
import subprocess
import tarfile
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.cost import SECONDS, RunFailed, children_cpu, measured
from benchmarks.figures import Cost

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from nornir_etcd.lab import Lab, Node

PKI = "/etc/kubernetes/pki"
MANIFEST = "etc/kubernetes/manifests/etcd.yaml"
STAGED = "etc/kubernetes/etcd.yaml"
ETCDCTL = (
    "etcdctl --dial-timeout=30s --command-timeout=60s --endpoints=https://127.0.0.1:2379 "
    f"--cacert={PKI}/ca.pem --cert={PKI}/etcd.pem --key={PKI}/etcd-key.pem"
)
COMPARE = "tar -df - -C / >/dev/null 2>&1; true"
PLACE = f"umask 077 && tar -xpf - -C / && mv /{STAGED} /{MANIFEST}"
# The timeout starts short, for a quick answer, and grows, for an overloaded lab.
AWAIT = (
    f"n=0; until {ETCDCTL} --command-timeout=$((1+n/5))s endpoint health; "
    "do sleep 0.1; n=$((n+1)); [ $n -lt 600 ] || exit 1; done"
)
# The data that nornir-etcd reads from a host too, with the same commands.
LOOK = (
    f"{ETCDCTL} endpoint health && {ETCDCTL} endpoint status -w json && {ETCDCTL} member list -w json && "
    f"sha256sum {PKI}/ca.pem {PKI}/etcd.pem {PKI}/etcd-key.pem /{MANIFEST} && "
    "crictl ps -a -o json && crictl images -o json"
)


class Floor:
    """Plain OpenSSH to a lab's hosts.

    Args:
        lab: the hosts.
    """

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self._files: dict[str, bytes] = {}
        self._options = _ssh_options(lab)

    def keep_files(self) -> None:
        """Store the current files of the hosts, for `deploy` to copy."""
        for node in self.lab.nodes:
            found = self._ssh(
                node.address, "tar -cf - -C / --exclude='var/lib/etcd/member/*' etc/kubernetes var/lib/etcd"
            )
            self._files[node.name] = _staged(found)

    def deploy(self) -> Cost:
        """Copy the files to empty hosts and wait until every member is healthy."""
        return self._everywhere(PLACE, AWAIT)

    def deploy_again(self) -> Cost:
        """Send the files to hosts that have them, compare them there, and read the members."""
        return self._everywhere(COMPARE, LOOK)

    def verify(self) -> Cost:
        """Read the members."""
        return self._everywhere(LOOK)

    def _everywhere(self, *commands: str) -> Cost:
        """Run commands on all hosts in parallel. Those that need the files get them on stdin."""
        with (
            tempfile.TemporaryDirectory(prefix="floor-") as sockets,
            measured(self.lab) as cost,
            ThreadPoolExecutor(max_workers=len(self.lab.nodes)) as pool,
        ):
            started = time.monotonic()
            list(pool.map(lambda node: self._on_one(node, f"{sockets}/{node.name}", commands), self.lab.nodes))
            cost.wall = time.monotonic() - started
        return cost

    def _on_one(self, node: Node, socket: str, commands: Sequence[str]) -> None:
        argv = ["ssh", *self._options, "-M", "-N", "-S", socket, node.address]
        with subprocess.Popen(argv, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as master:  # noqa: S603 - as above
            try:
                ends = time.monotonic() + SECONDS
                while not Path(socket).exists():
                    if master.poll() is not None or time.monotonic() > ends:
                        raise RunFailed(f"floor: {node.name}: no SSH connection")
                    time.sleep(0.005)
                for command in commands:
                    files = self._files[node.name] if command in {PLACE, COMPARE} else b""
                    self._ssh(node.address, command, "-S", socket, stdin=files)
            finally:
                master.kill()  # After SIGTERM, ssh may wait for the next packet.

    def _ssh(self, address: str, command: str, *options: str, stdin: bytes = b"") -> bytes:
        argv = ["ssh", *self._options, *options, address, command]
        done = subprocess.run(argv, input=stdin, capture_output=True, timeout=SECONDS, check=False)  # noqa: S603 - as above
        if done.returncode:
            raise RunFailed(f"floor: {address}: exit code {done.returncode}: {done.stderr.decode()}")
        return done.stdout


def etcdctl_for(node: Node, programs: Path) -> list[str]:
    """Return the command with which the controller asks a host's member, with that host's certificate."""
    pki = f"{node.root()}{PKI}"
    files = [f"--cacert={pki}/ca.pem", f"--cert={pki}/etcd.pem", f"--key={pki}/etcd-key.pem"]
    return [f"{programs}/etcdctl", f"--endpoints=https://{node.address}:2379", *files]


def ssh_everywhere(lab: Lab, command: Callable[[Node], str], stdin: Path = Path(os.devnull)) -> Cost:
    """Log in to all hosts at once, and run each host's command with a file as its input.

    Raises:
        RunFailed: an exit code was not 0.
    """

    def on_one(node: Node) -> None:
        argv = ["ssh", *_ssh_options(lab), node.address, command(node)]
        with stdin.open("rb") as file:
            done = subprocess.run(argv, stdin=file, capture_output=True, timeout=SECONDS, check=False)  # noqa: S603 - as above
        if done.returncode:
            raise RunFailed(f"ssh: {node.name}: exit code {done.returncode}: {done.stderr.decode()}")

    cpu = children_cpu()
    started = time.monotonic()
    lab.each(on_one)
    return Cost(time.monotonic() - started, children_cpu() - cpu)


def _ssh_options(lab: Lab) -> list[str]:
    return [
        *("-F", "none", "-i", str(lab.key_file), "-l", "root"),
        *("-o", f"UserKnownHostsFile={lab.known_hosts}", "-o", "StrictHostKeyChecking=yes"),
        *("-o", "IdentitiesOnly=yes", "-o", "BatchMode=yes", "-o", "KexAlgorithms=curve25519-sha256"),
    ]


def _staged(archive: bytes) -> bytes:
    """Return an archive with the manifest outside its folder, so that a kubelet never reads an incomplete one."""
    written = io.BytesIO()
    with tarfile.open(fileobj=io.BytesIO(archive)) as source, tarfile.open(fileobj=written, mode="w") as target:
        for entry in source:
            content = source.extractfile(entry) if entry.isfile() else None
            entry.name = STAGED if entry.name == MANIFEST else entry.name
            target.addfile(entry, content)
    return written.getvalue()

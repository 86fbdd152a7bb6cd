"""A control plane that the real kubeadm has built, with the workspace that `adopt` writes for it."""

from __future__ import annotations

import json
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import yaml

from nornir_etcd.lab.kubernetes import control_plane
from nornir_etcd.lab.provision import PAUSE_IMAGE
from nornir_etcd.testing import cannot_run
from tests.kubernetes.writer import ApiWriter
from tests.lab.adoption import adopt
from tests.lab.in_place import vary_group
from tests.lab.releases import NO_UPGRADE, upgrade_paths
from tests.lab.workspace import Run, Workspace

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

HOSTS = ("node-1", "node-2", "node-3")
COMMAND_TIMEOUT = 900
NO_OUTAGE = 15.0
"""Seconds without a write: one may time out (5 s), and the next meet an election. Without etcd it is 17 s or more."""


class Plane:
    """Three hosts with real kubelets. Their control plane gets the last but one release of etcd that the lab has."""

    writer: ApiWriter
    """Within `writing`."""

    def __init__(self, lab: Lab, directory: Path) -> None:
        self.lab = lab
        self.directory = directory
        self.workspace = Workspace(lab, directory / "etcd")
        path = max(upgrade_paths(lab.versions), key=len)
        if len(path) < 2:
            cannot_run(NO_UPGRADE)
        self.release, self.next_release = path[-2:]

    def build(self, version: str = "") -> None:
        """Let kubeadm build the control plane, with its own etcd."""
        began = time.time()
        control_plane.build(self.lab, version=version or self.release, size=len(HOSTS))
        print(f"kubeadm: {time.time() - began:.0f} s", flush=True)  # noqa: T201 - what the test measures

    def writing(self) -> ApiWriter:
        """Return a context manager in which a client writes through each API server."""
        self.writer = ApiWriter(self.lab, HOSTS, self.directory)
        return self.writer

    def adopt(self) -> Run:
        """Run `adopt` for the first host."""
        run = adopt(self.lab, self.directory)
        assert run.code == 0, run.out + run.err
        return run

    def run(self, *words: str) -> Run:
        """Run a command, which must succeed."""
        run = self.workspace.run(*words, timeout=COMMAND_TIMEOUT)
        assert run.code == 0, f"{words}\n{run.out}\n{run.err}"
        return run

    def upgrade(self, *words: str) -> Run:
        """Upgrade etcd to the next release, and set that in the inventory."""
        run = self.run("upgrade", "--to", self.next_release, *words)
        vary_group(self.workspace, etcd_version=self.next_release)
        return run

    @contextmanager
    def step(self, name: str) -> Iterator[dict[str, float]]:
        """Yield a dict that has the writer's pauses after the block. Each API server must accept writes again."""
        pauses: dict[str, float] = {}
        began = time.time()
        yield pauses
        self.writer.wait()
        pauses |= self.writer.pauses(began, time.time())
        longest = ", ".join(f"{host} {seconds:.1f} s" for host, seconds in pauses.items())
        print(f"{name}: {time.time() - began:.0f} s; longest pause: {longest}", flush=True)  # noqa: T201 - as above

    def kubectl(self, words: str, host: str = HOSTS[0]) -> str:
        """Run kubectl on a host, and return what it prints."""
        return self.lab.run(host, f"kubectl {words}", timeout=330).stdout

    def containers(self, name: str) -> dict[str, str]:
        """Return the ID of the running container of this name on each host; empty if there is none."""
        return {host: self.lab.run(host, f"crictl ps -q --name '^{name}$'").stdout.strip() for host in HOSTS}

    def flags(self, host: str, program: str) -> dict[str, str]:
        """Return the flags in a host's manifest of etcd or of kube-apiserver."""
        pod = yaml.safe_load(self.lab.run(host, f"cat /etc/kubernetes/manifests/{program}.yaml").stdout)
        return dict(word[2:].split("=", 1) for word in pod["spec"]["containers"][0]["command"][1:])

    def lose_data(self, host: str) -> None:
        """Kill a follower, and empty its disk.

        A leader crashes the member that then starts without data. A new leader would send it all data instead.
        """
        self.run("move-leader", "--to", next(name for name in HOSTS if name != host))
        self.lab.run(host, "pkill -STOP -x etcd; find /var/lib/etcd -mindepth 1 -delete; pkill -KILL -x etcd")

    def deploy_pod(self, name: str) -> str:
        """Create a Deployment, and return the host on which its Pod then runs.

        That needs the controller manager, the scheduler and a kubelet, each with watches that work.
        """
        spec = {
            "hostNetwork": True,
            "tolerations": [{"key": "node-role.kubernetes.io/control-plane"}],
            "containers": [{"name": "pause", "image": PAUSE_IMAGE}],
        }
        labels = {"app": name}
        deployment = {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": name},
            "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}},
        }
        self.lab.node(HOSTS[0]).write("/root/deployment.json", json.dumps(deployment))
        self.kubectl("create --filename /root/deployment.json")
        return self.host_of(name)

    def host_of(self, name: str) -> str:
        """Wait until the Pod of a Deployment runs, and return its host."""
        running = f"get pods --selector app={name} --field-selector status.phase=Running --output name"
        pod = eventually(lambda: self.kubectl(running).strip(), f"a running Pod of {name}")
        return self.kubectl(f"get {pod} --output jsonpath={{.spec.nodeName}}")


def eventually(read: Callable[[], Any], what: str, timeout: float = 180) -> Any:
    """Return the first result of `read` that is true."""
    end = time.monotonic() + timeout
    while not (result := read()):
        assert time.monotonic() < end, f"expected {what} within {timeout} s"
        time.sleep(1)
    return result

"""One host of a lab, controlled from this machine: power, commands and reset."""

import json
import shlex
import socket
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from nornir_etcd.lab import network, processes
from nornir_etcd.lab.disk import SYSTEM, HostDisk, empty_directories, shared_directories
from nornir_etcd.lab.host.cri_client import GATEWAY_SOCKET, LAB_RUN, RuntimeCallError, call_cri
from nornir_etcd.lab.machine import LabError, attempts, replace_file, run_program
from nornir_etcd.lab.records import DISKS, STATE

REGISTRY = "registry"
READY_SECONDS = 60
WIPE_SECONDS = 60
SSH_PORT = 22
HTTPS_PORT = 443
# The code that power.py runs after a host has shut down for a reboot. `kill` removes leftovers such as cgroups.
_RESTART_CODE = """\
import sys
sys.path.insert(0, {library!r})
from nornir_etcd.lab.node import Node
node = {node!r}
node.kill()
node.boot()
"""


@dataclass(frozen=True)
class Node:
    """A host of a lab.

    Args:
        lab: the lab's name.
        name: the host's name.
        index: the lab's network index.
        number: the host's number in that network.
        runtime: containerd or docker; empty for the registry's host.
        systemd: whether its PID 1 is systemd.
        kubernetes: whether it has the real kubelet, kubeadm and kubectl.
    """

    lab: str
    name: str
    index: int
    number: int
    runtime: str = ""
    systemd: bool = False
    kubernetes: bool = False

    @property
    def address(self) -> str:
        """The host's IPv4 address."""
        return network.ipv4_address(self.index, self.number)

    @property
    def address6(self) -> str:
        """The host's IPv6 address; empty if the kernel has no IPv6."""
        return network.ipv6_address(self.index, self.number) if network.has_ipv6() else ""

    @property
    def addresses(self) -> list[str]:
        """All IP addresses of the host."""
        return [address for address in (self.address, self.address6) if address]

    @property
    def disk(self) -> HostDisk:
        """The host's disk, which survives a power cycle."""
        return HostDisk(DISKS / self.lab / self.name)

    @property
    def cgroup(self) -> str:
        """The path of the host's cgroup, below the root of each hierarchy."""
        return f"/{processes.TOP_CGROUP}/{self.lab}/{self.name}"

    def _error(self, text: str) -> LabError:
        return LabError(f"lab {self.lab}: {self.name}: {text}")

    def _state_file(self, suffix: str) -> Path:
        return STATE / self.lab / f"{self.name}.{suffix}"

    def _last_log_line(self) -> str:
        """Return the last line that the host's init, or the program that started the init, has printed."""
        log = self._state_file("log")
        text = log.read_text(encoding="utf-8", errors="replace") if log.exists() else ""
        return "".join(text.strip().splitlines()[-1:])

    def init(self) -> int:
        """Return the process ID that the host's init has on this machine.

        Raises:
            LabError: it is switched off.
        """
        if (pid := processes.find_init(self.lab, self.name)) is None:
            raise self._error(f"not running; {self._last_log_line() or 'start it first'}")
        return pid

    def root(self) -> Path:
        """Return the machine's path to the host's root directory. Absolute links in it lead to the machine's files."""
        return Path(f"/proc/{self.init()}/root")

    def write(self, path: str, content: str | bytes, mode: int = 0o644) -> None:
        """Write a file on the host, which must be running."""
        replace_file(self.root() / path[1:], content, mode)

    def install(self, services: dict[str, list[str]], folders: Mapping[str, Path] = {}) -> None:
        """Record the host's mounts and services, and boot the host for the first time.

        Args:
            services: the command of each service that starts at every boot, by name. Without systemd, a service's
                output is in /var/log/NAME.log.
            folders: further folders of the machine to mount, by their path on the host.
        """
        spec = {
            "hostname": self.name,
            "root": str(self.disk.directory / "root"),
            "mounts": [*self.disk.mounts(), *((str(source), path, "") for path, source in folders.items())],
            "services": {f"/var/log/{name}.log": argv for name, argv in services.items()},
            "cgroup": self.cgroup if self.systemd else "",
        }
        self._state_file("json").write_text(json.dumps(spec), encoding="utf-8")
        self.boot()

    def boot(self) -> None:
        """Switch the host on. It inherits none of the caller's open files, and comes back by itself after a reboot.

        Raises:
            LabError: the host is already running, or its namespaces could not be created.
        """
        if processes.find_init(self.lab, self.name) is not None:
            raise self._error("already running; kill it first")
        programs = Path(__file__).parent / "host"
        init = [sys.executable, "-I", str(programs / "boot.py"), str(self._state_file("json"))]
        boot = ["unshare", "--mount", "--uts", "--ipc", "--net", "--pid", *init]
        restart = [sys.executable, "-I", "-c", _RESTART_CODE.format(library=str(programs.parents[2]), node=self)]
        argv = [sys.executable, "-IS", str(programs / "power.py"), json.dumps(boot), json.dumps(restart)]
        env = processes.marked_environment(self.lab, self.name)
        with self._state_file("log").open("ab") as log:
            process = subprocess.run(
                argv, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True, check=False
            )
        if process.returncode != 0:
            raise self._error(f"boot: exit code {process.returncode}: {self._last_log_line()}")
        network.connect_host(self.index, self.number, self.init())

    def wait(self) -> None:
        """Wait until the host's services answer: the registry, or sshd and the runtime's CRI.

        Raises:
            LabError: they do not answer in time.
        """
        problem: Exception | None = None
        for _ in attempts(READY_SECONDS):
            try:
                self._probe_services()
            except (OSError, RuntimeCallError, LabError) as error:
                # The init cannot be found while it becomes systemd: for that moment, its environment is empty.
                problem = error
            else:
                return
        raise self._error(f"expected its services within {READY_SECONDS} s, found {problem}")

    def _probe_services(self) -> None:
        """Probe each service once. sshd comes last, so that retries for other services do not connect to it.

        From OpenSSH 9.8 on, sshd refuses an address for a while after 15 connections without a login
        (PerSourcePenalties in sshd_config(5)).
        """
        if self.runtime:
            call_cri("Version", path=f"{self.root()}{GATEWAY_SOCKET}", timeout=5)
        if self.systemd:
            self.run("systemctl is-system-running --wait", check=False)
        with socket.create_connection(
            (self.address, SSH_PORT if self.runtime else HTTPS_PORT), timeout=2
        ) as connection:
            if self.runtime:
                connection.settimeout(READY_SECONDS)
                connection.recv(1)

    def kill(self) -> None:
        """Switch the host off, as with a power switch: all its processes stop, but its disk stays.

        Raises:
            LabError: a process could not be killed.
        """
        processes.kill_processes(self.lab, self.name)
        network.delete_interface(network.veth_name(self.index, self.number))
        processes.remove_cgroups(self.lab, self.name)

    def run(self, command: str, *, check: bool = True, timeout: float = 30) -> subprocess.CompletedProcess[str]:
        """Run a shell command on the host as root, without SSH.

        Raises:
            LabError: it is not running, or `check` is set and the command failed or took too long.
        """
        enter = ["nsenter", f"--target={self.init()}", "--mount", "--uts", "--ipc", "--net", "--pid"]
        # The time limit is inside the host: killing nsenter would leave the command running there.
        limit = ["timeout", "--kill-after=2", str(timeout)]
        env = processes.marked_environment(self.lab, self.name)
        process = run_program(*enter, *limit, "sh", "-c", command, env=env, timeout=timeout + 10, check=False)
        if check and process.returncode != 0:
            last_lines = "; ".join(process.stderr.strip().splitlines()[-3:])
            raise self._error(f"{command!r}: exit code {process.returncode}: {last_lines}")
        return process

    def wipe(self) -> None:
        """Reset the host: no Pods, no /var/lib/etcd, only an empty manifests/ in /etc/kubernetes. Images stay.

        A host with systemd boots from its initial disk, which also removes added units, users and programs. /root
        stays.

        Raises:
            LabError: the host is not running, or its kubelet did not stop its Pods.
        """
        if self.systemd:
            self._boot_from_initial_disk()
        if self.kubernetes:  # A real kubelet does not understand the wipe request below.
            return
        request = f"{LAB_RUN}/wipe"
        stop_pods = f"rm -rf /etc/kubernetes/manifests/*; touch {request}; while test -e {request}; do sleep 0.02; done"
        if self.run(stop_pods, check=False, timeout=WIPE_SECONDS).returncode != 0:
            raise self._error(f"wipe: its kubelet did not stop its Pods within {WIPE_SECONDS} s")
        top_directories = {f"/{path.name}" for path in self.root().iterdir() if path.is_dir()}
        new_directories = top_directories - {*SYSTEM, *shared_directories()}
        emptied = shlex.join(["/etc/kubernetes", "/var/log/pods", "/run/lock", *empty_directories(), *new_directories])
        self.run(
            "rm -rf /var/lib/etcd* /var/lib/nornir-etcd-* /var/backups/etcd* /var/lib/kubelet/pods && "
            f"find {emptied} -mindepth 1 -delete && mkdir -m 700 /etc/kubernetes/manifests",
            timeout=WIPE_SECONDS,
        )

    def _boot_from_initial_disk(self) -> None:
        """Reset the host's disk to its initial state, and boot. containerd's containers remain, but do not run."""
        if self.runtime == "docker":  # Docker would restart some containers after the boot.
            self.run("docker ps -aq | xargs --no-run-if-empty docker rm --force", check=False, timeout=WIPE_SECONDS)
        self.kill()
        self.disk.reset()
        self.boot()
        self.wait()

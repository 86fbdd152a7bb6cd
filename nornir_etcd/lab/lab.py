"""A lab: hosts on this machine, each with its own network, mounts and processes, and a private registry.

    lab = Lab("mine", hosts=3)
    lab.up()
    lab.run("node-1", "crictl ps")
    lab.down()

A lab is identified by its name, also from another process. Its state is in /run/nornir-etcd-lab/NAME and its disks are
in /var/cache/nornir-etcd-lab/NAME; `down` removes both. If a run was killed, the next `up` or `down` cleans up.
"""

import contextlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import KW_ONLY, dataclass, field
from pathlib import Path

from nornir_etcd.lab import archives, debian, network, processes, provision, records
from nornir_etcd.lab.host.cri_client import DELAY_FILE
from nornir_etcd.lab.kubernetes.programs import KubernetesBinaries
from nornir_etcd.lab.machine import LabError, run_program
from nornir_etcd.lab.node import REGISTRY, Node

# Seconds to pull all images.
PULL_SECONDS = 600
_DELAY_PATTERN = r"\d+(\.\d+)?(-\d+(\.\d+)?)?"
# The watcher process for `until_exit`. If its parent ends without calling `down`, the read from stdin returns nothing,
# and the watcher removes the lab.
_WATCHER_CODE = "import sys; from nornir_etcd.lab import Lab; sys.stdin.read() or Lab(sys.argv[1]).down()"


@dataclass(eq=False)
class Lab:
    """A lab on this machine, identified by its name. All other arguments apply to the next call of `up`.

    Args:
        name: up to 30 of a-z, 0-9 and hyphen; several labs may be up at once.
        hosts: number of hosts: node-1, node-2 and so on.
        delay: seconds until a kubelet acts on a changed manifest, or a range of them, such as 7-17.
        preload: pull every etcd image on every host.
        docker: number of hosts with Docker, counted from the last; the others have containerd.
        systemd: run systemd as PID 1 of the hosts, with their services as its units.
        until_exit: remove the lab when this process ends, even if it is killed.
        kubernetes: give the hosts systemd and the real kubelet, kubeadm and kubectl, and the registry the images of a
            control plane. `kubernetes.control_plane.build` then builds one. `delay` has no effect.
        etcd_archives: a folder with etcd's release archives, for images besides Debian's.
    """

    name: str = "lab"
    hosts: int = 3
    delay: str = "0.2"
    _: KW_ONLY
    preload: bool = False
    docker: int = 0
    systemd: bool = False
    until_exit: bool = False
    kubernetes: KubernetesBinaries | None = None
    etcd_archives: Path | None = None
    _watcher: subprocess.Popen[bytes] | None = field(default=None, init=False)

    def __post_init__(self) -> None:
        if not re.fullmatch(r"[a-z0-9][a-z0-9-]{0,29}", self.name):
            raise LabError(f"lab: name {self.name!r}: expected up to 30 of a-z, 0-9 and hyphen")
        if not 1 <= self.hosts <= network.MAX_HOSTS:
            raise LabError(f"lab {self.name}: hosts {self.hosts}: expected 1 to {network.MAX_HOSTS}")
        if not 0 <= self.docker <= self.hosts:
            raise LabError(f"lab {self.name}: docker {self.docker}: expected 0 to {self.hosts}, the number of hosts")
        if self.kubernetes and self.docker:
            raise LabError(f"lab {self.name}: a real kubelet needs containerd; omit --docker")
        self.systemd = self.systemd or self.kubernetes is not None
        _check_delay(self.delay)
        self._state = records.STATE / self.name
        self._disks = records.DISKS / self.name

    @property
    def key_file(self) -> Path:
        """The private key for root on every host."""
        return self._state / provision.LOGIN_KEY

    @property
    def known_hosts(self) -> Path:
        """The known_hosts file with the hosts' keys, by address and by name."""
        return self._state / "known_hosts"

    @property
    def registry_address(self) -> str:
        """The registry's IPv4 address; its name on the hosts is registry.ikubeops.local."""
        return self.node(REGISTRY).address

    @property
    def versions(self) -> list[str]:
        """Tags of the etcd images in the registry, oldest first."""
        return list(records.read_record(self.name)["versions"])

    @property
    def kubernetes_version(self) -> str:
        """The version of the hosts' real kubelets, such as v1.34.3; empty if they run the lab's replacement."""
        return str(records.read_record(self.name).get("kubernetes", ""))

    @property
    def nodes(self) -> list[Node]:
        """The lab's hosts in order, without the registry's host."""
        record = records.read_record(self.name)
        systemd = record.get("systemd", False)
        kubernetes = bool(record.get("kubernetes"))
        nodes = []
        for count in range(record["hosts"]):
            runtime = "containerd" if count < record["hosts"] - record["docker"] else "docker"
            number = network.FIRST_NODE + count
            nodes.append(Node(self.name, f"node-{count + 1}", record["index"], number, runtime, systemd, kubernetes))
        return nodes

    def node(self, name: str) -> Node:
        """Return the host with this name. The registry's host is named `registry`.

        Raises:
            LabError: there is no such host.
        """
        registry = Node(self.name, REGISTRY, records.read_record(self.name)["index"], network.REGISTRY_HOST)
        nodes = {node.name: node for node in (*self.nodes, registry)}
        if name not in nodes:
            raise LabError(f"lab {self.name}: {name}: no such host; it has {', '.join(nodes)}")
        return nodes[name]

    def is_up(self) -> bool:
        """Return whether the lab has the hosts that `up` would create, and all of them are switched on."""
        if self.name not in records.lab_names():
            return False
        record = records.read_record(self.name)
        as_expected = all(record.get(name, "") == value for name, value in self._host_options().items())
        has_images = self._archives().keys() <= set(record["versions"])
        return as_expected and has_images and all(self.is_running(node.name) for node in self.nodes)

    def _host_options(self) -> dict[str, object]:
        """Return the requested number and kind of hosts, as fields of the lab's record."""
        kubernetes = self.kubernetes.version if self.kubernetes else ""
        return {"hosts": self.hosts, "docker": self.docker, "systemd": self.systemd, "kubernetes": kubernetes}

    def _archives(self) -> dict[str, Path]:
        return archives.find_archives(self.etcd_archives) if self.etcd_archives else {}

    def up(self) -> None:
        """Create the lab and wait until every host is ready. An earlier lab of the same name is removed first.

        Raises:
            LabError: not root, a program is missing, or a host did not start; everything is then removed again.
        """
        _require_root()
        provision.check_programs(docker=self.docker > 0, systemd=self.systemd)
        further_releases = self._archives()
        build = debian.ready_build()
        if self.until_exit and self._watcher is None:
            self._watcher = subprocess.Popen(
                [sys.executable, "-c", _WATCHER_CODE, self.name], stdin=subprocess.PIPE, start_new_session=True
            )
        with records.lock_labs():
            self._remove_everything()
            try:
                self._create_hosts(build, further_releases)
            except BaseException:  # an interrupt must leave nothing behind either
                self._remove_everything()
                raise

    def _create_hosts(self, build: debian.DebianBuild, further_releases: dict[str, Path]) -> None:
        index = network.free_index(records.used_indices())
        # The record is written first, so that the next `up` or `down` can clean up an unfinished lab.
        tags = sorted({*build.tags, *further_releases}, key=debian.version_key)
        records.write_record(self.name, {"index": index, "versions": tags} | self._host_options())
        network.add_bridge(index)
        provision.write_registry_certificate(self._state, provision.REGISTRY_NAME)
        provision.write_ssh_key(self.key_file, f"nornir-etcd lab {self.name}")
        registry = self.node(REGISTRY)
        storage = provision.create_registry(registry, build.storage)
        for tag, archive in further_releases.items():
            archives.add_etcd_image(storage, tag, archive)
        lines = ["127.0.0.1 localhost", "::1 localhost ip6-localhost ip6-loopback"]
        lines.append(f"{self.registry_address} {provision.REGISTRY_NAME}")
        lines += [f"{address} {node.name}" for node in self.nodes for address in node.addresses]
        if self.kubernetes:
            self.kubernetes.add_images(storage)
            self.kubernetes.copy_for_hosts(provision.kubernetes_folder(self.name))
            lines += [f"{node.address} {provision.API_NAME}" for node in self.nodes]
        hosts_file = "\n".join(lines) + "\n"
        self.each(lambda node: self._create_node(node, hosts_file, build.tools))
        with self.known_hosts.open("w", encoding="ascii") as file:
            for node in self.nodes:
                key_type, key, _ = (
                    node.disk.machine_path(f"{provision.HOST_KEY}.pub").read_text(encoding="ascii").split()
                )
                file.write(f"{','.join([*node.addresses, node.name])} {key_type} {key}\n")
        self.each(lambda node: node.wait())
        registry.wait()
        if self.preload:
            images = [provision.PAUSE_IMAGE, *(f"{provision.ETCD_IMAGE}:{tag}" for tag in tags)]
            pull = " && ".join(f"crictl pull {image}" for image in images)
            self.each(lambda node: node.run(pull, timeout=PULL_SECONDS))

    def _create_node(self, node: Node, hosts_file: str, tools: list[Path]) -> None:
        provision.create_node(node, hosts_file, self.delay, tools)

    def each(self, action: Callable[[Node], object]) -> None:
        """Call a function for each host, in parallel threads."""
        with ThreadPoolExecutor(max_workers=8) as pool:
            list(pool.map(action, self.nodes))

    def down(self) -> None:
        """Remove the lab and everything that belongs to it. Does nothing if there is none.

        Raises:
            LabError: not root, or something could not be removed.
        """
        _require_root()
        with records.lock_labs():
            self._remove_everything()
        if self._watcher is not None:
            self._watcher.communicate(b"down")
            self._watcher = None

    def _remove_everything(self) -> None:
        processes.kill_processes(self.name)
        if (self._state / "lab.json").exists():
            network.remove_bridge(records.read_record(self.name)["index"])
        processes.remove_cgroups(self.name)
        for disk in filter(Path.is_mount, self._disks.glob("*")):  # A test may have mounted a small disk to fill it.
            run_program("umount", "--lazy", str(disk))
        # The record is removed last: as long as it exists, an interrupted clean-up can be repeated.
        for directory in (self._disks, self._state):
            if directory.is_dir():
                shutil.rmtree(directory)
            with contextlib.suppress(OSError):
                directory.parent.rmdir()  # This only succeeds for the last lab.

    def kill(self, node: str) -> None:
        """Switch off a host or `registry`, as with a power switch: everything in it stops, but its disk stays.

        Raises:
            LabError: there is no such host, or a process could not be killed.
        """
        self.node(node).kill()

    def start(self, node: str) -> None:
        """Switch on a host or `registry` again, and wait until it answers.

        Raises:
            LabError: there is no such host, it is already running, or it does not start.
        """
        host = self.node(node)
        host.boot()
        host.wait()

    def is_running(self, node: str) -> bool:
        """Return whether a host is switched on."""
        return processes.find_init(self.name, node) is not None

    def root(self, node: str) -> Path:
        """Return the path of a host's file system on this machine. Absolute links in it lead to the machine's files.

        Raises:
            LabError: there is no such host, or it is switched off.
        """
        return self.node(node).root()

    def run(
        self, node: str, command: str, *, check: bool = True, timeout: float = 30
    ) -> subprocess.CompletedProcess[str]:
        """Run a shell command on a host as root, without SSH.

        Args:
            node: the host's name.
            command: the command line, which sh runs.
            check: raise an error if the exit code is not 0.
            timeout: seconds; then the command is killed and its exit code is 124.

        Returns:
            Its output and its exit code.

        Raises:
            LabError: the host is not running, or the command failed and `check` is set.
        """
        return self.node(node).run(command, check=check, timeout=timeout)

    def wipe(self, node: str) -> None:
        """Reset a host: no Pods, no /var/lib/etcd, only an empty manifests/ in /etc/kubernetes. Images stay.

        A host with systemd boots from its initial disk, which removes everything else too, except /root.

        Raises:
            LabError: the host is not running, or its kubelet did not stop its Pods.
        """
        self.node(node).wipe()

    def set_delay(self, delay: str) -> None:
        """Set the `delay` of all kubelets; see `Lab`.

        Raises:
            LabError: the delay is invalid, or a host is switched off.
        """
        _check_delay(delay)
        for node in self.nodes:
            node.write(DELAY_FILE, f"{delay}\n")


def _require_root() -> None:
    if os.geteuid() != 0:
        raise LabError("lab: needs root: it creates namespaces, mounts and interfaces; run it with sudo")


def _check_delay(delay: str) -> None:
    if not re.fullmatch(_DELAY_PATTERN, delay):
        raise LabError(f"lab: delay {delay!r}: expected seconds, such as 0.2, or a range of them, such as 7-17")

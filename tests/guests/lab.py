"""Guests: lab hosts with a kernel of their own, and so with cgroup v2, SELinux and a page cache that a power cut loses.

A guest runs Debian with systemd, containerd and the real kubelet. It is on the lab's bridge, and has no other route.
Unlike other lab hosts, it is only reached by SSH, and its files are not visible on the machine.

    with guests_for_tests(3, selinux=True) as lab:  # a Lab, except for `root`
        lab.kill("node-2")  # loses what was not flushed
        lab.start("node-2")

The first test builds the guests' disk, in about two minutes. The kernel is Debian's User-Mode Linux, with one core.
`kernel="qemu"` boots the guest's own kernel, and is much slower. While `make test` runs inside a guest, the machine's
`vm.max_map_count` is raised.
"""

from __future__ import annotations

import os
import shlex
import shutil
import socket
import subprocess
import time
from base64 import b64encode
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from nornir_etcd.lab import Lab, LabError, Node, network, processes, provision
from nornir_etcd.lab.machine import attempts, run_program
from nornir_etcd.lab.records import STATE
from nornir_etcd.testing import cannot_run, lab_for_tests
from tests.guests.image import FILE_CONTEXTS, Image, ready_image
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    from collections.abc import Iterator

HERE = Path(__file__).parent
BOOT_SECONDS = 600
KUBELET_FOLDERS = "var/lib/kubelet/pods var/log/containers var/log/pods"
"""A kubelet that is not confined would create these with labels that containerd may not use."""
NETWORK = """\
[Unit]
Before=network.target
Wants=network.target
[Service]
Type=oneshot
ExecStart=ip link set {interface} up
ExecStart=ip address add {address}/24 dev {interface}
[Install]
WantedBy=multi-user.target
"""
MASKED = """modprobe@.service systemd-journal-catalog-update.service systemd-network-generator.service
systemd-networkd.service systemd-networkd.socket systemd-udev-trigger.service systemd-udev-load-credentials.service
systemd-udevd.service"""
"""Without these units, a guest boots in half the time."""


@dataclass(frozen=True)
class Hardware:
    """What the guests of a lab have in common. qemu boots Debian's own kernel, but takes ten times the CPU of uml."""

    selinux: bool = False
    kernel: Literal["uml", "qemu"] = "uml"
    memory: str = "1800M"
    packages: str = ""


@dataclass(frozen=True)
class Guest(Node):
    """A host with a kernel of its own. Its `disk` only has the files that the lab adds to Debian's."""

    hardware: Hardware = field(default_factory=Hardware)

    @property
    def address6(self) -> str:
        return ""

    @property
    def _mac(self) -> str:
        return network.hardware_address(self.index, self.number)

    @property
    def _drive(self) -> Path:
        return self.disk.directory / "disk"

    def create(self, image: Image, hosts_file: str, tools: list[Path]) -> None:
        """Copy Debian's disk, add the lab's files, and switch the guest on."""
        provision.write_common_files(self, hosts_file, tools, "/usr/bin/python3")
        interface = "vec0" if self.hardware.kernel == "uml" else "eth0"
        self.disk.write(
            "/etc/systemd/system/address.service", NETWORK.format(interface=interface, address=self.address)
        )
        # In /usr/bin, Debian's policy would confine the kubelet so much that it does not start. Red Hat's does not.
        shutil.copy(kubernetes_programs().folder / "kubelet", self.disk.machine_path("/usr/local/bin/kubelet"))
        added = self.disk.directory / "upper"
        shutil.copytree(HERE / "files", added, dirs_exist_ok=True)
        (self.disk.directory / "linux").symlink_to(image.uml)
        run_program("cp", "--sparse=always", str(image.disk), str(self._drive))
        labelled = f"/etc /root /usr/local/bin {provision.LIBRARY} /var/lib/kubelet /var/log"
        # A guest needs only one of systemd's generators, and the others make each reload slow.
        # Python does not sync the bytecode that it writes, and cannot import what a power cut leaves of it.
        self.edit_disk(f"""
            cp -rT {added} .
            chroot . python3 -m compileall -q {provision.LIBRARY}
            mkdir -p {KUBELET_FOLDERS}
            find usr/lib/systemd/system-generators -type f ! -name systemd-fstab-generator -delete
            systemctl --quiet --root=. enable address gateway kubelet
            systemctl --quiet --root=. mask {" ".join(MASKED.split())}
            chroot . setfiles -m {FILE_CONTEXTS} {labelled}""")
        self.save()
        self.boot()

    def edit_disk(self, script: str) -> str:
        """Run a script of the machine in the root folder of the guest, which must be off. Return its output."""
        folder = self.disk.directory / "mounted"
        folder.mkdir(exist_ok=True)
        mounted = f"mount -o loop {self._drive} {folder}\ncd {folder}\n{script}\ncd /\numount {folder}"
        return run_program("unshare", "--mount", "sh", "-ec", mounted, timeout=600).stdout

    def save(self) -> None:
        """Make the present disk the one that `wipe` returns to. The guest must be off."""
        run_program("cp", "--sparse=always", str(self._drive), f"{self._drive}.saved")

    def wipe(self) -> None:
        self.kill()
        run_program("cp", "--sparse=always", f"{self._drive}.saved", str(self._drive))
        self.boot()
        self.wait()

    def boot(self) -> None:
        if processes.find_init(self.lab, self.name) is not None:
            raise self._error("already running; kill it first")
        tap = network.veth_name(self.index, self.number)
        run_program("ip", "tuntap", "add", tap, "mode", "tap")
        run_program("ip", "link", "set", tap, "master", network.bridge_name(self.index), "up")
        hardware = self.hardware
        words = "rw quiet " + ("security=selinux enforcing=1" if hardware.selinux else "security=none")
        power = [str(HERE / "power.sh"), hardware.kernel, str(self.disk.directory), hardware.memory, tap, self._mac]
        # A guest's kernel and its processes take turns at every system call, which is much quicker on one core.
        cores = sorted(os.sched_getaffinity(0))
        core = str(cores[(self.index + self.number) % len(cores)])
        argv = ["setsid", "--fork", "taskset", "--cpu-list", core, "unshare", "--pid", "--fork", *power, words]
        with self._state_file("log").open("ab") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            subprocess.run(argv, env=self._environment, check=True, **streams)  # noqa: S603 - the lab's own

    @property
    def _environment(self) -> dict[str, str]:
        return processes.marked_environment(self.lab, self.name)

    def wait(self, *, for_runtime: bool = True) -> None:
        for _ in attempts(BOOT_SECONDS):
            with suppress(OSError, LabError), socket.create_connection((self.address, 22), timeout=2):
                self.run("crictl version" if for_runtime else "true", timeout=120)
                return
            time.sleep(0.5)
        raise self._error(f"expected sshd and containerd within {BOOT_SECONDS} s; {self._last_log_line()}")

    def run(
        self, command: str, *, check: bool = True, timeout: float = 30, stdin: str = ""
    ) -> subprocess.CompletedProcess[str]:
        """Run a command over SSH. A login is slow, so the commands share a connection, which ends with the guest."""
        options = {
            "IdentityFile": STATE / self.lab / provision.LOGIN_KEY,
            "UserKnownHostsFile": STATE / self.lab / "known_hosts",
            "BatchMode": "yes",
            "ControlMaster": "auto",
            "ControlPath": self._state_file("ssh"),
            "ControlPersist": "yes",
            "ServerAliveInterval": 20,
        }
        ssh = ["ssh", "-Fnone", *(f"-o{name}={value}" for name, value in options.items()), f"root@{self.address}"]
        limited = shlex.join(["timeout", "--kill-after=2", str(timeout), "sh", "-c", command])
        process = run_program(*ssh, limited, stdin=stdin, env=self._environment, timeout=timeout + 90, check=False)
        if check and process.returncode != 0:
            raise self._error(f"{command!r}: exit code {process.returncode}: {process.stderr.strip()[-500:]}")
        return process

    def write(self, path: str, content: str | bytes, mode: int = 0o644) -> None:
        encoded = b64encode(content.encode() if isinstance(content, str) else content).decode()
        self.run(f"base64 -d | install -D -m {mode:o} /dev/stdin {path} && sync {path}", stdin=encoded, timeout=300)

    def root(self) -> Path:
        raise self._error("the files of a guest are not visible on the machine; use `run`")


@dataclass(eq=False)
class GuestLab(Lab):
    """A lab whose hosts are guests. The registry runs on an ordinary lab host."""

    hardware: Hardware = field(default_factory=Hardware, kw_only=True)

    @property
    def nodes(self) -> list[Guest]:
        return [Guest(**asdict(node), hardware=self.hardware) for node in super().nodes]

    def _create_node(self, node: Guest, hosts_file: str, tools: list[Path]) -> None:
        node.create(ready_image(self.hardware.packages), hosts_file, tools)

    def wipe_all(self) -> None:
        """Boot every guest from its saved disk."""
        self.each(Guest.wipe)


@contextmanager
def guests_for_tests(hosts: int = 3, **hardware: object) -> Iterator[GuestLab]:
    """Create a lab of guests, and remove it at the end."""
    wanted = Hardware(**hardware)
    try:
        ready_image(wanted.packages)
    except LabError as error:
        cannot_run(str(error))
    with lab_for_tests("-guests", GuestLab, hosts=hosts, systemd=True, hardware=wanted) as lab:
        yield lab

"""Creates a lab's hosts: the files, keys and services of a node, and of the host that runs the registry."""

from __future__ import annotations

import compileall
import os
import re
import shlex
import shutil
import sys
import uuid
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.lab import debian, processes
from nornir_etcd.lab.certificates import CertificatePaths
from nornir_etcd.lab.host.cri_client import DELAY_FILE
from nornir_etcd.lab.kubernetes.programs import HOST_BINARIES
from nornir_etcd.lab.machine import LabError, read_template, run_program
from nornir_etcd.lab.records import DISKS, STATE
from nornir_etcd.lab.registry_storage import RegistryStorage

if TYPE_CHECKING:
    from nornir_etcd.lab.disk import HostDisk
    from nornir_etcd.lab.node import Node

REGISTRY_NAME = "registry.ikubeops.local"
PAUSE_IMAGE = f"{REGISTRY_NAME}/{debian.PAUSE_REPOSITORY}:{debian.PAUSE_TAG}"
ETCD_IMAGE = f"{REGISTRY_NAME}/{debian.REPOSITORY}"
# The host name of a real control plane's API. It resolves to all hosts, and clients use the first that answers.
API_NAME = "api"
KUBERNETES = "/usr/local/lib/kubernetes"
# The configuration files of the lab's hosts, by type of host and by path.
FILES = Path(__file__).parent / "files"
HOST_KEY = "/etc/ssh/lab_host_key"
LOGIN_KEY = "id_ed25519"
PROGRAMS = "containerd runc sshd ssh-keygen openssl docker-registry ip mount nsenter unshare timeout"
# The directory on a host for the lab's own programs.
LIBRARY = "/usr/local/lib/nornir-etcd-lab"
# execve(2) reads only 255 bytes of a script's first line.
MAX_INTERPRETER_LENGTH = 240
SCRIPT = """\
#!{python} {flags}
import sys
sys.path.insert(0, {library!r})
from nornir_etcd.lab.host.{program} import main
main()
"""
# The `reboot` command of a host without systemd; see host/boot.py.
REBOOT = "#!/bin/sh\nkill -HUP 1\n"
SYSTEMD = Path("/lib/systemd")
# The machine's units that a host needs. All other units are masked, so that the host boots in a few seconds.
KEPT_UNITS = {"dbus.service", "dbus.socket", "systemd-journal-flush.service", "systemd-journald.service"}
KEPT_UNITS |= {"systemd-journald.socket", "systemd-journald-dev-log.socket"}
UNIT = read_template("host.service")


def check_programs(*, docker: bool, systemd: bool) -> None:
    """Check that every program that the lab needs is installed.

    Args:
        docker: whether a host runs Docker.
        systemd: whether the hosts run systemd.

    Raises:
        LabError: programs are missing (it names all of them), or the hosts' scripts cannot use the path of this Python.
    """
    python = sys.executable
    if " " in python or len(python) > MAX_INTERPRETER_LENGTH:
        raise LabError(f"lab: Python at {python!r}: expected a shorter path without spaces for the hosts' scripts")
    expected = PROGRAMS
    if docker:
        expected += " dockerd docker"
    if systemd:
        expected += f" {SYSTEMD}/systemd dbus-daemon"
    missing = [name for name in expected.split() if not shutil.which(name, path=processes.PATH)]
    if missing:
        for_docker = ", `.ci/packages docker.io` Docker" if docker else ""
        remedy = f".ci/packages installs what the lab needs{for_docker}"
        raise LabError(f"lab: not installed: {', '.join(missing)}; {remedy}")


def write_registry_certificate(directory: Path, name: str) -> None:
    """Write the registry's tls.crt and tls.key. The certificate is its own CA.

    Args:
        directory: an existing directory.
        name: the registry's DNS name.
    """
    extensions = ["basicConstraints=critical,CA:TRUE", f"subjectAltName=DNS:{name}"]
    CertificatePaths(directory / "tls.crt", directory / "tls.key").issue(name, 365, extensions)


def write_ssh_key(path: Path, comment: str) -> None:
    """Write an Ed25519 key in OpenSSH's format, and its public key beside it."""
    run_program("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", comment, "-f", str(path))


def create_node(node: Node, hosts: str, delay: str, tools: list[Path]) -> None:
    """Create a node's disk with its first files, and switch the node on.

    Args:
        node: the node. Its lab's keys must exist.
        hosts: content of its /etc/hosts.
        delay: its kubelet's delay; see `Lab`.
        tools: additional programs to install on it.
    """
    disk = node.disk
    disk.create()
    write_common_files(node, hosts, tools, sys.executable)
    _write_configuration(disk, "node")
    _write_configuration(disk, node.runtime)
    # Let root log in with a key: without PAM, sshd refuses an account whose password starts with `!`.
    shadow = re.sub(r"^root:![^:]*", "root:*", Path("/etc/shadow").read_text(encoding="utf-8"), flags=re.MULTILINE)
    disk.write("/etc/shadow", shadow, 0o600)
    disk.write(DELAY_FILE, f"{delay}\n")
    # These files are empty, so that the machine's own files have no effect.
    for name in (".bashrc", ".bash_profile", ".bash_login", ".profile", ".bash_history"):
        disk.write(f"/root/{name}", "")
    # dockerd starts its own containerd. Its daemon.json turns off Docker's network: all Pods use the host's network,
    # and Docker must not change the firewall rules that the lab's tests set.
    runtime = {"docker": ["dockerd"]} if node.runtime == "docker" else {"containerd": ["containerd"]}
    # With systemd, the host sees its own cgroup as the root.
    pods = "/kubepods" if node.systemd else node.cgroup
    services = runtime | {
        "gateway": ["gateway", PAUSE_IMAGE if node.runtime == "docker" else ""],
        "sshd": ["/usr/sbin/sshd", "-D", "-e", "-f", "/etc/ssh/lab_sshd_config"],
        "kubelet": ["kubelet", "--config=/var/lib/kubelet/config.yaml", f"--cgroup-root={pods}"],
    }
    if node.systemd:
        _write_units(node, services)
        if node.kubernetes:
            _install_kubernetes(disk)
        disk.save()
    else:
        disk.write("/usr/local/sbin/reboot", REBOOT, 0o755)
    node.install(services, {KUBERNETES: kubernetes_folder(node.lab)} if node.kubernetes else {})


def write_common_files(node: Node, hosts: str, tools: list[Path], python: str) -> None:
    """Write what every kind of host needs: its name, the lab's keys, and the lab's programs, which `python` runs."""
    disk = node.disk
    lab_keys = STATE / node.lab
    disk.write("/root/.ssh/authorized_keys", (lab_keys / f"{LOGIN_KEY}.pub").read_text(encoding="ascii"), 0o600)
    files = {
        "/etc/hostname": f"{node.name}\n",
        "/etc/hosts": hosts,
        "/etc/resolv.conf": "",
        f"/etc/{node.runtime}/certs.d/{REGISTRY_NAME}/ca.crt": (lab_keys / "tls.crt").read_text(encoding="ascii"),
    }
    for path, content in files.items():
        disk.write(path, content)
    disk.machine_path("/etc/kubernetes/manifests").mkdir(mode=0o700, parents=True)
    disk.machine_path(HOST_KEY).parent.mkdir(exist_ok=True)
    write_ssh_key(disk.machine_path(HOST_KEY), node.name)
    _install_host_programs(disk, python)
    for tool in tools:
        shutil.copy2(tool, disk.machine_path(f"/usr/local/bin/{tool.name}"))


def kubernetes_folder(lab: str) -> Path:
    """Return the machine's folder with the Kubernetes binaries that a lab's hosts share."""
    return DISKS / lab / "kubernetes"


def _install_kubernetes(disk: HostDisk) -> None:
    """Replace the lab's kubelet with the real one, and add kubeadm and kubectl."""
    _write_configuration(disk, "kubernetes")
    disk.write("/etc/systemd/system/kubelet.service", read_template("kubelet.service"))
    disk.machine_path(KUBERNETES).mkdir()
    for name in HOST_BINARIES:
        link = disk.machine_path(f"/usr/local/bin/{name}")
        link.unlink(missing_ok=True)
        link.symlink_to(f"{KUBERNETES}/{name}")


def create_registry(node: Node, storage: Path) -> RegistryStorage:
    """Create the disk of the registry's host and switch the host on.

    The files of its storage are hard links, or copies if the storage is on another file system.

    Returns:
        Its own storage. The registry serves an image as soon as it is added there.
    """
    node.disk.create()
    _write_configuration(node.disk, "registry")
    for name in ("tls.crt", "tls.key"):
        node.disk.write(f"/etc/docker/registry/{name}", (STATE / node.lab / name).read_text(encoding="ascii"), 0o600)
    target = node.disk.machine_path("/var/lib/docker-registry")
    try:
        shutil.copytree(storage, target, copy_function=os.link)
    except shutil.Error:
        shutil.copytree(storage, target, dirs_exist_ok=True)
    node.install({"registry": ["docker-registry", "serve", "/etc/docker/registry/config.yml"]})
    return RegistryStorage(target)


def _write_configuration(disk: HostDisk, host_type: str) -> None:
    """Copy the configuration files in the directory `FILES / host_type` to a host's disk.

    The type `node` is for every node, `containerd` and `docker` are for nodes with that runtime, and `kubernetes` is
    for nodes with the real kubelet.
    """
    for path in (FILES / host_type).rglob("*"):
        if path.is_file():
            disk.write(f"/{path.relative_to(FILES / host_type)}", path.read_text(encoding="utf-8"))


def _install_host_programs(disk: HostDisk, python: str) -> None:
    """Copy the lab's own programs to a host's disk, so that editing the source does not change a running host."""
    library = disk.machine_path(LIBRARY)
    programs = library / "nornir_etcd/lab/host"
    shutil.copytree(Path(__file__).parent / "host", programs, ignore=shutil.ignore_patterns("__pycache__"))
    # The parent packages get empty __init__.py files, so that the programs start quickly.
    for package in programs.parents[:2]:
        (package / "__init__.py").touch()
    compileall.compile_dir(library, quiet=2, stripdir=str(library), prependdir=LIBRARY)
    # crictl must start quickly and needs no installed packages, so -S skips loading them.
    for name, flags in (("crictl", "-IS"), ("kubelet", "-I"), ("gateway", "-I")):
        script = SCRIPT.format(python=python, flags=flags, library=LIBRARY, program=name)
        disk.write(f"/usr/local/bin/{name}", script, 0o755)


def _write_units(node: Node, services: dict[str, list[str]]) -> None:
    """Write systemd's configuration and a unit for each service to a host's disk.

    The machine's units in /lib/systemd are masked, except KEPT_UNITS. The disk already hides the machine's
    /etc/systemd.
    """
    disk = node.disk
    environment = " ".join(
        f"{name}={value}" for name, value in processes.marked_environment(node.lab, node.name).items()
    )
    disk.write("/etc/machine-id", uuid.uuid4().hex + "\n")
    disk.write("/etc/fstab", "")
    disk.write("/etc/systemd/system.conf", f"[Manager]\nDefaultEnvironment={environment}\n")
    units = disk.machine_path("/etc/systemd/system")
    generators = disk.machine_path("/etc/systemd/system-generators")
    enabled = units / "multi-user.target.wants"
    enabled.mkdir(parents=True)
    generators.mkdir()
    (units / "default.target").symlink_to(SYSTEMD / "system/multi-user.target")
    masked = {units / path.name for path in (SYSTEMD / "system").glob("*.wants/*") if path.name not in KEPT_UNITS}
    for path in masked | {generators / path.name for path in (SYSTEMD / "system-generators").iterdir()}:
        path.symlink_to("/dev/null")
    for name, argv in services.items():
        disk.write(f"/etc/systemd/system/{name}.service", UNIT.format(name=name, command=shlex.join(argv)))
        (enabled / f"{name}.service").symlink_to(f"../{name}.service")

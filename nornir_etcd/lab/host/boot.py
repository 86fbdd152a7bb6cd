"""Boots a lab host: its mounts, its services, and an init that reaps ended processes.

Run it as `unshare --mount --uts --ipc --net --pid python -I boot.py SPEC`, with the JSON file that `Node.install`
writes. Services inherit the environment. The launching process ends as soon as the host's init runs. That init is the
host's PID 1: if it is killed, the kernel kills everything else in the host, including containers and their shims.
Mounts, interfaces and addresses disappear with the last process.

A host with systemd has no services here: its init becomes systemd, which finds them as units on the disk.
Without systemd, SIGHUP asks the init for a reboot. power.py then switches the host on again.
"""

import contextlib
import ctypes
import json
import os
import signal
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

# The directories that are created in /run at each boot, with their modes.
RUN_DIRECTORIES = {"sshd": 0o755, "lock": 0o1777, "containerd": 0o711}
SYSTEMD = "/lib/systemd/systemd"
CGROUP_ROOT = Path("/sys/fs/cgroup")  # With cgroup v2, this is the only hierarchy.
CONTROLLERS = ("cpu", "cpuset", "io", "memory", "pids")
DEVICES = ("full", "null", "random", "tty", "urandom", "zero")
DEVICE_LINKS = {
    "fd": "/proc/self/fd",
    "stdin": "/proc/self/fd/0",
    "stdout": "/proc/self/fd/1",
    "stderr": "/proc/self/fd/2",
    "ptmx": "pts/ptmx",
}
# These constants are from mount_setattr(2). The C library has no function for this system call before version 2.36.
SYS_MOUNT_SETATTR = 442
AT_FDCWD = -100
AT_RECURSIVE = 0x8000
MOUNT_ATTR_RDONLY = 1
NETWORK_SECONDS = 30
SHUTDOWN_SECONDS = 10
REBOOT_EXIT_CODE = 133  # This exit code makes power.py switch the host on again.


def main() -> None:
    """Become the init of the host's new namespaces."""
    spec: dict[str, Any] = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
    if os.fork():
        os._exit(0)
    if os.getpid() != 1:
        raise OSError("expected a PID namespace of its own; without one, a shutdown would reach the machine")
    os.umask(0o022)
    _mount_all(spec["root"], spec["mounts"], spec["cgroup"])
    socket.sethostname(spec["hostname"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    if spec["cgroup"]:
        _become_systemd()
    signal.signal(signal.SIGHUP, _shut_down)
    for log_file, argv in spec["services"].items():
        with Path(log_file).open("ab") as log:
            subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    # PID 1's task: reap every process that ends, as long as any runs.
    with contextlib.suppress(ChildProcessError):
        while True:
            os.waitpid(-1, 0)


def _shut_down(*_: object) -> None:
    """Send SIGTERM to all processes of the host, and exit for a reboot. The kernel kills any that are left."""
    os.kill(-1, signal.SIGTERM)
    deadline = time.monotonic() + SHUTDOWN_SECONDS
    with contextlib.suppress(ChildProcessError):
        while time.monotonic() < deadline:
            if os.waitpid(-1, os.WNOHANG) == (0, 0):
                time.sleep(0.02)
    os._exit(REBOOT_EXIT_CODE)


def _mount_all(root: str, mounts: list[tuple[str, str, str]], cgroup: str) -> None:
    """Create all mounts of the host below its own root. They are invisible to the machine.

    Args:
        root: the directory that becomes the root.
        mounts: source, target and options of each; see `HostDisk.mounts`. A directory of the machine that has the same
            path on the host is read-only there.
        cgroup: the cgroup of a host with systemd, or an empty string.
    """
    _mount("--bind", root, root)
    _copy_layout(root)
    for source, path, options in mounts:
        Path(f"{root}{path}").mkdir(parents=True, exist_ok=True)
        _mount(*(("-t", "overlay", "-o", options) if options else ("--rbind",)), source, f"{root}{path}")
        if source == path:
            _set_read_only(f"{root}{path}", read_only=True)
    # If the host shares /var, that contains the new root with its first mounts. The host needs no second copy of them.
    subprocess.run(["umount", "--lazy", f"{root}{root}"], check=False, stderr=subprocess.DEVNULL)
    _mount("-t", "tmpfs", "-o", "mode=0755", "tmpfs", f"{root}/run")
    _mount_proc(root)
    _mount_dev(root)
    # A container runtime creates a cgroup for each container.
    _set_read_only(f"{root}/sys/fs/cgroup", read_only=False)
    if cgroup:
        _enter_cgroup(root, cgroup)
    os.chdir(root)
    _mount("--move", ".", "/")  # like switch_root(8)
    os.chroot(".")
    os.chdir("/")
    for name, mode in RUN_DIRECTORIES.items():
        Path("/run", name).mkdir()
        Path("/run", name).chmod(mode)


def _copy_layout(root: str) -> None:
    """Recreate the entries of the machine's / and /var on the host: symlinks as they are, and directories empty."""
    for entry in (*Path("/").iterdir(), *Path("/var").iterdir()):
        target = Path(f"{root}{entry}")
        if entry.is_symlink() and not target.is_symlink():
            target.symlink_to(entry.readlink())
        elif entry.is_dir() and not entry.is_symlink():
            target.mkdir(exist_ok=True)


def _mount_proc(root: str) -> None:
    """Mount /proc. The kernel's settings are read-only, except those of the host's own network."""
    _mount("-t", "proc", "proc", f"{root}/proc")
    for path, read_only in (("/proc/sys", True), ("/proc/sys/net", False)):
        _mount("--bind", f"{root}{path}", f"{root}{path}")
        _set_read_only(f"{root}{path}", read_only=read_only)


def _mount_dev(root: str) -> None:
    """Mount a private /dev for the host, without the machine's disks."""
    dev = Path(root, "dev")
    _mount("-t", "tmpfs", "-o", "mode=0755", "tmpfs", str(dev))
    for name in DEVICES:
        (dev / name).touch()
        _mount("--bind", f"/dev/{name}", str(dev / name))
        # This protects the owner and the mode of the machine's device file. Programs can still write to the device.
        _set_read_only(str(dev / name), read_only=True)
    for name, target in DEVICE_LINKS.items():
        (dev / name).symlink_to(target)
    (dev / "pts").mkdir()
    _mount("-t", "devpts", "-o", "newinstance,gid=5,mode=0620,ptmxmode=0666", "devpts", str(dev / "pts"))
    (dev / "shm").mkdir()
    _mount("-t", "tmpfs", "-o", "mode=1777", "tmpfs", str(dev / "shm"))


def _mount(*arguments: str) -> None:
    subprocess.run(["mount", *arguments], check=True)


def _set_read_only(path: str, *, read_only: bool) -> None:
    """Make a mount and all mounts below it read-only or writable. Before 2.39, mount(8) changes only the top mount."""
    to_set = MOUNT_ATTR_RDONLY if read_only else 0
    to_clear = 0 if read_only else MOUNT_ATTR_RDONLY
    attributes = struct.pack("4Q", to_set, to_clear, 0, 0)
    libc = ctypes.CDLL(None, use_errno=True)
    size = ctypes.c_size_t(len(attributes))
    if libc.syscall(SYS_MOUNT_SETATTR, AT_FDCWD, os.fsencode(path), AT_RECURSIVE, attributes, size) != 0:
        raise OSError(f"mount_setattr on {path}: {os.strerror(ctypes.get_errno())}; the lab needs Linux 5.12 or later")


def _enter_cgroup(root: str, cgroup: str) -> None:
    """Move this process to a cgroup of its own in each hierarchy, which the host sees as the hierarchy's root.

    Args:
        root: the host's root directory.
        cgroup: the cgroup below each hierarchy's root, such as /nornir-etcd-lab/lab/node-1.
    """
    mounts = [line.split() for line in Path("/proc/self/mountinfo").read_text(encoding="utf-8").splitlines()]
    targets = {Path(fields[4]) for fields in mounts if fields[fields.index("-") + 1] in {"cgroup", "cgroup2"}}
    hierarchies = sorted(target for target in targets if target.is_relative_to(CGROUP_ROOT))
    for hierarchy in hierarchies:
        directory = hierarchy
        for name in Path(cgroup).parts[1:]:
            parent = directory
            directory = directory / name
            directory.mkdir(exist_ok=True)
            if hierarchy == CGROUP_ROOT:
                _delegate_controllers(parent)
            # A new cpuset has no processor, and accepts no process.
            for file in ("cpuset.cpus", "cpuset.mems"):
                if (parent / "cgroup.clone_children").exists() and (parent / file).exists():
                    (directory / file).write_bytes((parent / file).read_bytes())
        (directory / "cgroup.procs").write_text("0", encoding="ascii")  # PID 0 means the writing process.
    if CGROUP_ROOT not in hierarchies:
        _mount("-t", "tmpfs", "-o", "mode=0755", "tmpfs", f"{root}/sys/fs/cgroup")
    for hierarchy in hierarchies:
        Path(f"{root}{hierarchy}").mkdir(exist_ok=True)
        _mount("--bind", f"{hierarchy}{cgroup}", f"{root}{hierarchy}")


def _delegate_controllers(cgroup: Path) -> None:
    """Let the children of a cgroup v2 use the controllers that a container needs. A new cgroup passes on none."""
    available = (cgroup / "cgroup.controllers").read_text(encoding="ascii").split()
    wanted = " ".join(f"+{name}" for name in CONTROLLERS if name in available)
    try:
        (cgroup / "cgroup.subtree_control").write_text(wanted, encoding="ascii")
    except OSError as error:
        remedy = "in a container, first move its processes from there to a cgroup below"
        raise OSError(f"{cgroup} cannot pass on its controllers: {error.strerror}; {remedy}") from None


def _become_systemd() -> None:
    """Wait until the host has its network interface, then replace this process with systemd."""
    deadline = time.monotonic() + NETWORK_SECONDS
    while "eth0" not in Path("/proc/net/route").read_text(encoding="ascii"):
        if time.monotonic() > deadline:
            raise OSError(f"eth0 did not appear within {NETWORK_SECONDS} s")
        time.sleep(0.01)
    # systemd must know that it is in a container. Otherwise its shutdown makes the file systems read-only, which the
    # host shares with the machine. This file is for programs that do not inherit the variable `container`
    # (https://systemd.io/CONTAINER_INTERFACE).
    Path("/run/host").mkdir()
    Path("/run/host/container-manager").write_text("lab\n", encoding="ascii")
    # In a new cgroup namespace, systemd sees its own cgroup as the root.
    argv = ["unshare", "--cgroup", SYSTEMD]
    os.execvpe(argv[0], argv, {**os.environ, "container": "lab"})  # noqa: S606 - it must be PID 1


if __name__ == "__main__":
    main()

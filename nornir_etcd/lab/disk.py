"""Creates and resets the disk of a lab host: its own directories and its initial files.

A host shares the machine's programs, its Python and /sys, all read-only. Every other directory belongs to the host, so
that its writes never reach the machine. Such a directory is an overlay on the machine's directory, or starts empty if
the host must not see the machine's files. The root directory, /var and new directories such as /data belong to the
host too. The disk survives a power cycle.
"""

import os
import shutil
import stat
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.lab.machine import replace_file, run_program

# Directories that are overlays on the machine's directories. /var/cache as a whole is not, because it contains the
# disks of all hosts.
OVERLAID = (
    "/etc",
    "/opt",
    "/root",
    "/usr/local",
    "/var/backups",
    "/var/cache/apt",
    "/var/cache/debconf",
    "/var/lib",
    "/var/log",
    "/var/spool",
)
# Directories that start empty on a host. If the hosts' Python is installed in one of them, that directory is an
# overlay.
EMPTY = ("/home", "/srv", "/tmp", "/var/tmp")  # noqa: S108 - directories to hide, not temporary files
SHARED = ("/bin", "/lib", "/lib64", "/sbin", "/sys", "/usr")
SYSTEM = (*SHARED, "/dev", "/etc", "/home", "/opt", "/proc", "/root", "/run", "/srv", "/tmp", "/var")  # noqa: S108 - as above
# Directories inside the overlays that start empty, because the tested program and the runtimes write there.
HIDDEN = (
    "/etc/kubernetes",
    "/etc/containerd",
    "/etc/docker",
    "/etc/cni",
    "/etc/systemd",
    "/root/.ssh",
    "/var/lib/kubelet",
    "/var/log/pods",
    "/var/log/journal",
)
# Directories of the hosts' Python.
_PYTHON_PATHS = (sys.prefix, sys.base_prefix, os.path.realpath(sys.executable))
# The runtimes create overlays themselves, which need a real file system below them.
RUNTIME_ROOTS = ("/var/lib/containerd", "/var/lib/docker")


def empty_directories() -> list[str]:
    """Return the machine's directories that start empty in a host."""
    return [
        top for top in EMPTY if Path(top).is_dir() and not any(Path(path).is_relative_to(top) for path in _PYTHON_PATHS)
    ]


def overlaid_directories() -> list[str]:
    """Return the machine's directories that are overlays in a host."""
    return [top for top in (*OVERLAID, *EMPTY) if Path(top).is_dir() and top not in empty_directories()]


def shared_directories() -> list[str]:
    """Return the top directories that a host shares with the machine: the system's, and those of this Python."""
    overlaid = overlaid_directories()
    python = [Path(path) for path in _PYTHON_PATHS if not any(Path(path).is_relative_to(top) for top in overlaid)]
    paths = {*map(Path, SHARED), *(Path(*path.parts[:2]) for path in python)}
    return sorted(str(path) for path in paths if path.is_dir() and not path.is_symlink())


class HostDisk(NamedTuple):
    """A host's disk, stored in a directory of the machine."""

    directory: Path

    def create(self) -> None:
        """Create the disk. It hides the machine's files that the tested program changes, such as /var/lib/etcd."""
        for path in (*overlaid_directories(), *empty_directories()):
            self.machine_path(path).mkdir(parents=True)
            shutil.copystat(path, self.machine_path(path))
            Path(f"{self.directory}/work{path}").mkdir(parents=True)
        (self.directory / "root").mkdir()
        for path in RUNTIME_ROOTS:
            Path(f"{self.directory}/runtime{path}").mkdir(parents=True)
            self.machine_path(path).mkdir()
        # A character device 0/0 in an overlay's upper layer is a whiteout (filesystems/overlayfs).
        os.mknod(self.machine_path("/var/lib/etcd"), stat.S_IFCHR, os.makedev(0, 0))
        for path in HIDDEN:
            self.machine_path(path).mkdir(mode=0o755)
            os.setxattr(self.machine_path(path), "trusted.overlay.opaque", b"y")

    def machine_path(self, path: str) -> Path:
        """Return where a path on the host is stored on the machine."""
        if not any(Path(path).is_relative_to(top) for top in (*OVERLAID, *EMPTY)):
            raise ValueError(path)
        return Path(f"{self.directory}/upper{path}")

    def write(self, path: str, content: str, mode: int = 0o644) -> None:
        """Write a file to the disk before the host boots."""
        replace_file(self.machine_path(path), content, mode)

    def save(self) -> None:
        """Keep a copy of the disk for `reset`."""
        run_program("cp", "-a", f"{self.directory}/upper", f"{self.directory}/new")

    def reset(self) -> None:
        """Restore the disk from the saved copy, except /root and the runtimes' images. The host must be off."""
        for path in (self.directory / "new").iterdir():
            if path.name != "root":
                shutil.rmtree(self.directory / "upper" / path.name)
                run_program("cp", "-a", str(path), f"{self.directory}/upper")
        shutil.rmtree(self.directory / "root")
        (self.directory / "root").mkdir()

    def mounts(self) -> Iterator[tuple[str, str, str]]:
        """Yield the mounts of a host in order: source, target, and the options of an overlay (none for a bind)."""
        yield from ((path, path, "") for path in shared_directories())
        for path in overlaid_directories():
            options = f"lowerdir={path},upperdir={self.machine_path(path)},workdir={self.directory}/work{path}"
            yield "overlay", path, options
        yield from ((str(self.machine_path(path)), path, "") for path in empty_directories())
        yield from ((f"{self.directory}/runtime{path}", path, "") for path in RUNTIME_ROOTS)

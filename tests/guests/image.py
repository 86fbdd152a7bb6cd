"""Builds and caches the guests' disk and kernel from Debian's packages."""

from __future__ import annotations

import fcntl
import hashlib
import platform
import shutil
import subprocess
from importlib.metadata import version
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.lab import LabError, debian
from nornir_etcd.lab.machine import run_program
from tests.unit.program import ROOT

PROGRAMS = ("mmdebstrap", "mke2fs", "patchelf", "qemu-system-x86_64")
PACKAGES = """auditd containerd curl dbus iproute2 kmod libpam-systemd linux-image-cloud-amd64 nftables openssh-server
openssl policycoreutils procps python3 runc selinux-policy-default setools sudo systemd-sysv udev zstd"""
WHEELS = ("grpcio", "protobuf")
"""The lab's crictl needs these, in later versions than Debian has."""
MASKED = """apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service
fstrim.timer getty.target serial-getty@.service systemd-networkd-wait-online.service user@.service"""
"""These units only cost time."""
FILE_CONTEXTS = "/etc/selinux/default/contexts/files/file_contexts"
BUILD_SECONDS = 1200


class Image(NamedTuple):
    """A folder with Debian's disk, and with User-Mode Linux, a kernel that runs as a process."""

    folder: Path

    @property
    def disk(self) -> Path:
        return self.folder / "disk"

    @property
    def uml(self) -> Path:
        return self.folder / "linux"


def ready_image(packages: str = "") -> Image:
    """Return the image with these further packages. The first call builds it, which takes about two minutes."""
    if platform.machine() != "x86_64":
        raise LabError("guests: Debian has User-Mode Linux only for amd64")
    if missing := [name for name in PROGRAMS if not shutil.which(name)]:
        raise LabError(f"guests: not installed: {', '.join(missing)}; `.ci/packages guests` installs them")
    included = sorted({*PACKAGES.split(), *packages.split()})
    recipe = hashlib.sha256(repr((included, WHEELS, MASKED)).encode()).hexdigest()[:8]
    image = Image(debian.build_directory().with_name(f"guest-{recipe}"))
    image.folder.mkdir(parents=True, exist_ok=True)
    with (image.folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not image.disk.exists():
            _build(image, included)
    return image


def _build(image: Image, packages: list[str]) -> None:
    root = image.folder / "root"
    _bootstrap(root, debian.SUITE, "apt", packages)
    _add_uml(image, root)
    python = run_program("chroot", str(root), "py3versions", "--default", "--version").stdout.strip()
    target = f"--target={root}/usr/local/lib/python{python}/dist-packages"
    wheels = [f"{name}=={version(name)}" for name in WHEELS]
    run_program(str(ROOT / ".ci/uv"), "pip", "install", target, f"--python-version={python}", *wheels, timeout=300)
    run_program("chroot", str(root), "python3", "-m", "compileall", "-q", "/usr/local/lib")
    run_program("systemctl", f"--root={root}", "enable", "systemd-networkd")
    run_program("systemctl", f"--root={root}", "mask", *MASKED.split())
    # A guest reaches no mirror, and must not know the machine's.
    (root / "etc/apt/sources.list").write_text("")
    (root / "etc/apt/apt.conf.d/99mmdebstrap").unlink()
    run_program("chroot", str(root), "setfiles", "-m", FILE_CONTEXTS, "/", timeout=BUILD_SECONDS)
    unfinished = image.disk.with_suffix(".new")
    run_program("mke2fs", "-Fq", "-t", "ext4", "-L", "root", "-d", str(root), str(unfinished), "20G", timeout=300)
    shutil.rmtree(root)
    unfinished.rename(image.disk)


def _add_uml(image: Image, root: Path) -> None:
    """Unpack sid's User-Mode Linux, which needs no ptrace, and let it use sid's C library."""
    unpacked = image.folder / "uml"
    _bootstrap(unpacked, "sid", "extract", ["user-mode-linux"])
    libraries = unpacked / "usr/lib/x86_64-linux-gnu"
    loader = ("--set-interpreter", str(libraries / "ld-linux-x86-64.so.2"), "--set-rpath", str(libraries))
    run_program("patchelf", *loader, "--output", str(image.uml), str(unpacked / "usr/bin/linux.uml"))
    image.uml.chmod(0o755)
    shutil.copytree(unpacked / "usr/lib/uml/modules", root / "usr/lib/modules", symlinks=True, dirs_exist_ok=True)


def _bootstrap(root: Path, suite: str, variant: str, packages: list[str]) -> None:
    shutil.rmtree(root, ignore_errors=True)
    settings = subprocess.getoutput("apt-config dump | grep -E '^Acquire::(Check-|https?::Proxy)'")  # noqa: S605, S607
    options = [f"--variant={variant}", f"--include={','.join(packages)}", f"--aptopt={settings or '//'}"]
    source = f"deb {debian.debian_mirror()} {suite} main"
    # Its own mount namespace ends with it, so a build that is killed leaves no mount.
    run_program(
        "unshare", "--mount", "mmdebstrap", "--quiet", *options, suite, str(root), source, timeout=BUILD_SECONDS
    )

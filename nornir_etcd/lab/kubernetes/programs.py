"""Finds the Kubernetes binaries in a folder that the user names, or installs them from conda-forge into a cache."""

import fcntl
import os
import re
import shutil
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.lab import debian
from nornir_etcd.lab.machine import LabError, run_program
from nornir_etcd.lab.registry_storage import PROGRAM_DIRECTORY, RegistryStorage

FOLDER_VARIABLE = "LAB_KUBERNETES"
"""The environment variable that names the folder, for the command line and for the tests."""
RELEASE = "1.34.3"
"""The Kubernetes release that is installed if the user names no folder."""
HOST_BINARIES = ("kubeadm", "kubectl", "kubelet")
IMAGE_BINARIES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
INSTALLERS = ("micromamba", "conda")
# Seconds to download and unpack 600 MB.
INSTALL_SECONDS = 1200


class KubernetesBinaries(NamedTuple):
    """A folder with all Kubernetes binaries that a lab needs, and their version, such as v1.34.3."""

    folder: Path
    version: str

    def add_images(self, storage: RegistryStorage) -> None:
        """Add an image for each component of the control plane to a registry."""
        for name in IMAGE_BINARIES:
            program = self.folder / name
            files = {f"{PROGRAM_DIRECTORY}/{name}": program} | _libraries(program)
            storage.add_image(name, self.version, files, [name])
        # kubeadm pulls the pause image by a tag of its own, although the runtime decides which tag is used.
        listing = run_program(
            str(self.folder / "kubeadm"), "config", "images", "list", "--kubernetes-version", self.version
        )
        for tag in re.findall(rf"/{debian.PAUSE_REPOSITORY}:(\S+)", listing.stdout):
            storage.add_tag(debian.PAUSE_REPOSITORY, debian.PAUSE_TAG, tag)

    def copy_for_hosts(self, directory: Path) -> None:
        """Create a directory with the binaries that run outside containers: kubeadm, kubectl and kubelet."""
        directory.mkdir()
        for name in HOST_BINARIES:
            program = (self.folder / name).resolve()
            try:
                os.link(program, directory / name)
            except OSError:  # A hard link cannot cross file systems.
                shutil.copy2(program, directory)


def find_programs(folder: Path | None = None) -> KubernetesBinaries:
    """Return the Kubernetes binaries in a folder. Without a folder, use the cache, and install them there if needed.

    Raises:
        LabError: a program is missing or does not run, or they could not be installed.
    """
    folder = folder or _install()
    if missing := [name for name in (*HOST_BINARIES, *IMAGE_BINARIES) if not os.access(folder / name, os.X_OK)]:
        raise LabError(f"lab: {folder}: no executable {', '.join(missing)}; name a folder with Kubernetes' programs")
    return KubernetesBinaries(folder, run_program(str(folder / "kubeadm"), "version", "--output=short").stdout.strip())


def _install() -> Path:
    packages = [f"kubernetes-server={RELEASE}", f"kubernetes-client={RELEASE}"]
    folder = install_packages(f"kubernetes-{RELEASE}", packages)
    if folder is None:
        raise LabError(
            "lab: the programs of Kubernetes are missing: install micromamba or conda, "
            f"or set {FOLDER_VARIABLE} to a folder with {', '.join((*HOST_BINARIES, *IMAGE_BINARIES))}"
        )
    return folder


def install_packages(name: str, packages: list[str]) -> Path | None:
    """Install conda-forge packages into the cache under `name`, unless they are there. Return their bin folder.

    Returns None if they are not cached, and the machine has no installer.

    Raises:
        LabError: the installation failed.
    """
    cached = debian.build_directory().with_name(name)
    cached.parent.mkdir(parents=True, exist_ok=True)
    with cached.with_name("kubernetes.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if cached.exists():
            return cached / "bin"
        installer = next(filter(None, map(shutil.which, INSTALLERS)), None)
        if installer is None:
            return None
        unfinished = cached.with_name(f"{cached.name}.new")
        shutil.rmtree(unfinished, ignore_errors=True)
        options = ["--yes", "--quiet", f"--prefix={unfinished}", "--override-channels", "--channel=conda-forge"]
        run_program(installer, "create", *options, *packages, timeout=INSTALL_SECONDS)
        unfinished.rename(cached)
    return cached / "bin"


def _libraries(program: Path) -> dict[str, Path]:
    """Return the loader and the libraries that a program needs, by their path in an image.

    conda-forge's builds need the loader even without libraries, and ldd does not list it for them.
    """
    listing = "".join(run_program("ldd", str(path), check=False).stdout for path in (program, Path("/bin/sh")))
    return {path[1:]: Path(path) for path in re.findall(r"(/\S+) \(0x", listing)}

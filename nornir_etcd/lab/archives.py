"""Adds more etcd releases to a lab, from a folder with etcd's official release archives."""

import gzip
import re
import tarfile
import tempfile
import zlib
from pathlib import Path

from nornir_etcd.lab.debian import REPOSITORY, version_key
from nornir_etcd.lab.machine import LabError, replace_file
from nornir_etcd.lab.registry_storage import PROGRAM_DIRECTORY, RegistryStorage, image_architecture

FOLDER_VARIABLE = "LAB_ETCD_ARCHIVES"
"""The environment variable that names the folder, for the command line and for the tests."""
BINARY_NAMES = ("etcd", "etcdctl", "etcdutl")


def find_archives(folder: Path) -> dict[str, Path]:
    """Return the archives for this machine's architecture, by the tag of their image (X.Y.Z-0), oldest first.

    Raises:
        LabError: there is none.
    """
    ending = f"-linux-{image_architecture()}.tar.gz"
    archives = {}
    for path in folder.glob("etcd-*"):
        if match := re.fullmatch(rf"etcd-v(\d+\.\d+\.\d+){re.escape(ending)}", path.name):
            archives[f"{match[1]}-0"] = path
    if not archives:
        raise LabError(f"lab: {folder}: it has no release archives of etcd, named etcd-vX.Y.Z{ending}")
    return {tag: archives[tag] for tag in sorted(archives, key=version_key)}


def unpack_binaries(archive: Path, directory: Path) -> list[Path]:
    """Extract etcd, etcdctl and, from 3.5 on, etcdutl into a directory. These binaries need no shared library.

    Raises:
        LabError: the archive is damaged, or has no etcd or etcdctl.
    """
    binaries = {}
    try:
        with gzip.open(archive) as stream, tarfile.open(fileobj=stream, mode="r:") as tar:
            for member in tar:
                name = Path(member.name).name
                if name in BINARY_NAMES and member.isfile() and (file := tar.extractfile(member)):
                    binaries[name] = file.read()
            stream.read()  # gzip compares its checksum at the end, and tarfile stops before that
    except (OSError, EOFError, tarfile.TarError, zlib.error) as error:
        raise LabError(f"lab: {archive}: cannot be read ({error}); download it again") from None
    if missing := [name for name in ("etcd", "etcdctl") if name not in binaries]:
        raise LabError(
            f"lab: {archive}: has no {' and no '.join(missing)}; use the archive of a release, not its source"
        )
    for name, content in binaries.items():
        replace_file(directory / name, content, 0o755)
    return [directory / name for name in binaries]


def add_etcd_image(storage: RegistryStorage, tag: str, archive: Path) -> None:
    """Build an image from a release archive, and add it to a registry. It replaces Debian's image of that release."""
    with tempfile.TemporaryDirectory() as directory:
        files = {f"{PROGRAM_DIRECTORY}/{path.name}": path for path in unpack_binaries(archive, Path(directory))}
        storage.add_image(REPOSITORY, tag, files, ["etcd"])

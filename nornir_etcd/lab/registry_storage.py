"""Builds container images from Debian's binaries, and writes them as a registry's storage.

An image has one layer with etcd, etcdctl, etcdutl if the version has it, and the C library that they need. The layout
is that of the registry's filesystem driver (docker/registry/v2). Debian's docker-registry serves it read-only.
"""

import hashlib
import io
import json
import platform
import tarfile
from pathlib import Path
from typing import Any

from nornir_etcd.lab.machine import LabError, replace_file

PROGRAM_DIRECTORY = "usr/local/bin"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def image_architecture() -> str:
    """Return the machine's architecture, named as in images.

    Raises:
        LabError: the lab does not support it.
    """
    if platform.machine() not in ARCHITECTURES:
        raise LabError(f"lab: architecture {platform.machine()}: expected one of {', '.join(ARCHITECTURES)}")
    return ARCHITECTURES[platform.machine()]


def etcd_files(root: Path) -> dict[str, Path]:
    """Return an etcd image's files from unpacked Debian packages.

    Args:
        root: directory with etcd-server, etcd-client and libc6 unpacked.

    Returns:
        Source of each file, by its path in the image.

    Raises:
        LabError: a file is missing from the packages.
    """
    files = {f"{PROGRAM_DIRECTORY}/{name}": root / "usr/bin" / name for name in ("etcd", "etcdctl")}
    if (root / "usr/bin/etcdutl").exists():  # etcd 3.4 has no etcdutl.
        files[f"{PROGRAM_DIRECTORY}/etcdutl"] = root / "usr/bin/etcdutl"
    loaders = sorted(root.rglob("ld-linux*.so.*"), key=lambda path: len(path.parts))
    libraries = [path for path in root.rglob("libc.so.6") if not path.is_symlink()]
    if not loaders or not libraries:
        raise LabError(f"lab: {root}: expected ld-linux and libc.so.6 of libc6, found none")
    # Programs use the shortest path for their interpreter. /usr/lib and /lib are the same directory in every suite.
    sources = {loaders[0]: libraries[0].parent / loaders[0].name, libraries[0]: libraries[0]}
    return files | {path.relative_to(root).as_posix().removeprefix("usr/"): sources[path] for path in sources}


def pack_layer(files: dict[str, Path]) -> bytes:
    """Pack files into a tar that depends only on their paths and content."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for folder in sorted({parent.as_posix() for path in files for parent in Path(path).parents} - {"."}):
            entry = tarfile.TarInfo(folder)
            entry.type = tarfile.DIRTYPE
            entry.mode = 0o755
            tar.addfile(entry)
        for path, source in sorted(files.items()):
            content = source.read_bytes()
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            entry.mode = 0o755
            tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


class RegistryStorage:
    """The storage directory of a Docker registry. Images are written directly to it, not through the registry's API."""

    def __init__(self, directory: Path) -> None:
        self._root = directory / "docker/registry/v2"

    def add_image(self, repository: str, tag: str, files: dict[str, Path], command: list[str]) -> None:
        """Build an image with one layer from the files, and store it under a tag.

        Args:
            repository: e.g. ikubeops/etcd.
            tag: e.g. 3.5.16-0.
            files: source of each file by its path in the image.
            command: the default command.
        """
        layer = self._add_blob(repository, pack_layer(files), "application/vnd.oci.image.layer.v1.tar")
        config = {
            "architecture": image_architecture(),
            "os": "linux",
            "config": {"Env": [f"PATH=/{PROGRAM_DIRECTORY}"], "Cmd": command},
            "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]},
        }
        config_type = "application/vnd.oci.image.config.v1+json"
        manifest_type = "application/vnd.oci.image.manifest.v1+json"
        manifest = {
            "schemaVersion": 2,
            "mediaType": manifest_type,
            "config": self._add_blob(repository, json.dumps(config).encode(), config_type),
            "layers": [layer],
        }
        digest = self._add_blob(repository, json.dumps(manifest).encode(), manifest_type)["digest"]
        self._link_tag(repository, tag, digest)

    def add_tag(self, repository: str, tag: str, new_tag: str) -> None:
        """Give an image another tag."""
        self._link_tag(repository, new_tag, self._digest(repository, tag))

    def _digest(self, repository: str, tag: str) -> str:
        link = self._root / "repositories" / repository / "_manifests/tags" / tag / "current/link"
        return link.read_text(encoding="ascii")

    def _link_tag(self, repository: str, tag: str, digest: str) -> None:
        path = digest.replace(":", "/")
        for link in (f"revisions/{path}", f"tags/{tag}/current", f"tags/{tag}/index/{path}"):
            replace_file(self._root / "repositories" / repository / "_manifests" / link / "link", digest)

    def read_file(self, repository: str, tag: str, path: str) -> bytes:
        """Return the content of a file in an image; empty if the image has no such file."""
        (layer,) = json.loads(self._blob_path(self._digest(repository, tag)).read_bytes())["layers"]
        with tarfile.open(self._blob_path(layer["digest"])) as tar:
            file = tar.extractfile(path) if path in tar.getnames() else None
            return file.read() if file else b""

    def _blob_path(self, digest: str) -> Path:
        algorithm, _, hexadecimal = digest.partition(":")
        return self._root / "blobs" / algorithm / hexadecimal[:2] / hexadecimal / "data"

    def _add_blob(self, repository: str, content: bytes, media_type: str) -> dict[str, Any]:
        digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
        replace_file(self._blob_path(digest), content)
        replace_file(self._root / "repositories" / repository / "_layers" / digest.replace(":", "/") / "link", digest)
        return {"mediaType": media_type, "digest": digest, "size": len(content)}

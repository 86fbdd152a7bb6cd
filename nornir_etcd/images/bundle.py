"""Generates a tar with one image, under its name in the inventory. The bytes are the same each time.

Like Docker from version 25 on, it writes two forms, an OCI layout and manifest.json. containerd reads the first
(https://github.com/containerd/containerd/blob/v1.6.20/images/archive/importer.go), Docker the one that it knows.
"""

import json
import tarfile
from collections.abc import Iterator

from nornir_etcd.images import documents
from nornir_etcd.images.archive import ImageBuild, blob_path
from nornir_etcd.images.blob import Blob, sha256
from nornir_etcd.images.reference import Reference

_BLOCK_BYTES = tarfile.BLOCKSIZE


class Bundle:
    """A tar with one build of an image, generated while it is read.

    Args:
        reference: the name that the image gets in the tar.
        build: the image for one platform.

    Attributes:
        size: the size of the tar in bytes.
        sha256: the SHA-256 of the tar, in hexadecimal.
    """

    def __init__(self, reference: Reference, build: ImageBuild) -> None:
        files = _documents(reference, build) | {blob_path(digest): blob for digest, blob in build.blobs.items()}
        self._parts: list[bytes | Blob] = []
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = _size(content)
            entry.mode = 0o644
            # GNU's format stores sizes above 8 GiB in the header itself.
            self._parts += [entry.tobuf(tarfile.GNU_FORMAT), content, bytes(-entry.size % _BLOCK_BYTES)]
        self._parts.append(bytes(2 * _BLOCK_BYTES))
        self.size = sum(map(_size, self._parts))
        self.sha256 = sha256(self.pieces(0, self.size))

    def pieces(self, start: int, stop: int) -> Iterator[bytes]:
        """Yield the bytes from `start` to `stop`, in chunks of at most one MiB.

        Raises:
            ImageError: an archive can no longer be read.
        """
        offset = 0
        for part in self._parts:
            first = max(start - offset, 0)
            last = min(stop - offset, _size(part))
            if first < last:
                yield from part.pieces(first, last) if isinstance(part, Blob) else [part[first:last]]
            offset += _size(part)


def _size(part: bytes | Blob) -> int:
    return part.size if isinstance(part, Blob) else len(part)


def _documents(reference: Reference, build: ImageBuild) -> dict[str, bytes | Blob]:
    names = {documents.FULL_NAME: reference.tagged, documents.REF_NAME: reference.tag}
    saved = {
        "Config": blob_path(build.config_digest),
        "RepoTags": [reference.tagged],
        "Layers": [blob_path(layer.digest) for layer in build.image_manifest.layers],
    }
    index = {"schemaVersion": 2, "manifests": [{**build.descriptor, "annotations": names}]}
    return {
        "oci-layout": json.dumps({"imageLayoutVersion": "1.0.0"}).encode(),
        "index.json": json.dumps(index).encode(),
        "manifest.json": json.dumps([saved]).encode(),
        blob_path(build.digest): build.raw,
    }

"""Reads image archives from `docker save`, `ctr images export`, skopeo and podman, and checks their digests.

There are three forms: an OCI layout (index.json, blobs/sha256/...); the output of `docker save` before Docker 25
(manifest.json, one folder per layer); and both combined, as newer versions write it. A layout may list platforms that
the archive does not contain, for example after an export of a single platform. Only the platforms that it contains
count.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache, partial
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images import documents
from nornir_etcd.images.blob import Blob, list_blobs

SUFFIX = ".tar"
MAX_DOCUMENT_BYTES = 4 * 1024 * 1024
"""Maximum bytes of a document; registries accept no larger ones (maxManifestBodyBytes, distribution/distribution)."""
MAX_INDEX_DEPTH = 3
"""Maximum depth of nested indexes; Docker writes two levels."""


class ImageBuild(NamedTuple):
    """An image for one platform.

    Args:
        platform: its platform, such as linux/amd64.
        raw: the exact bytes of its manifest; generated if the archive has none.
        image_manifest: the parsed manifest.
        blobs: the configuration and layers that the manifest lists, by digest.
    """

    platform: str
    raw: bytes
    image_manifest: documents.ImageManifest
    blobs: Mapping[str, Blob]

    @property
    def is_runnable(self) -> bool:
        """Whether the build is a runnable image. A builder's attestations have the platform `unknown/unknown`."""
        return "unknown" not in self.platform

    @property
    def digest(self) -> str:
        """The digest of the build's manifest."""
        return digest_of(self.raw)

    @property
    def config_digest(self) -> str:
        """The digest of the build's configuration, which is the image's ID."""
        return self.image_manifest.config.digest

    @property
    def descriptor(self) -> dict[str, object]:
        """The descriptor that refers to this build in an OCI index."""
        return {"mediaType": self.image_manifest.media_type, "digest": self.digest, "size": len(self.raw)}


@dataclass(frozen=True)
class Image:
    """An image in an archive.

    Args:
        archive: the file.
        names: its names in the archive; may be empty.
        builds: its builds, one for each platform in the archive.
        index: the document that lists the builds, if the archive contains all of them.
    """

    archive: Path
    names: tuple[str, ...]
    builds: tuple[ImageBuild, ...]
    index: bytes = b""


def digest_of(raw: bytes) -> str:
    """Return the digest of the bytes, in the form `sha256:...`."""
    return f"sha256:{sha256(raw).hexdigest()}"


def archives_in(directory: Path) -> list[Path]:
    """Return the archives in a folder: all *.tar files.

    Raises:
        ImageError: the folder does not exist, or has no archives.
    """
    try:
        archives = sorted(path for path in directory.iterdir() if path.suffix == SUFFIX and path.is_file())
    except OSError as error:
        raise ImageError(str(directory), found=f"cannot be read as a folder of archives: {error.strerror}") from error
    if not archives:
        remedy = f"`docker save -o etcd{SUFFIX} IMAGE` or `ctr images export etcd{SUFFIX} IMAGE` writes one"
        raise ImageError(str(directory), found=f"it has no image archives (*{SUFFIX})", remedy=remedy)
    return archives


def read_archive_images(path: Path) -> tuple[Image, ...]:
    """Return the images in an archive, after checking the digests of all blobs.

    Args:
        path: the file.

    Raises:
        ImageError: it cannot be read, is truncated, has content that does not match its digest, or has no image.
    """
    reader = _ImageArchiveReader(path)
    images = tuple(reader.images())
    if not images:
        raise reader.error("an image", "none")
    return images


class _ImageArchiveReader:
    """Reads one archive. Checks each blob only once, even if it is listed several times."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._files = list_blobs(path)
        self._config = cache(partial(self._read_document, documents.ImageConfig))
        self._builds = cache(self._read_builds)

    def error(self, expected: str, actual: str) -> ImageError:
        return ImageError(str(self._path), expected=expected, found=actual, remedy="save and copy the archive again")

    def images(self) -> Iterator[Image]:
        if "index.json" in self._files:
            yield from self._images_in_layout()
        elif "manifest.json" in self._files:
            for entry in self._read_document(list[documents.DockerSaveEntry], "manifest.json")[1]:
                yield Image(self._path, tuple(entry.repo_tags or ()), (self._saved_build(entry),))
        else:
            raise self.error("index.json or manifest.json, as in an archive of images", "a tar file without them")

    def _file(self, name: str, description: str) -> Blob:
        if name not in self._files:
            raise self.error(description, "none: the archive is incomplete")
        return self._files[name]

    def _read_document[Kind](self, kind: type[Kind], name: str, digest: str = "") -> tuple[bytes, Kind]:
        """Read a JSON document from the archive, check its digest if given, and return it as bytes and parsed."""
        blob = self._file(name, name)
        if blob.size > MAX_DOCUMENT_BYTES:
            raise self.error(f"{name} of at most {MAX_DOCUMENT_BYTES} bytes", f"{blob.size}")
        raw = blob.read()
        if digest:
            self._require_digest(name, digest, digest_of(raw))
        try:
            return raw, documents.load_document(kind, raw)
        except ValueError as error:
            raise self.error(f"{name} of an image", str(error)) from error

    def _require_digest(self, name: str, expected: str, actual: str) -> None:
        if actual != expected:
            raise self.error(f"{name} with the SHA-256 {expected[:19]}", f"another, {actual[:19]}")

    def _images_in_layout(self) -> Iterator[Image]:
        """Yield the images in a layout. Entries with the same digest are one image with several names."""
        names_by_digest: dict[str, list[str]] = {}
        for entry in self._read_document(documents.Index, "index.json")[1].manifests:
            names_by_digest.setdefault(entry.digest, []).extend(_names(entry))
        for digest, names in names_by_digest.items():
            builds = tuple(self._builds(digest, MAX_INDEX_DEPTH).values())
            if any(build.is_runnable for build in builds):
                raw, document = self._read_manifest_or_index(digest)
                manifests = document.manifests if isinstance(document, documents.Index) else []
                is_complete = {manifest.digest for manifest in manifests} == {build.digest for build in builds}
                yield Image(self._path, tuple(dict.fromkeys(names)), builds, raw if is_complete else b"")

    def _read_manifest_or_index(self, digest: str) -> tuple[bytes, documents.Index | documents.ImageManifest]:
        """Read the manifest or nested index with this digest, and return its bytes and its parsed form."""
        raw, document = self._read_document(documents.IndexOrManifest, blob_path(digest), digest)
        return raw, document.root

    def _read_builds(self, digest: str, depth: int) -> Mapping[str, ImageBuild]:
        """Return the available builds that a digest refers to, by digest."""
        raw, document = self._read_manifest_or_index(digest)
        if isinstance(document, documents.ImageManifest):
            return {digest: self._build(raw, document)}
        if not depth:
            raise self.error(f"indexes nested at most {MAX_INDEX_DEPTH} deep", "deeper ones")
        builds: dict[str, ImageBuild] = {}
        for inner in dict.fromkeys(manifest.digest for manifest in document.manifests):
            if blob_path(inner) in self._files:
                builds |= self._builds(inner, depth - 1)
        return builds

    def _build(self, raw: bytes, manifest: documents.ImageManifest) -> ImageBuild:
        _, config = self._config(blob_path(manifest.config.digest), manifest.config.digest)
        parts = {part.digest: self._checked_blob(part) for part in (manifest.config, *manifest.layers)}
        return ImageBuild(f"{config.system}/{config.architecture}", raw, manifest, parts)

    def _checked_blob(self, part: documents.Descriptor) -> Blob:
        name = f"the layer {part.digest[:19]}"
        blob = self._file(blob_path(part.digest), name)
        if blob.size != part.size:
            raise self.error(f"{part.size} bytes of {name}", f"{blob.size}")
        self._require_digest(name, part.digest, blob.digest)
        return blob

    def _saved_build(self, entry: documents.DockerSaveEntry) -> ImageBuild:
        """Return the build for an entry in the manifest.json of `docker save`.

        The file name of the image's configuration is the digest of that configuration.
        """
        config_digest = f"sha256:{entry.config.rpartition('/')[2].removesuffix('.json')}"
        diff_ids = self._config(entry.config, config_digest)[1].diff_ids
        if len(diff_ids) != len(entry.layers):
            raise self.error(f"{len(diff_ids)} layers", str(len(entry.layers)))
        layers = [self._file(name, f"the layer {name}") for name in entry.layers]
        for name, blob, diff_id in zip(entry.layers, layers, diff_ids, strict=True):
            self._require_digest(name, diff_id, blob.unpacked_digest)
        config = self._files[entry.config]
        self._files |= {blob_path(blob.digest): blob for blob in (config, *layers)}
        document = {
            "schemaVersion": 2,
            "mediaType": documents.OCI_MANIFEST,
            "config": _descriptor(config, documents.OCI_CONFIG),
            "layers": [_descriptor(blob, _layer_media_type(blob)) for blob in layers],
        }
        raw = json.dumps(document, separators=(",", ":")).encode()
        return self._build(raw, documents.load_document(documents.ImageManifest, raw))


def _layer_media_type(layer: Blob) -> str:
    return f"{documents.OCI_LAYER}+gzip" if layer.is_gzipped else documents.OCI_LAYER


def _descriptor(blob: Blob, media_type: str) -> dict[str, object]:
    return {"mediaType": media_type, "digest": blob.digest, "size": blob.size}


def blob_path(digest: str) -> str:
    """Return the path of a blob in an OCI layout."""
    return f"blobs/sha256/{digest.removeprefix('sha256:')}"


def _names(entry: documents.Descriptor) -> list[str]:
    """Return the names of an image in a layout. A tag alone is not a name."""
    annotations = entry.annotations or {}
    name = str(annotations.get(documents.FULL_NAME) or annotations.get(documents.REF_NAME) or "")
    return [name] if ":" in name else []
